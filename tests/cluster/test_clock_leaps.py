"""Nodes start with clocks that are far ahead, or after a long time. Nothing is destroyed early."""

import time

import pytest
from cluster.test_clocks import Region, write
from support import health
from support.cluster import running
from support.expect import refused
from support.node import eventually, features
from support.protos import generated  # noqa: F401
from support.sessions import keys_of

pytestmark = [
    pytest.mark.core,
    pytest.mark.skipif(
        "test-clock" not in features(), reason="only a test build has a clock that can be wrong"
    ),
]

DAY = 86_400
PATIENCE_SECONDS = 30
# Several rounds of the scheduler.
A_WHILE = 4


@pytest.fixture
def region(generated):  # noqa: F811
    with running() as cluster, Region(cluster) as region:
        yield region


def restart_later(region, seconds):
    region.cluster.stop()
    for node in region.cluster.nodes:
        write(region.clock(node), seconds)
        node.environment["KEYSTEAD_TEST_CLOCK_OFFSET"] = str(region.clock(node))
    region.cluster.start()


def doomed_key(node):
    kms = node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.schedule_key_deletion(KeyId=key, PendingWindowInDays=30)
    return key


def new_session(node):
    return node.client("sts", credentials=keys_of(node.client("sts").get_session_token()))


def await_leap(node, days):
    """The first command after the start records it."""
    leap = f'keystead_clock_leap_seconds{{region="{node.cluster.region}"}}'
    eventually(lambda: round(node.metric(leap) / DAY) == days, PATIENCE_SECONDS, node.last_words)


def test_a_leap_holds_deletions_and_records_until_it_is_confirmed(region):
    nodes = region.cluster.nodes
    node = nodes[0]
    doomed, saved = doomed_key(node), doomed_key(node)
    node.client().describe_key(KeyId=doomed)
    assert "no clock jump" in node.done("cluster", "confirm-time")
    restart_later(region, 400 * DAY)
    await_leap(node, 400)
    time.sleep(A_WHILE)

    caller = region.caller(node)
    assert caller.answer("DescribeKey", {"KeyId": doomed}).code == "OK"
    caller.ok("CancelKeyDeletion", {"KeyId": saved})
    assert node.done("audit", "export", "--operation", "DescribeKey").count(doomed + '"') >= 2
    assert node.done("audit", "export", "--operation", "DropAuditRecords") == ""
    unconfirmed = node.run("cluster", "confirm-time")
    assert unconfirmed.returncode == 1
    assert doomed in unconfirmed.stderr and saved not in unconfirmed.stderr

    nodes[1].done("cluster", "confirm-time", "--yes")
    eventually(
        lambda: caller.answer("DescribeKey", {"KeyId": doomed}).code == "NotFoundException",
        PATIENCE_SECONDS,
        node.last_words,
    )
    await_leap(node, 0)
    assert caller.answer("DescribeKey", {"KeyId": saved}).code == "OK"
    assert '"through"' in node.done("audit", "export", "--operation", "ConfirmTime")


def test_one_command_brings_the_clock_back_and_ends_the_sessions(region):
    cluster = region.cluster
    node = cluster.nodes[0]
    doomed = doomed_key(node)
    before = new_session(node)
    assert "is not ahead" in node.done("cluster", "reset-time")
    restart_later(region, 400 * DAY)
    await_leap(node, 400)

    # With one right clock, the majority takes the Region's clock ahead again.
    region.turn(node, 0)
    done = node.run("cluster", "reset-time", "--yes")
    assert done.returncode == 1 and "a majority of the members" in done.stderr
    time.sleep(A_WHILE)

    restart_later(region, 0)
    assert node.situations() == ["ClockAhead"]
    finding = health.see(node, "ClockAhead")
    assert node.run("cluster", "reset-time").returncode == 1
    health.follow(node, finding, confirm=True)
    health.see_end(node, "ClockAhead")
    await_leap(node, 0)
    cluster.await_leader().restart()
    cluster.settle()
    assert node.client().describe_key(KeyId=doomed)["KeyMetadata"]["KeyState"] == "PendingDeletion"
    created = node.client().create_key()["KeyMetadata"]["CreationDate"]
    assert abs(created.timestamp() - time.time()) < PATIENCE_SECONDS
    with refused("InvalidClientTokenId", status=403):
        before.get_caller_identity()
    new_session(node).get_caller_identity()
    assert '"time"' in node.done("audit", "export", "--operation", "ResetTime")


def test_a_leap_holds_the_backups_from_before_it(region):
    node, folder = region.cluster.nodes[0], region.cluster.folder
    places = [folder / "backups", folder / "copies"]
    places[1].mkdir()
    settings = {"folder": str(places[0]), "copy_to": [str(places[1])], "every": "1s", "keep": 1}
    node.own["backup"] = settings
    node.configure()
    node.restart()

    def names(place):
        return sorted(file.name for file in place.glob("*.backup"))

    def await_new_backup():
        newest = names(places[1])[-1:]
        eventually(lambda: names(places[1])[-1:] != newest, PATIENCE_SECONDS, node.last_words)

    await_new_backup()
    restart_later(region, 400 * DAY)
    await_leap(node, 400)
    await_new_backup()
    await_new_backup()
    now = time.strftime("%Y-%m-%dT%H%M%S~", time.gmtime())
    assert all(names(place)[0] < now < names(place)[-1] for place in places)
    node.done("cluster", "confirm-time", "--yes")
    eventually(
        lambda: all(names(place)[0] > now for place in places), PATIENCE_SECONDS, node.last_words
    )


def test_a_use_at_the_wrong_time_hides_no_later_use(region):
    node = region.cluster.nodes[0]
    key = node.client().create_key()["KeyMetadata"]["KeyId"]
    restart_later(region, 400 * DAY)
    await_leap(node, 400)
    region.caller(node).ok("GenerateDataKey", {"KeyId": key, "NumberOfBytes": 32})
    restart_later(region, 0)
    node.done("cluster", "reset-time", "--yes")
    node.client().encrypt(KeyId=key, Plaintext=b"x")
    last_use = node.client().get_key_last_usage(KeyId=key)["KeyLastUsage"]
    assert last_use["Operation"] == "Encrypt"

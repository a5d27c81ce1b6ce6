"""A Region is lost, or the way to it: what the other one does, and what is left in the end."""

import json

import pytest
from support import health
from support.expect import refused
from support.link import Links
from support.node import OTHER_REGION, REGION, eventually
from support.people import new_user
from support.policies import policy, statement, text_of
from support.regions import (
    add,
    await_agreement,
    connected,
    described,
    primaries,
    relatives,
    remove,
    replicated,
    shared,
    status,
)

SOON, WITHIN = 10, 60
# As the manual says.
CATCHING_UP_SECONDS = 30


@pytest.fixture
def links():
    return Links()


@pytest.fixture
def both(links):
    with connected(size=1, ways=links) as both:
        yield both


def fail_over(cluster, lost, *more):
    said = cluster.nodes[0].done("region", "fail-over", lost, "--yes", "--output=json", *more)
    return {key["KeyId"]: key["Change"] for key in json.loads(said)["Keys"]}


def report(cluster):
    return json.loads(cluster.nodes[0].done("region", "report", "--output=json"))["Events"]


def blob_of(kms, key):
    return kms.encrypt(KeyId=key, Plaintext=key)["CiphertextBlob"]


def opens(kms, blob, key):
    return kms.decrypt(CiphertextBlob=blob)["Plaintext"] == key.encode()


def rotations(kms, key):
    return kms.list_key_rotations(KeyId=key)["Rotations"]


def test_the_region_of_the_primary_is_lost_and_comes_back(both, links):
    here, there = both.clients()
    key, other = (replicated(here, there, OTHER_REGION) for _ in range(2))
    blobs = [blob_of(kms, key) for kms in (here, there)]
    node = both.there.nodes[0]
    said = node.run("region", "fail-over", REGION, "--yes")
    assert said.returncode == 1 and f"{REGION} is reachable" in said.stderr

    links.cut()
    # It has not noticed that it is lost, and goes on.
    here.rotate_key_on_demand(KeyId=key)
    here.enable_key_rotation(KeyId=key, RotationPeriodInDays=100)
    both.here.nodes[0].kill()
    assert fail_over(both.there, REGION) == dict.fromkeys((key, other), "becomes a primary key")
    assert relatives(there, key) == ("PRIMARY", OTHER_REGION, [REGION])
    there.rotate_key_on_demand(KeyId=key)
    assert len(rotations(there, key)) == 1
    blobs.append(blob_of(there, key))
    # A node that starts anew waits for nobody either.
    node.restart()
    there.rotate_key_on_demand(KeyId=other)

    links.heal()
    both.here.start()
    eventually(
        lambda: relatives(here, key)[0] == "REPLICA" and shared(here, key) == shared(there, key),
        WITHIN,
        lambda: (shared(here, key), shared(there, key)),
    )
    assert primaries([here, there], key) == 1
    assert relatives(here, key) == ("REPLICA", OTHER_REGION, [REGION])
    blobs.append(blob_of(here, key))
    for kms in (here, there):
        assert all(opens(kms, blob, key) for blob in blobs)
    events = [event for cluster in both.clusters for event in report(cluster)]
    assert {(event["KeyId"], event["Event"]) for event in events} == {(key, "changes given up")}
    details = [event["Details"] for event in events]
    assert 100 in [each["RotationPeriodInDays"] for each in details]
    assert len({material for each in details for material in each["KeyMaterialIds"]}) == 1
    there.rotate_key_on_demand(KeyId=key)
    await_agreement([here, there], [key, other])


def test_one_key_is_promoted_and_the_others_wait(both, links):
    here, there = both.clients()
    key, other = (replicated(here, there, OTHER_REGION) for _ in range(2))
    links.cut()
    assert list(fail_over(both.there, REGION, key)) == [key]
    assert [relatives(there, one)[0] for one in (key, other)] == ["PRIMARY", "REPLICA"]
    links.heal()
    await_agreement([here, there], [key, other])
    assert relatives(here, key)[0] == "REPLICA" and relatives(here, other)[0] == "PRIMARY"


@pytest.fixture
def moving(both, links):
    """A key whose primary is moving to the other Region when the link breaks, and another key."""
    here, there = both.clients()
    key, other = (replicated(here, there, OTHER_REGION) for _ in range(2))
    await_agreement([here, there], [key, other])
    links.set(delay=0.3)
    here.update_primary_region(KeyId=key, PrimaryRegion=OTHER_REGION)
    links.cut()
    links.set(delay=0)
    assert described(here, key)["KeyState"] == "Updating"
    return key, other


@pytest.mark.slow
@pytest.mark.parametrize("how", ["failover", "removal"])
def test_a_move_towards_a_lost_region_is_taken_back(both, links, moving, how):
    here, there = both.clients()
    key, other = moving
    if how == "failover":
        fail_over(both.here, OTHER_REGION)
    else:
        remove(both.here, both.there)
    assert described(here, key)["KeyState"] == "Enabled"
    for one in (key, other):
        here.rotate_key_on_demand(KeyId=one)
        assert len(rotations(here, one)) == 1, "nothing waits for the lost Region"
    here.disable_key(KeyId=key)
    here.enable_key(KeyId=key)
    links.heal()
    if how == "removal":
        add(both.here, both.there, links)
    await_agreement([here, there], [key, other])
    assert primaries([here, there], key) == 1


@pytest.mark.slow
def test_the_other_side_can_finish_a_move(both, links, moving):
    here, there = both.clients()
    fail_over(both.there, REGION)
    assert relatives(there, moving[0])[0] == "PRIMARY"
    there.rotate_key_on_demand(KeyId=moving[0])
    links.heal()
    await_agreement([here, there], moving)
    assert relatives(here, moving[0])[0] == "REPLICA"


def test_a_region_that_is_connected_again_is_used_whatever_the_link_does(both, links):
    here, there = both.clients()
    key = replicated(here, there, OTHER_REGION)
    blob = blob_of(here, key)
    remove(both.here, both.there)
    # The other Region cannot reach this one.
    for link in links.to(both.here):
        link.cut()
    add(both.here, both.there, links)
    eventually(lambda: status(both.here)["Heard"], WITHIN, lambda: status(both.here))
    for _ in range(20):
        assert opens(here, blob, key) and opens(there, blob_of(here, key), key)
    here.rotate_key_on_demand(KeyId=key)
    links.heal()
    await_agreement([here, there], [key])


@pytest.mark.slow
def test_a_region_from_a_backup_waits_for_its_peers_for_a_stated_time(both, links, tmp_path):
    here, there = both.clients()
    key, node = replicated(here, there, OTHER_REGION), both.here.nodes[0]
    node.done("backup", "create", tmp_path / "backup")
    here.rotate_key_on_demand(KeyId=key)
    await_agreement([here, there], [key])
    assert node.stop() == 0, node.output()
    node.empty()
    node.done("backup", "restore", tmp_path / "backup", "--yes")
    # It is at another address now, of which the other Region does not know.
    for link in links.to(both.here):
        link.cut()
    node.start()
    with refused("KMSInternalException", status=500):
        eventually(lambda: not blob_of(here, key), SOON, lambda: "it uses the key at once")
    eventually(lambda: blob_of_or_none(here, key), CATCHING_UP_SECONDS + SOON, lambda: "no use")
    links.heal()
    await_agreement([here, there], [key])


def blob_of_or_none(kms, key):
    try:
        return blob_of(kms, key)
    except kms.exceptions.KMSInternalException:
        return None


def test_the_alerts_about_a_peer_end_with_its_removal(both, links):
    node = both.here.nodes[0]
    unreachable = f'keystead_region_unreachable_seconds{{peer="{OTHER_REGION}"}}'
    links.cut()
    eventually(lambda: node.metric(unreachable) > 0, WITHIN, lambda: status(both.here))
    remove(both.here, both.there)
    eventually(lambda: node.metric(unreachable) == 0, WITHIN, lambda: node.metric(unreachable))


@pytest.mark.slow
def test_a_peer_that_is_silent_for_a_minute_is_a_health_condition(both, links):
    node = both.here.await_leader()
    links.cut()
    assert health.see(node, "RegionUnreachable", seconds=120)["Subject"] == OTHER_REGION
    links.heal()
    health.see_end(node, "RegionUnreachable")


def test_what_is_known_of_a_region_that_is_out_of_reach(both, links):
    (here, there), node = both.clients(), both.here.nodes[0]
    key = replicated(here, there, OTHER_REGION)
    links.cut()
    eventually(
        lambda: status(both.here)["State"] == "not reached", WITHIN, lambda: status(both.here)
    )
    assert status(both.here)["Since"] and status(both.here)["LastError"]
    unreachable = f'keystead_region_unreachable_seconds{{peer="{OTHER_REGION}"}}'
    eventually(lambda: node.metric(unreachable) > 0, WITHIN, lambda: "no metric says so")
    here.rotate_key_on_demand(KeyId=key)
    assert not rotations(here, key), "it is not done before the replica has the material"
    assert "OnDemandRotationStartDate" in here.get_key_rotation_status(KeyId=key)
    # There is no such user in the other Region.
    names_a_user = policy(statement(), statement(Principal={"AWS": new_user(node).arn}))
    lonely = here.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
    here.replicate_key(KeyId=lonely, ReplicaRegion=OTHER_REGION, Policy=text_of(names_a_user))
    links.heal()
    await_agreement([here, there], [key])
    assert len(rotations(here, key)) == 1
    assert "OnDemandRotationStartDate" not in here.get_key_rotation_status(KeyId=key)
    eventually(lambda: report(both.here), WITHIN, lambda: described(here, lonely))
    [event] = report(both.here)
    assert (event["KeyId"], event["Region"]) == (lonely, OTHER_REGION)
    assert event["Event"] == "replica refused"
    assert "principal that does not exist" in event["Details"]
    trail = [json.loads(line) for line in node.output().splitlines() if '"errorCode"' in line]
    [refusal] = [event for event in trail if event["eventName"] == "ReplicateKey"]
    assert "principal that does not exist" in refusal["errorMessage"]
    log = node.output()
    outages = log.count("cannot reach a peer Region")
    assert 1 <= outages == log.count("reached a peer Region again")
    # However many attempts failed.
    failures = f'keystead_region_failures_total{{peer="{OTHER_REGION}"}}'
    assert outages < node.metric(failures)

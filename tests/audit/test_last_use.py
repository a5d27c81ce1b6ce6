"""Every node gives the same last use as the counts, or says that it may lack one."""

from support import audit_answers
import pytest
from support.audit_trail import keystead
from support.expect import refused
from support.node import eventually
from support.people import new_user
from support.policies import allow, deny
from support.releases import FOURTH
from support.reviewing import reviewed
from support.sealing import unformed
from support.sessions import assume, keys_of, new_role
from support.cluster_fixtures import cluster_key, cluster_kms  # noqa: F401

PATIENCE_SECONDS = 30


def usage(node, key):
    return node.client().get_key_last_usage(KeyId=key)


def last(node, key):
    return usage(node, key)["KeyLastUsage"]


def has_gap(node, key):
    answer = usage(node, key)
    return answer["TrackingStartDate"] > answer["KeyCreationDate"]


def await_no_gap(cluster, key):
    eventually(
        lambda: not any(has_gap(node, key) for node in cluster.nodes),
        PATIENCE_SECONDS,
        lambda: [listed(node, key) for node in cluster.nodes],
    )


def listed(node, key):
    """The last use in the console's list."""
    [summary] = reviewed(node, "SearchKeys", Text=key)["Keys"]
    return summary["LastUse"]


def use(client, key):
    return client.encrypt(KeyId=key, Plaintext=b"x")["ResponseMetadata"]["RequestId"]


def before_deletion(node, key):
    done = keystead("key", "schedule-deletion", key, "--yes", env=node.shell())
    assert done.returncode == 0, done.stderr
    return done.stderr


def use_identities(node, key):
    """Uses a role and two access keys, one only for a change. Returns a function that asks a node
    for the times of their last uses."""
    reader, changer = (new_user(node, allow("*")) for _ in range(2))
    role = new_role(node, allow("kms:*"))
    session = keys_of(assume(reader.client("sts"), role))
    reader.client().list_keys()
    changer.client().create_key()
    use(node.client(credentials=session), key)

    def times(asked):
        iam = asked.client("iam")
        found = [iam.get_role(RoleName=role["RoleName"])["Role"]["RoleLastUsed"]]
        for user in reader, changer:
            answer = iam.get_access_key_last_used(AccessKeyId=user.access_key[0])
            found.append(answer["AccessKeyLastUsed"])
        return [one.get("LastUsedDate") for one in found]

    return times


def test_every_node_knows_a_use_on_any_at_once(cluster, key):
    for node in cluster.nodes:
        request = use(node.client(), key)
        here = last(node, key)
        assert here["KmsRequestId"] == request
        by_api, by_console = cluster.others(node)
        assert last(by_api, key) == here
        time = round(here["Timestamp"].timestamp() * 1000)
        assert listed(by_console, key) == {"Time": time, "Operation": "Encrypt", "Gaps": []}


@pytest.mark.parametrize(("order", "step"), [("LongestUnused", 1), ("LastUsed", -1)])
def test_a_list_is_in_the_order_of_the_uses_that_it_shows(cluster, kms, order, step):
    keys = [kms.create_key(Description=order)["KeyMetadata"]["KeyId"] for _ in range(3)]
    # Keys without a known use are in the order of their ids.
    keys.sort(reverse=step == 1)
    for key in keys[1:]:
        use(cluster.nodes[0].client(), key)
    page = reviewed(cluster.nodes[1], "SearchKeys", Text=order, Order=order)
    assert [summary["Id"] for summary in page["Keys"]] == keys[::step]


def test_every_node_knows_the_use_of_access_keys_and_roles_at_once(cluster, key):
    used, by_api, by_console = cluster.nodes
    times = use_identities(used, key)
    assert all(times(used)) and times(by_api) == times(used)
    principals = reviewed(by_console, "ListPrincipals")["Principals"]
    roles = [one for one in principals if ":role/" in one["Arn"]]
    assert roles and all(role["LastUsed"] for role in roles)


@pytest.mark.parametrize("operation", ["disable_key", "schedule_key_deletion"])
def test_a_policy_sees_the_use_on_another_node(cluster, key, operation):
    recent = {"NumericLessThan": {"kms:TrailingDaysWithoutKeyUsage": "30"}}
    user = new_user(cluster.nodes[0], allow("kms:*"), deny("kms:*", Condition=recent))
    use(cluster.nodes[1].client(), key)
    with refused("AccessDeniedException"):
        getattr(user.client(), operation)(KeyId=key)


def test_the_console_warns_that_others_may_use_a_public_key(cluster, kms, key):
    pair = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    kms.get_public_key(KeyId=pair)
    with audit_answers.console(cluster.nodes[0].shell()) as get:
        for page in "keys?q=", "change?action=schedule-deletion&days=7&id=":
            assert "Others may use the public key" in get(page + pair)
            assert "Others may use the public key" not in get(page + key)


def test_uses_outlive_a_kill_and_the_gap_is_named_meanwhile(cluster, kms, key):
    killed, other = cluster.followers
    unused, deleted = (kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
    times = use_identities(killed, key)
    key_before, times_before = last(killed, key), times(killed)
    recent = {"NumericLessThan": {"kms:TrailingDaysWithoutKeyUsage": "30"}}
    guarded = new_user(other, allow("kms:*"), deny("kms:*", Condition=recent))
    killed.kill()
    try:
        assert has_gap(other, unused)
        with refused("AccessDeniedException"):
            guarded.client().disable_key(KeyId=unused)
        assert "WARNING" in before_deletion(other, deleted)
        with audit_answers.console(other.shell()) as get:
            for page in f"keys?q={unused}", f"key?id={unused}", "principals":
                assert f"Uses may be missing: member {killed.name}" in get(page)
            assert "Not used" not in get(f"keys?q={unused}")
    finally:
        killed.start()
    await_no_gap(cluster, unused)
    guarded.client().disable_key(KeyId=unused)
    for node in cluster.nodes:
        assert last(node, key) == key_before
        assert times(node) == times_before
        assert listed(node, key)["Operation"] == "Encrypt"
    warning = before_deletion(other, key)
    assert "by Encrypt" in warning and "1 use," in warning


def test_a_member_that_hangs_is_a_gap(cluster, key):
    paused, other = cluster.followers
    paused.pause()
    try:
        assert has_gap(other, key)
    finally:
        paused.resume()
    await_no_gap(cluster, key)


def test_a_node_that_stops_reports_its_uses(cluster, key):
    for node in cluster.followers[0], cluster.await_leader():
        request = use(node.client(), key)
        others = cluster.others(node)
        assert node.stop() == 0, node.output()
        try:
            assert all(last(other, key)["KmsRequestId"] == request for other in others)
        finally:
            node.start()
    await_no_gap(cluster, key)


@pytest.mark.slow
def test_a_member_of_an_earlier_release_is_a_gap_and_its_counts_are_used():
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = FOURTH.program()
        upgraded, old, _ = cluster.form().nodes
        upgraded.program = None
        upgraded.restart()
        key = old.client().create_key()["KeyMetadata"]["KeyId"]
        assert has_gap(upgraded, key)
        use(old.client(), key)
        old.kill()
        old.start()
        eventually(lambda: last(upgraded, key), PATIENCE_SECONDS, upgraded.output)
        assert last(upgraded, key)["Operation"] == "Encrypt"

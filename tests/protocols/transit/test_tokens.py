"""Tokens can be created, renewed and revoked, and a child has no more rights than its parent."""

import datetime
import json
import subprocess
import time

import pytest
from protocols.transit.sign_in import FOR_CERTIFICATES, FOR_TOKENS, ISSUER, new_role
from support.audit_trail import in_file, keystead
from support.cluster import running
from support.node import ACCOUNT, Server, binary, eventually
from support.people import iam_of, new_user
from support.policies import allow, deny, policy
from support.vault_api import Vault, lasting_token

RANDOM, SELF = "random/8", "/auth/token/lookup-self"


def as_user(node, *statements):
    user = new_user(node, *statements or [allow("kms:GenerateRandom")])
    return user, Vault(node.endpoint, lasting_token(node, user), node.authority)


def statuses(cluster, vault):
    return {Vault(one.endpoint, vault.token, one.authority).status(RANDOM) for one in cluster.nodes}


def test_a_revocation_ends_the_token_and_those_below_it_on_every_node(cluster):
    _, top = as_user(member := cluster.followers[0])
    parent, sibling = top.child(), top.child()
    grandchild = (child := parent.child()).child()
    assert statuses(cluster, grandchild) == {200}
    accessor = parent.read(SELF)["accessor"]
    assert parent.status("/auth/token/revoke-self") == 204
    assert [statuses(cluster, it) for it in (parent, child, grandchild)] == [{403}] * 3
    assert statuses(cluster, sibling) == statuses(cluster, top) == {200}
    [record] = [one for one in in_file(member) if one["eventName"] == "RevokeToken"][-1:]
    assert record["requestParameters"] == {"accessKeyId": accessor}
    assert parent.token[-64:] not in json.dumps(in_file(member))


def test_a_use_writes_nothing_to_the_log(cluster):
    vault = as_user(member := cluster.leader)[1].child()
    for _ in range(200):
        vault.write(RANDOM)
    used = [one["additionalEventData"]["keysteadIndex"] for one in in_file(member)[-150:]]
    # The cluster writes its own reports meanwhile.
    assert max(used) - min(used) < 30


def test_a_token_outlasts_its_ttl_only_by_renewals_up_to_its_limit(root):
    renewed, idle = (root.child(ttl="3s", explicit_max_ttl="1h") for _ in range(2))
    below_idle = idle.child(ttl="1h")
    assert renewed.auth("token/renew-self", increment="10m")["lease_duration"] == 600
    eventually(lambda: idle.status(RANDOM) == 403, 30, str)
    assert (renewed.status(RANDOM), below_idle.status(RANDOM)) == (200, 403)
    assert idle.status("/auth/token/renew-self") == 403
    _, reply = renewed.send("POST", "/auth/token/renew-self", {"increment": "2h"})
    assert 3500 < reply["auth"]["lease_duration"] < 3600 and "capped" in reply["warnings"][0]
    parent = root.child(ttl="1m")
    assert (
        parent.child().status("/auth/token/renew-accessor", accessor=parent.read(SELF)["accessor"])
        == 403
    )
    assert "not renewable" in root.child(renewable=False).error("/auth/token/renew-self")
    assert root.auth("token/create", ttl="9999h")["lease_duration"] == 32 * 86400


def test_a_login_is_renewed_while_its_trust_policy_stays(cluster):
    stranger = Vault((member := cluster.followers[0]).endpoint, "", member.authority)
    name = new_role(member, FOR_TOKENS, MaxSessionDuration=7200)["RoleName"]
    pod = stranger.with_token(
        stranger.auth("jwt/login", role=name, jwt=ISSUER.token())["client_token"]
    )
    assert pod.auth("token/renew-self", increment="24h")["lease_duration"] == 7200
    assert pod.auth("token/renew-self", increment="10m")["lease_duration"] == 600
    other = json.dumps(policy({"Effect": "Allow"} | FOR_CERTIFICATES))
    iam_of(member).update_assume_role_policy(RoleName=name, PolicyDocument=other)
    _, reply = pod.send("POST", "/auth/token/renew-self", {})
    assert reply["auth"]["lease_duration"] <= 600 and "trust policy" in reply["warnings"][0]
    child = pod.child()
    member.done("account", "revoke-sessions", "--account", ACCOUNT, "--role", name)
    assert statuses(cluster, pod) == statuses(cluster, child) == {403}


def test_the_renewal_of_a_login_by_certificate_needs_the_certificate(cluster, tmp_path):
    arn = new_user(member := cluster.followers[0]).arn
    issued = cluster.client_authorities[ACCOUNT].issue(uris=[arn])
    cert, key = issued.write(tmp_path / "caller.crt", tmp_path / "caller.key")
    caller = Vault(member.endpoint, "", member.authority, cert_file=cert, key_file=key)
    caller = caller.with_token(caller.auth("cert/login")["client_token"])
    caller.auth("token/renew-self", increment="1m")
    thief = Vault(member.endpoint, caller.token, member.authority)
    assert thief.auth("token/renew-self")["lease_duration"] <= 60
    assert caller.auth("token/renew-self", increment="1h")["lease_duration"] == 900


def test_a_child_has_no_more_rights_than_its_parent(node):
    without_session = {"Null": {"aws:TokenIssueTime": "true"}}
    _, denied = as_user(node, allow("kms:*"), deny("kms:GenerateRandom", Condition=without_session))
    assert denied.status(RANDOM) == denied.child().child().status(RANDOM) == 403

    user, top = as_user(node)
    child = top.child()
    assert child.status("keys/of-child") == 403
    iam_of(node).update_access_key(
        UserName=user.name, AccessKeyId=user.access_key[0], Status="Inactive"
    )
    assert child.status(RANDOM) == 403

    printed = subprocess.check_output(
        [binary(), "token", "--duration=900"], env=node.shell(), text=True
    )
    below_session = top.with_token(printed.strip()).child(ttl="10h")
    assert below_session.auth("token/renew-self")["lease_duration"] <= 900


def test_who_may_manage_another_token(node, root):
    (_, top), (_, other) = as_user(node), as_user(node)
    child, sibling = top.child(), top.child()
    named = {"accessor": child.read(SELF)["accessor"]}
    for stranger in (other, other.child(), sibling, child.child()):
        for action in ("lookup", "renew", "revoke"):
            assert stranger.status(f"/auth/token/{action}-accessor", **named) == 403
    assert root.write("/auth/token/lookup-accessor", **named)["id"] == ""
    assert top.auth("token/renew-accessor", increment=60, **named)["client_token"] == ""
    assert top.status("/auth/token/revoke-accessor", **named) == 204
    assert "bad token" in other.error("/auth/token/revoke", token=sibling.token[:-1])
    assert other.write("/auth/token/lookup", token=sibling.token)["id"] == sibling.token
    assert other.status("/auth/token/revoke", token=sibling.token) == 204
    assert (child.status(RANDOM), sibling.status(RANDOM)) == (403, 403)
    assert "deactivate its access key" in top.error("/auth/token/revoke-self")


@pytest.mark.parametrize(
    "name, value",
    [
        ("policies", ["reader"]),
        ("num_uses", 1),
        ("period", "1h"),
        ("no_parent", True),
        ("id", "chosen"),
        ("type", "batch"),
        ("ttl", "soon"),
        ("meta", {"a": "b" * 600}),
    ],
)
def test_a_limit_that_would_not_hold_is_refused(root, name, value):
    assert name in root.error("/auth/token/create", **{name: value})


def test_tokens_outlast_a_restart_and_end_at_the_configured_limit():
    with running({"transit": {"account": ACCOUNT, "max_token_lifetime": "2h"}}, size=1) as cluster:
        _, top = as_user(cluster.nodes[0])
        kept, revoked = top.child(display_name="ci", meta={"job": "7"}), top.child()
        revoked.write("/auth/token/revoke-self")
        cluster.stop()
        cluster.start()
        assert (statuses(cluster, kept), statuses(cluster, revoked)) == ({200}, {403})
        data = Vault(cluster.nodes[0].endpoint, kept.token, cluster.nodes[0].authority).read(SELF)
        assert (data["display_name"], data["meta"]) == ("token-ci", {"job": "7"})
        assert data["creation_ttl"] == 7200 and abs(data["creation_time"] - time.time()) < 600


def test_a_setting_lengthens_the_first_lease_of_approle(clock):
    settings = {"transit": {"account": ACCOUNT, "approle_lease": "7d"}}
    with running(settings, {"KEYSTEAD_TEST_CLOCK": str(clock.file)}, size=1) as cluster:
        user, top = as_user(cluster.nodes[0])
        role_id, secret_id = user.access_key
        login = top.auth("approle/login", role_id=role_id, secret_id=secret_id)
        assert login["lease_duration"] == 7 * 86_400
        kafka = top.with_token(login["client_token"])
        clock.set(datetime.timedelta(days=6))
        assert kafka.status(RANDOM) == 200
        clock.set(datetime.timedelta(days=7, seconds=1))
        assert kafka.status(RANDOM) == 403


def test_the_lease_of_approle_cannot_exceed_the_longest_lifetime(tmp_path):
    server = Server(tmp_path, {"transit": {"account": ACCOUNT, "approle_lease": "33d"}})
    refusal = server.configure().run("server").stderr
    assert "transit.approle_lease must be from 1s to transit.max_token_lifetime" in refusal


@pytest.mark.parametrize("cause", ["tags", "the time"])
def test_a_renewal_does_not_outlast_what_the_trust_policy_tests(cluster, cause):
    stranger = Vault((member := cluster.followers[0]).endpoint, "", member.authority)
    until = {"DateLessThan": {"aws:CurrentTime": "2999-01-01T00:00:00Z"}}
    trusted = FOR_TOKENS | {
        "Condition": FOR_TOKENS["Condition"] | (until if cause == "the time" else {})
    }
    name = new_role(member, trusted, MaxSessionDuration=7200)["RoleName"]
    pod = stranger.with_token(
        stranger.auth("jwt/login", role=name, jwt=ISSUER.token())["client_token"]
    )
    if cause == "tags":
        iam_of(member).tag_role(RoleName=name, Tags=[{"Key": "open", "Value": "no"}])
    _, reply = pod.send("POST", "/auth/token/renew-self", {"increment": "2h"})
    assert reply["auth"]["lease_duration"] <= 3600 and cause in reply["warnings"][0]


def test_the_tokens_of_a_deactivated_access_key_are_removed(node, root):
    user, top = as_user(node)
    named = {"accessor": top.child().child().read(SELF)["accessor"]}
    assert root.status("/auth/token/lookup-accessor", **named) == 200
    iam_of(node).update_access_key(
        UserName=user.name, AccessKeyId=user.access_key[0], Status="Inactive"
    )
    assert root.status("/auth/token/lookup-accessor", **named) == 403


def test_a_trace_follows_a_child_from_before_its_period(node, root, key):
    child = (parent := root.child()).child()
    accessor = parent.read(SELF)["accessor"]
    time.sleep(1.1)
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    child.write(f"datakey/plaintext/{key}")
    assert (
        "GenerateDataKey"
        in keystead("audit", "trace", accessor, "--since", since, env=node.shell()).stdout
    )

"""Mounts can be listed and declared."""

import hvac
import pytest
from support.node import OTHER_ACCOUNT
from support.people import new_user
from support.policies import allow
from support.vault_api import Vault, lasting_token


def test_a_declared_mount_serves_on_every_node_until_it_is_removed(cluster):
    token = lasting_token(cluster.leader, new_user(cluster.leader, allow("kms:*")))
    vaults = [Vault(one.endpoint, token, one.authority) for one in cluster.nodes]
    client = hvac.Client(cluster.leader.endpoint, token, verify=cluster.leader.authority)
    client.sys.enable_secrets_engine("transit", "team", "ours", {"max_lease_ttl": "1h"})
    assert {vault.status("/team/keys/k") for vault in vaults} == {200}
    client.sys.tune_mount_configuration("team", default_lease_ttl="1m")
    listed = client.sys.list_mounted_secrets_engines()
    assert set(listed["data"]) == {"transit/", "other/", "team/"}
    assert listed["team/"]["description"] == "ours"
    assert (
        listed["team/"]["config"].items()
        >= {"default_lease_ttl": 60, "max_lease_ttl": 3600}.items()
    )
    assert "already in use" in vaults[0].error("/sys/mounts/team", type="transit")
    with pytest.raises(hvac.exceptions.InvalidRequest, match="has keys"):
        client.sys.disable_secrets_engine("team")
    vaults[0].write("/team/keys/k/config", deletion_allowed=True)
    vaults[0].send("DELETE", "/team/keys/k")
    client.sys.disable_secrets_engine("team")
    assert {vault.status("/team/keys/k") for vault in vaults} == {404}


def test_a_mount_needs_the_permission_in_its_account(node):
    others = new_user(node, allow("kms:Create*")), new_user(node, allow("*"), account=OTHER_ACCOUNT)
    for user in others:
        vault = Vault(node.endpoint, lasting_token(node, user))
        assert vault.status("/sys/mounts/theirs", type="transit") == 403
        assert vault.send("GET", "/sys/mounts")[0] == 403


@pytest.mark.parametrize(
    "path, body, cause",
    [
        ("aws", {}, "reserved"),
        ("a/b", {}, "no slash"),
        ("new", {"type": "kv"}, "type"),
        ("new", {"seal_wrap": True}, "seal_wrap"),
        ("new", {"config": {"audit_non_hmac_request_keys": ["a"]}}, "audit_non_hmac"),
    ],
)
def test_a_refusal_names_its_cause(root, path, body, cause):
    assert cause in root.error(f"/sys/mounts/{path}", **{"type": "transit"} | body)
    assert list(root.read("/sys/mounts")) == ["transit/"]


def test_a_declaration_takes_no_keys_that_exist(node, root):
    kms = node.client()
    kms.create_alias(
        AliasName="alias/prod/db", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"]
    )
    assert "alias/prod/" in root.error("/sys/mounts/prod", type="transit")

"""What a restore brings back against the operator's will is named."""

import json
import time

import urllib3
from support.cluster import running
from support.node import ACCOUNT, eventually
from support.people import new_user
from support.policies import allow
from support.sealing import add, seal_file, seals, tell
from support.vault_api import Vault, lasting_token

PASSPHRASE = "correct horse battery staple on a hill"
PUBLISHING_ALIAS = "alias/well-known/jwks/first"


def lose_data(node):
    node.kill()
    node.data.rename(node.folder / "lost")


def test_a_withdrawn_key_is_among_the_revocations(tmp_path):
    with running(size=1) as cluster:
        [node] = cluster.nodes
        kms = node.client()
        key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
        kms.create_alias(AliasName=PUBLISHING_ALIAS, TargetKeyId=key["KeyId"])
        node.done("backup", "create", tmp_path / "older")
        kms.delete_alias(AliasName=PUBLISHING_ALIAS)
        node.done("backup", "create", tmp_path / "newer")
        lose_data(node)
        node.done("backup", "restore", tmp_path / "older", "--yes")

        found = node.start().done("cluster", "salvage", tmp_path / "newer", "--output", "json")
        [revocation] = json.loads(found)["Revocations"]
        assert revocation["Kind"] == "published key" and key["KeyId"] in revocation["Name"]


def test_the_report_says_how_to_remove_the_seal_of_the_lost_site(tmp_path):
    with running(size=1) as cluster:
        [node] = cluster.nodes
        [lost] = seals(node)
        add(node, "--passphrase", secret=PASSPHRASE)
        node.done("backup", "create", tmp_path / "backup")
        lose_data(node)
        seal_file(node).unlink()
        restored = tell(node, PASSPHRASE, "backup", "restore", tmp_path / "backup", "--yes")
        assert restored.returncode == 0, restored.stderr

        command = f"`keystead seal remove {lost}`"
        rotate = "root", "rotate", "--passphrase", "--yes"
        assert command in node.start().done("report")
        assert command in tell(node, f"new {PASSPHRASE}", *rotate).stderr
        node.done("seal", "remove", lost)
        assert json.loads(node.done("report", "--output", "json"))["SealAdvice"] == []
        rotated = tell(node, f"new {PASSPHRASE}", *rotate)
        assert rotated.returncode == 0, rotated.stderr
        assert command in restored.stderr + restored.stdout


def test_the_owners_of_transit_tokens_are_listed_beforehand(tmp_path):
    backup = tmp_path / "backup"
    with running({"transit": {"account": ACCOUNT}}, size=1) as cluster:
        [node] = cluster.nodes
        user = new_user(node, allow("kms:GenerateRandom"))
        vault = Vault(node.endpoint, lasting_token(node, user), node.authority)
        vault.child().child()
        revoked = vault.child()
        revoked.child()
        assert revoked.status("/auth/token/revoke-self") == 204
        node.done("backup", "create", backup)
        lose_data(node)

        line = f"{user.arn} (2 tokens)"
        unconfirmed = node.run("backup", "restore", backup)
        assert unconfirmed.returncode != 0 and line in unconfirmed.stderr, unconfirmed.stderr
        plan = "recover", "--plan", "--from", backup
        assert line in node.done(*plan)
        listed = json.loads(node.done(*plan, "--output", "json"))["Plan"]["EndingTokens"]
        assert listed == [{"Owner": user.arn, "Tokens": 2}]


def test_a_change_does_not_move_the_end_of_the_audit_gap(tmp_path):
    with running(size=1) as cluster:
        [node] = cluster.nodes

        def has_waiting_changes():
            metrics = urllib3.request("GET", f"{node.operations}/metrics").data
            return b"keystead_audit_waiting_changes 0" not in metrics

        def gaps_in_changes():
            lines = node.run("audit", "search").stderr.splitlines()
            return [line for line in lines if "no member has them" in line]

        # A backup has the records that still wait in the state, so those would leave no gap.
        eventually(lambda: node.client().create_key() and has_waiting_changes(), 60, node.output)
        eventually(lambda: not has_waiting_changes(), 60, node.output)
        node.done("backup", "create", tmp_path / "backup")
        lose_data(node)
        (node.folder / "audit.json.d").rename(tmp_path / "lost-trail")
        (node.folder / "audit.json").unlink()
        node.done("backup", "restore", tmp_path / "backup", "--yes")
        node.start()
        eventually(gaps_in_changes, 30, node.output)
        before = gaps_in_changes()
        time.sleep(1.1)  # Gaps are given in whole seconds.
        node.client().create_key()
        assert gaps_in_changes() == before

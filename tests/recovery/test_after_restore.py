"""What a restore brings back against the operator's will is named."""

import json

from support.cluster import running
from support.sealing import add, seal_file, seals, tell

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

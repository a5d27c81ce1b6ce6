"""Keys, and who may use them, on a development node."""

import json
import re

import pytest
from support.pages import shown

ACCOUNT, OTHER = "000000000000", "111122223333"
# What is another value on every node.
VALUES = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{16}|AKIA\w{16}|\d{4}-\d\d-\d\dT[\d:.]+Z")


@pytest.fixture(scope="module")
def node(machines):
    [machine] = machines("laptop")
    machine.follow("keystead dev 2>audit.log")
    machine.environment |= machine.exports()
    return machine


def shape(text):
    """A text without the values that differ, and without the spaces that align them."""
    return re.sub(r"\s+", " ", VALUES.sub("…", text)).strip()


def rows(table):
    """The lines of a table, in an order of their own."""
    return sorted(shape(line) for line in table.strip().splitlines())


@pytest.mark.runs(
    "docs/use/keys.md",
    "Import key material",
    "Erase deleted key material",
    "Delete a key",
)
def test_keys(node, text):
    imports = [command for command, _ in shown(text("docs/use/keys.md", "Import key material")[0])]
    node.run("\n".join(imports))
    node.run("keystead key encrypt $id <material.key | keystead key decrypt | cmp - material.key")
    [(delete, said)] = shown(text("docs/use/keys.md", "Delete a key")[0])
    key = re.search(r"schedule-deletion (\S+)", delete)[1]
    id = node.environment["id"]
    asked = node.run(delete.replace(key, id), ["y"])
    assert shape(said.partition("[y/N]")[0]) in shape(asked)
    [(erased, said)] = shown(text("docs/use/keys.md", "Erase deleted key material")[0])
    node.run("aws kms cancel-key-deletion --key-id $id")
    node.run("aws kms delete-imported-key-material --key-id $id")
    printed = node.run(erased.replace(key, id))
    assert "lost material at" in printed and "Erased" in printed


@pytest.mark.runs("docs/use/keys.md", "Let others use a key")
def test_a_user_gains_and_loses_the_use_of_a_key(machines, text):
    [node] = machines("laptop")
    node.follow("keystead dev --ephemeral")
    node.environment |= node.exports()
    node.run("keystead key create --alias payroll; keystead user create maria --out maria.env")
    allow, disallow = text("docs/use/keys.md", "Let others use a key")[0].splitlines()
    both_ways = "keystead key encrypt alias/payroll <<<hello >secret; keystead key decrypt <secret"
    as_maria = f"(. ./maria.env; {both_ways}) 2>&1"
    assert "AccessDenied" in node.run(as_maria, status=3)
    node.run(allow)
    assert node.run(as_maria) == "hello\n"
    node.run(disallow)
    assert "AccessDenied" in node.run(as_maria, status=3)
    assert node.run(both_ways) == "hello\n"


@pytest.mark.runs("docs/access/access.md", "Explain a decision")
def test_explain(node, text):
    def allow(sid, principal, **more):
        return {"Sid": sid, "Effect": "Allow", "Principal": principal, "Resource": "*"} | more

    finance = {"StringNotEquals": {"kms:EncryptionContext:dept": "finance"}}
    statements = [
        allow("Owner", {"AWS": f"arn:aws:iam::{ACCOUNT}:root"}, Action="kms:*"),
        allow("Finance", "*", Action="kms:Decrypt", Condition=finance, Effect="Deny"),
        allow(
            "Lent",
            {"AWS": f"arn:aws:iam::{OTHER}:root", "Service": "logs.amazonaws.com"},
            Action="kms:Encrypt",
        ),
    ]
    policy = {"Version": "2012-10-17", "Statement": statements}
    node.write(f"{node.folder}/policy.json", json.dumps(policy))
    node.run(f"keystead service add logs.amazonaws.com; keystead account create {OTHER}")
    create = "aws kms create-key --policy file://policy.json --query KeyMetadata.KeyId"
    node.run(f"key=$({create} --output text)")
    node.run("aws kms create-alias --alias-name alias/payroll --target-key-id $key")
    explain, who_can, report = text("docs/access/access.md", "Explain a decision")
    denied, allowed = shown(explain)
    assert shape(node.run(denied[0], status=1)) == shape(denied[1])
    assert shape(node.run(allowed[0])) == shape(allowed[1])
    [(command, said)] = shown(who_can)
    id = re.search(r"--key (\S+)", command)[1]
    # The rows are in the order of their accounts, and a service's account has a random id.
    assert rows(node.run(command.replace(id, node.environment["key"]))) == rows(said)
    [(command, said)] = shown(report)
    headings = re.findall(r"^[A-Z].*:$", said, re.MULTILINE)
    assert headings[-1] in node.run(command)

"""Applications, colleagues and a leaked access key, on a node with TLS."""

import json
import re

import pytest
from manual.conftest import certificate
from manual.machine import eventually
from support.pages import shown

ACCESS = "docs/access/access.md"
LEAK = "docs/recover/leaked-credential.md"
EXAMPLE_ID = "AKIAIOSFODNN7EXAMPLE"
CONFIGURATION = """
region = "eu-central-1"
data_dir = "data"
listen.clients = "0.0.0.0:9470"
tls = { certificate = "tls.crt", key = "tls.key" }
seal.path = "seal.key"
audit.directory = "audit"
"""
# Ids, times and addresses differ in each run.
VALUES = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}|AKIA\w{16}|\d{4}-\S+Z|\d+(\.\d+){3}")
EVERYDAY = (
    "Add a colleague",
    "List users and access keys",
    "Deactivate or replace an access key",
    "Remove a user or an application",
)
STEPS = (
    "1. Revoke the credential",
    "2. See what it did",
    "3. Undo the intruder's changes",
    "4. Give the application a new credential",
    "5. Keep the evidence",
)


@pytest.fixture
def node(machines):
    """A shell beside a new node, with the access key of the root."""
    [machine] = machines("kms-0")
    machine.write("/srv/node/keystead.toml", CONFIGURATION)
    machine.folder = "/srv/node"
    machine.run(certificate("DNS:kms-0.example"))
    machine.follow("keystead cluster init --account 111122223333\nkeystead server")
    machine.environment |= machine.exports() | {
        "AWS_ENDPOINT_URL_KMS": "https://kms-0.example:9470",
        "AWS_REGION": "eu-central-1",
        "AWS_CA_BUNDLE": "ca.pem",
        "AWS_EC2_METADATA_DISABLED": "true",
        "HOME": machine.folder,
    }
    return machine


def lines(text):
    return {" ".join(line.split()) for line in VALUES.sub("…", text).splitlines()}


def follow(node, block):
    """Runs a block, and checks that its commands print each line that the page shows."""
    if not block.startswith("$ "):
        node.run(block)
        return
    for command, expected in shown(block):
        printed = node.run(f"{command} 2>&1")
        assert lines(expected) <= lines(printed), printed


def id_in(node, file):
    return re.search(r"AKIA\w{16}", node.read(f"{node.folder}/{file}"))[0]


@pytest.mark.runs(ACCESS, "The first administrator", "Add an application", *EVERYDAY)
def test_everyday_access(node, text):
    for block in text(ACCESS, "The first administrator") + text(ACCESS, "Add an application"):
        follow(node, block)
    for heading in EVERYDAY:
        for block in text(ACCESS, heading):
            follow(node, block.replace(EXAMPLE_ID, id_in(node, "billing.env")))
    encrypt = "echo hello | keystead key encrypt alias/invoices"
    node.run(f"(. ./billing-new.env; {encrypt})")
    node.run(f"(. ./billing.env; {encrypt})", status=3)


@pytest.mark.runs(ACCESS, "The first administrator", "Add an application", "Add a colleague")
@pytest.mark.runs(ACCESS, "Allow or disallow the use of a key")
def test_a_colleague_gains_and_loses_the_use_of_a_key(node, text):
    for heading in ("The first administrator", "Add an application", "Add a colleague"):
        for block in text(ACCESS, heading):
            follow(node, block)
    allow, disallow = text(ACCESS, "Allow or disallow the use of a key")[0].splitlines()
    node.run("echo hello | keystead key encrypt alias/invoices >secret")
    decrypt = "keystead key decrypt --profile bob <secret 2>&1"
    assert "AccessDenied" in node.run(decrypt, status=3)
    node.run(allow)
    assert node.run(decrypt).endswith("hello\n")
    node.run(disallow)
    assert "AccessDenied" in node.run(decrypt, status=3)
    node.run("echo hello | keystead key encrypt alias/billing --profile bob")


@pytest.mark.runs(LEAK, *STEPS, "6. Check the result", "A person who leaves", "A session")
def test_a_leaked_credential(node, text):
    node.run("keystead user create alice --admin --out alice.env; . ./alice.env")
    node.run("keystead user create ci --admin --out ci.env; keystead key create --alias orders")
    node.run("echo hello | keystead key encrypt alias/orders >secret")
    node.run("(. ./ci.env; keystead user create backup2; keystead key decrypt <secret)")
    leaked = id_in(node, "ci.env")
    trace = json.loads(node.run(f"keystead audit trace {leaked} --output json"))
    event = trace["Changes"][0]["EventId"]
    eventually(lambda: node.run(f"keystead audit prove {event} || true"))
    for heading in STEPS:
        [block] = text(LEAK, heading)
        follow(node, block.replace(EXAMPLE_ID, leaked).replace("EVENT_ID", event))
    node.run("(. ./ci.env; keystead key decrypt <secret)", status=3)
    node.run("(. ./ci-new.env; keystead key decrypt <secret)")
    for block in text(LEAK, "6. Check the result"):
        follow(node, block.replace(EXAMPLE_ID, leaked))

    statement = {
        "Effect": "Allow",
        "Action": "sts:AssumeRole",
        "Principal": {"AWS": "111122223333"},
    }
    trust = json.dumps({"Version": "2012-10-17", "Statement": statement})
    node.run(f"aws iam create-role --role-name deploy --assume-role-policy-document '{trust}'")
    node.run(*text(LEAK, "A session"))

    node.run("keystead user create bob --admin --out bob.env")
    node.run("(. ./bob.env; keystead user create shop --admin --out shop.env)")
    for block in text(LEAK, "A person who leaves"):
        node.run(block)
    node.run("(. ./shop.env; keystead key list)", status=3)

"""The pages on the audit trail and the short runbooks: their commands print what the pages show."""

import json
import re
import textwrap

import pytest
from manual.machine import eventually
from support.pages import shown

NODE_DOWN = "docs/recover/node-down.md"
MISTAKES = "docs/recover/undo-a-mistake.md"
FAILING = "docs/recover/archive-failing.md"
IS_READY = "A node is down or not ready"
DISABLED = "A key was disabled or scheduled for deletion"
PASSPHRASE = "open sesame, please"
READY = "curl --silent http://127.0.0.1:9472/readyz || true"
# What somebody types at the commands that need a terminal.
ANSWERS = {"unseal": [PASSPHRASE], "break-glass": [PASSPHRASE, ""], "diagnose": []}
# Ids, times, counts and shortened text differ from run to run.
VARYING = re.compile(r"\S*[\d…]\S*|notAfter=\w+")


class Node:
    """A cluster of one node, with a passphrase, and with a key that was used."""

    def __init__(self, machine):
        self.machine = machine
        self.run = machine.run
        self.run("mkdir -p /var/log/keystead && mount -t tmpfs -o size=64m audit /var/log/keystead")
        self.process = machine.follow(
            "keystead cluster init --account 111122223333\nkeystead server"
        )
        machine.environment |= machine.exports() | {
            "AWS_ENDPOINT_URL": "https://kms-0.example:9470",
            "AWS_REGION": "eu-central-1",
            "AWS_DEFAULT_REGION": "eu-central-1",
            "AWS_CA_BUNDLE": "/etc/keystead/ca.pem",
        }
        self.run("keystead seal add --passphrase", [PASSPHRASE, PASSPHRASE])
        self.run("keystead key create --alias payments")
        self.run("echo hello | keystead key encrypt alias/payments | keystead key decrypt")
        self.await_success("keystead key usage alias/payments")

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def start(self):
        self.process = self.machine.follow("keystead server")

    def await_ready(self):
        self.machine.await_ready(self.process)

    def succeeds(self, command):
        return bool(self.run(f"if {command} >/dev/null; then echo yes; fi"))

    def await_success(self, command):
        """A node begins to sign and count its records a moment after it is ready."""
        eventually(lambda: self.succeeds(command))

    def follow(self, blocks, **placeholders):
        """Runs the commands of the blocks, and compares their output with the page's."""
        for block in blocks:
            for command, expected in shown(textwrap.dedent(block)):
                for name, value in placeholders.items():
                    command = command.replace(name, value)
                self._check(command.removeprefix("sudo "), expected)

    def _check(self, command, expected):
        program, verb, *_ = command.split()
        if program == "systemctl":
            {"start": self.start, "stop": self.stop}[verb]()
            return
        printed = self.run(f"exec 2>&1\n{command}", ANSWERS.get(verb))
        lines = [" ".join(line.split()) for line in printed.splitlines()]
        for line in expected.splitlines():
            words = [".+" if VARYING.fullmatch(word) else re.escape(word) for word in line.split()]
            pattern = re.compile(" ".join(words))
            assert any(map(pattern.fullmatch, lines)), f"{line}\n{printed}"


@pytest.fixture(scope="module")
def node(configured):
    node = Node(*configured("kms-0"))
    yield node
    node.stop()


SEARCHES = ("Search", "Export or follow the records", "Search with an access key")


@pytest.mark.runs("docs/audit/audit.md", *SEARCHES, "Who used a key")
def test_searches(node, text):
    for heading in SEARCHES:
        node.follow(text("docs/audit/audit.md", heading))
    assert "Decrypt" in node.run("cat last-month.csv")
    node.follow(text("docs/audit/audit.md", "Who used a key"))


VERIFICATIONS = ("Verify all members", "Prove one record", "For an auditor")


@pytest.mark.runs("docs/audit/audit-verification.md", *VERIFICATIONS)
def test_verification(node, text):
    node.await_success("keystead audit checkpoints")
    found = json.loads(node.run("keystead audit search --operation Encrypt --output json"))
    event_id = found["Records"][0]["eventID"]
    node.await_success(f"keystead audit prove {event_id}")
    placeholders = {"EVENT_ID": event_id, "kms-0.example": "kms-0"}
    for heading in VERIFICATIONS:
        node.follow(text("docs/audit/audit-verification.md", heading), **placeholders)


@pytest.mark.runs("docs/recover/symptoms.md", "Results of diagnose")
@pytest.mark.runs(NODE_DOWN, IS_READY, "A certificate has expired")
def test_checks_of_a_healthy_node(node, text):
    node.follow(text("docs/recover/symptoms.md", "Results of diagnose"))
    node.follow(text(NODE_DOWN, IS_READY))
    node.follow(text(NODE_DOWN, "A certificate has expired"))


@pytest.mark.runs(MISTAKES, DISABLED, "Check that the key works")
def test_a_key_that_is_pending_deletion(node, text):
    node.run("keystead key schedule-deletion alias/payments --yes")
    node.follow(text(MISTAKES, DISABLED))
    node.follow(text(MISTAKES, "Check that the key works"))


@pytest.mark.runs(MISTAKES, "Reset the key policy", "Get back into the account")
def test_a_lockout(node, text):
    deny = {"Effect": "Deny", "Principal": "*", "Action": "kms:*", "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [deny]})
    key = node.run(
        f"aws kms create-key --policy '{policy}' --bypass-policy-lockout-safety-check"
        " --query KeyMetadata.KeyId --output text"
    ).strip()
    node.run(f"keystead key get-policy {key}", status=3)
    node.follow(text(MISTAKES, "Reset the key policy"), KEY_ID=key)
    node.run(f"keystead key get-policy {key}")
    node.follow(text(MISTAKES, "Get back into the account"))


@pytest.mark.runs(NODE_DOWN, "A node is sealed", IS_READY)
def test_a_sealed_node(node, text):
    node.run("keystead node seal")
    eventually(lambda: "is sealed" in node.run("keystead node status 2>&1 || true"))
    node.follow(text(NODE_DOWN, "A node is sealed"))
    node.await_ready()
    node.follow(text(NODE_DOWN, IS_READY))


@pytest.mark.runs(FAILING, "The audit trail cannot be written")
@pytest.mark.runs(NODE_DOWN, IS_READY)
def test_a_full_audit_disk(node, text):
    node.run("cat /dev/zero >/var/log/keystead/other", status=1)
    eventually(lambda: "is full" in node.run(f"keystead key list || true\n{READY}"))
    node.follow(text(FAILING, "The audit trail cannot be written"))
    node.run("rm /var/log/keystead/other")
    node.await_ready()
    node.follow(text(NODE_DOWN, IS_READY))


@pytest.mark.runs("docs/audit/audit-storage.md", "Acknowledge a gap")
def test_a_lost_audit_directory(node, text):
    node.await_success("keystead audit checkpoints")
    node.stop()
    node.run("rm -r /var/log/keystead/*")
    node.start()
    eventually(lambda: "`requests`" in node.run("keystead audit gaps || true"))
    node.run("keystead audit search", status=1)
    listing, acknowledgement = text("docs/audit/audit-storage.md", "Acknowledge a gap")
    node.follow([listing])

    def search_succeeds():
        # The node may find the gaps of its two logs one after the other.
        for gap in node.run("keystead audit gaps").splitlines():
            if "acknowledged by" not in gap:
                node.follow([acknowledgement], GAP_ID=gap.split()[0])
                return False
        return node.succeeds("keystead audit search")

    eventually(search_succeeds)

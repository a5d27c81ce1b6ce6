"""Secrets and names that can be told from everything else, and where they must never be found."""

import base64
import json
import os
import pathlib
import re
import subprocess
import uuid

import pytest
from support.importing import import_material, make_material, new_external_key
from support.link import Link
from support.node import ACCOUNT, OTHER_ACCOUNT
from support.sealing import seal_now, unformed
from support.sessions import keys_of
from support.tls_recording import opened, read_keys

pytestmark = pytest.mark.alone

# How many there are; `scripts/long canaries` makes more.
CANARIES = int(os.environ.get("KEYSTEAD_CANARIES", "100"))
# What the nodes log.
LEVEL = os.environ.get("KEYSTEAD_CANARIES_LOG", "trace")
NAME = re.compile(rb"canary[0-9a-f]{32}")
# Of key pairs, shared secrets and imported material there are fewer: they take their time.
A_FEW = 10
# Operations whose replies hold secrets.
TELLING = {"GenerateDataKey", "GenerateDataKeyPair", "DeriveSharedSecret"}
# How much of a secret is looked for; a line of its own in the list of what is.
PART = 12
IN_A_LINE = re.compile(rb"[^\0\n]{%d}" % PART)
ZEROS = bytes(4096)


def name():
    return f"canary{uuid.uuid4().hex}"


class Canaries:
    """What was told to a cluster or by it: names that the audit trail may have, names that it may not, and
    secrets, which nobody may have."""

    def __init__(self, node):
        self.node, self.kms = node, node.client()
        self.recorded, self.texts, self.secrets = set(), set(), []
        self.list = node.cluster.folder / "secrets"
        self.errors, self.replies = [], []
        self.kms.meta.events.register("after-call.kms", self._keep)

    def _keep(self, http_response, model, **_):
        """Keeps a reply, unless it is one that gives a secret."""
        if model.name not in TELLING:
            self.replies.append(http_response.content)

    def make(self, number):
        for _ in range(A_FEW):
            self._slow_secrets()
        while self.count < number:
            self._key_with_names()
        self._refusals()
        self.list.write_bytes(b"\n".join(form for one in self.secrets for form in forms(one)))

    @property
    def count(self):
        return len(self.recorded) + len(self.texts) + len(self.secrets)

    def _key_with_names(self):
        description, tag, value, alias, sid, context, plaintext = (name() for _ in range(7))
        kms = self.kms
        policy = {
            "Version": "2012-10-17",
            "Statement": {
                "Sid": sid,
                "Effect": "Allow",
                "Principal": {"AWS": f"arn:aws:iam::{ACCOUNT}:root"},
                "Action": "kms:*",
                "Resource": "*",
            },
        }
        tags = [{"TagKey": tag, "TagValue": value}]
        made = kms.create_key(Description=description, Tags=tags, Policy=json.dumps(policy))
        key = made["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName=f"alias/{alias}", TargetKeyId=key)
        about = {"KeyId": key, "EncryptionContext": {context: context}}
        kms.encrypt(Plaintext=plaintext, **about)
        data_key = kms.generate_data_key(NumberOfBytes=32, **about)["Plaintext"]
        _, secret_key, token = keys_of(self.node.client("sts").get_session_token())
        self.recorded |= {description, tag, value, alias, sid, context}
        self.texts.add(plaintext)
        # A token begins like a marker in a list.
        self.secrets += [data_key, secret_key.encode(), token[-60:].encode()]

    def _slow_secrets(self):
        kms, material = self.kms, make_material("SYMMETRIC_DEFAULT")
        import_material(kms, new_external_key(kms), material)
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        pair = kms.generate_data_key_pair(KeyId=key, KeyPairSpec="ECC_NIST_P256")
        agreeing = [
            kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="KEY_AGREEMENT")["KeyMetadata"]["KeyId"]
            for _ in range(2)
        ]
        public = kms.get_public_key(KeyId=agreeing[0])["PublicKey"]
        shared = kms.derive_shared_secret(
            KeyId=agreeing[1], KeyAgreementAlgorithm="ECDH", PublicKey=public
        )["SharedSecret"]
        # The private key is the last thing in its form; before it there is what all keys have.
        self.secrets += [material, pair["PrivateKeyPlaintext"][-100:-60], shared]

    def _refusals(self):
        """What another account is told of what it may not see."""
        stranger = self.node.client(account=OTHER_ACCOUNT)
        for key in self.kms.list_keys(Limit=20)["Keys"]:
            for call in (stranger.describe_key, stranger.get_key_policy, stranger.list_resource_tags):
                with pytest.raises(stranger.exceptions.ClientError) as caught:
                    call(KeyId=key["KeyArn"])
                self.errors.append(json.dumps(caught.value.response).encode())

    def found_in(self, data, *, recorded=True):
        """Those that are in these bytes; names that may be recorded only if asked for."""
        data = bytes(data)
        names = {found.decode() for found in NAME.findall(data)}
        search = ["grep", "--text", "--only-matching", "--fixed-strings", "--file", self.list]
        search = subprocess.run(search, input=data, env={"LC_ALL": "C"}, capture_output=True)
        assert search.returncode in (0, 1), search.stderr
        found = names & (self.texts | self.recorded if recorded else self.texts)
        return found | set(search.stdout.splitlines())


def forms(secret):
    """A part of a secret as it is, and as texts show it."""
    # From the second group on, the end of the text before does not matter.
    raw = IN_A_LINE.search(secret)
    return [*([raw[0]] if raw else []), base64.b64encode(secret)[:20], secret[:PART].hex().encode()]


def files(folder):
    return [path for path in folder.rglob("*") if path.is_file()]


@pytest.mark.core
def test_are_nowhere_but_where_they_belong(tmp_path):
    log = tmp_path / "keys"
    environment = {"SSLKEYLOGFILE": str(log), "KEYSTEAD_TEST_TLS_KEYS": "1", "KEYSTEAD_LOG": LEVEL}
    with unformed(environment=environment) as cluster:
        links = [Link(node.peers) for node in cluster.nodes]
        for node, link in zip(cluster.nodes, links, strict=True):
            link.kept = []
            node.own = {"cluster": {"advertise": link.address}}
        cluster.form()
        leader, follower = cluster.await_leader(), cluster.followers[0]
        canaries = Canaries(follower)
        canaries.make(CANARIES)
        assert canaries.count >= CANARIES
        backup = tmp_path / "backup"
        leader.done("backup", "create", backup)

        for node in cluster.nodes:
            trail = (node.folder / "audit.json").read_bytes()
            assert not canaries.found_in(trail, recorded=False), "the audit trail"
            said = pathlib.Path(node.log.name).read_bytes() + node._page("metrics").data
            assert not canaries.found_in(said), "the log and the metrics"
        assert canaries.recorded & canaries.found_in((follower.folder / "audit.json").read_bytes())
        assert not canaries.found_in(b"\n".join(canaries.replies), recorded=False), "replies"
        for error in canaries.errors:
            assert not canaries.found_in(error), error

        node = cluster.nodes[2]
        seal_now(node)
        for name_, secret in memory(node.process):
            assert not canaries.found_in(secret), f"the memory of a sealed process, {name_}"
        node.done("unseal", "--automatic")
        cluster.settle()
        cluster.stop()
        for path in [backup, *(path for node in cluster.nodes for path in files(node.data))]:
            assert not canaries.found_in(path.read_bytes()), path
        keys = read_keys(log)
        kept = [one for link in links for one in link.kept if all(one)]
        said = [side for one in kept for side in opened(one, keys)]
        # It can be read: the log has the addresses of members in clear.
        assert any(links[0].address.encode() in side for side in said)
        for side in said:
            assert not canaries.found_in(side), "what members tell each other"
        # The list finds them where they are.
        assert canaries.found_in(b"".join(canaries.secrets[:3]))


def memory(process):
    """What a process may write to, piece by piece."""
    with open(f"/proc/{process.pid}/maps") as maps, open(f"/proc/{process.pid}/mem", "rb", 0) as all_of:
        for line in maps:
            limits, rights, *_ = line.split()
            if rights.startswith("rw") and "[vvar" not in line:
                start, end = (int(limit, 16) for limit in limits.split("-"))
                places = range(start, end, len(ZEROS))
                pages = (os.pread(all_of.fileno(), len(ZEROS), place) for place in places)
                # Most pages are unused, and nothing that is looked for contains a zero.
                yield limits, b"".join(b"\0" if page == ZEROS else page for page in pages)

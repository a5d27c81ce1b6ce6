"""This module takes a real node through its rotations, and keeps the input for the decoder."""

import json
import os
import unicodedata
from dataclasses import dataclass

from support import sealing
from support.node import START_SECONDS, eventually

# The node gets each passphrase decomposed, so only a decoder that normalises it finds the key.
FIRST_PASSPHRASE = unicodedata.normalize("NFD", "crème brûlée for the auditor")
SECOND_PASSPHRASE = unicodedata.normalize("NFD", "smörgåsbord after the rotation")
CONTEXTS = [
    {},
    {"department": "payroll"},
    # UTF-16, a comparison without case and a comparison by length would each sort these otherwise.
    {"\N{KEY}": "ü", "\N{FULLWIDTH TILDE}": "u\N{COMBINING DIAERESIS}", "a": "1", "Zone": "2"},
]
CHUNK_LENGTH = 64 * 1024
LONGEST_DESCRIPTION = 8192


@dataclass(frozen=True)
class Ciphertext:
    blob: bytes
    context: dict[str, str]
    plaintext: bytes


@dataclass(frozen=True, repr=False)
class Stage:
    """A stage has a backup, and all ciphertexts that were made before it."""

    backup: bytes
    passphrase: str
    ciphertexts: list[Ciphertext]


@dataclass(frozen=True, repr=False)
class Evidence:
    """This is a proof of one event, with the verifier keys of the same moment."""

    event_id: str
    proof: bytes
    verifier_keys: str


class History:
    """A history has the stages of one node, and evidence from before and after its new root key."""

    def __init__(self, server):
        self._server = server
        self._kms = server.client()
        self._passphrase = FIRST_PASSPHRASE
        self._ciphertexts = []
        self._key_ids = [
            self._kms.create_key(MultiRegion=is_multi_region)["KeyMetadata"]["KeyId"]
            for is_multi_region in (False, True)
        ]
        self.seal_file = (server.folder / "seal.key").read_bytes()
        self.stages = {}

        sealing.add(server, "--passphrase", secret=self._passphrase)
        self._record_stage("new keys")
        self._fill_a_chunk()
        self._rotate_keys()
        self._record_stage("rotated keys")
        self.early_evidence = self._prove_encryptions()
        self._run("root-key", "rotate-domain-key")
        self._record_stage("rotated domain key")
        self._rotate_root_key()
        self._record_stage("rotated root key")
        self._await_rewrapping()
        self._record_stage("rewrapped")
        self.late_evidence = self._prove_encryptions()

    def _run(self, *arguments):
        done = self._server.run(*arguments)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def _record_stage(self, name):
        for key_id in self._key_ids:
            for context, length in zip(CONTEXTS, (4096, 32, 1), strict=True):
                self._encrypt(key_id, context, os.urandom(length))
        file = self._server.folder / f"{len(self.stages)}.backup"
        self._run("backup", "create", file)
        self.stages[name] = Stage(file.read_bytes(), self._passphrase, self._ciphertexts.copy())

    def _encrypt(self, key_id, context, plaintext):
        options = {"EncryptionContext": context} if context else {}
        reply = self._kms.encrypt(KeyId=key_id, Plaintext=plaintext, **options)
        self._ciphertexts.append(Ciphertext(reply["CiphertextBlob"], context, plaintext))

    def _fill_a_chunk(self):
        """Adds so much to the state that all later backups have more than one chunk."""
        for _ in range(CHUNK_LENGTH // LONGEST_DESCRIPTION):
            self._kms.create_key(Description="x" * LONGEST_DESCRIPTION)

    def _rotate_keys(self):
        before = self._current_materials()
        for key_id in self._key_ids:
            self._kms.rotate_key_on_demand(KeyId=key_id)
        eventually(
            lambda: before.isdisjoint(self._current_materials()),
            START_SECONDS,
            lambda: "a key has not rotated",
        )

    def _current_materials(self):
        keys = (self._kms.describe_key(KeyId=key_id)["KeyMetadata"] for key_id in self._key_ids)
        return {key["CurrentKeyMaterialId"] for key in keys}

    def _rotate_root_key(self):
        self._passphrase = SECOND_PASSPHRASE
        arguments = ["root-key", "rotate", "--passphrase", "--yes"]
        done = sealing.tell(self._server, self._passphrase, *arguments)
        assert done.returncode == 0, done.stderr

    def _await_rewrapping(self):
        def status():
            return json.loads(self._run("root-key", "status", "--json"))

        eventually(lambda: status()["UnderOlderKeys"] == 0, START_SECONDS, status)

    def _prove_encryptions(self):
        """Proves several neighbouring records, so that the paths turn both ways."""
        found = self._run("audit", "search", "--operation", "Encrypt", "--limit", "4", "--json")
        event_ids = [record["eventID"] for record in json.loads(found)["Records"]]
        assert len(event_ids) == 4
        proofs = {event_id: self._run("audit", "prove", event_id) for event_id in event_ids}
        keys = self._run("audit", "verifier-keys")
        return [Evidence(event_id, proof.encode(), keys) for event_id, proof in proofs.items()]

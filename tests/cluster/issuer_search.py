"""Looks for the keys of issuers in backups and files, by docs/guarantees/cryptography.md."""

import contextlib
import hashlib
import io

from backup_seeds import decrypted, derive, opened, part, split
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import serialization
from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

MAGIC_AND_VERSION = 12
ENVELOPE_BYTES = 92
BINDINGS = b"renewal issuer", b"local issuer"


def fields(message):
    """Returns the strings and messages in a protobuf message, or nothing if it is none."""
    try:
        found = UnknownFieldSet(Empty.FromString(message))
    except DecodeError:
        return []
    return [field.data for field in found if isinstance(field.data, bytes)]


def nested(message):
    yield message
    for field in fields(message):
        yield from nested(field)


class IssuerSearch:
    """Has the root keys of a backup. `issuers` has the PEM text of each machine's issuer.

    Each search returns the machines whose issuers it has found.
    """

    def __init__(self, seal, backup, issuers):
        self.seal, self.traces = seal, {}
        for host, text in issuers.items():
            key = serialization.load_pem_private_key(text.encode(), None)
            # The second line of the key's base64 is inside the secret.
            line = text.partition("BEGIN PRIVATE KEY-----\n")[2].splitlines()[1]
            secret = key.private_numbers().private_value.to_bytes(key.key_size // 8)
            self.traces[host] = secret, line.encode()
        header = part(io.BytesIO(backup.read_bytes()[MAGIC_AND_VERSION:]), 4)
        self.cluster = fields(header)[0]
        check_value = derive(seal, "seal-check", b"", 16)
        [record] = [fields(field) for field in fields(header) if check_value in fields(field)]
        roots = opened(seal, "root", self.cluster + record[0], record[-1])
        self.roots = [roots[start : start + 32] for start in range(0, len(roots), 32)]

    def open(self, purpose, binding, envelope):
        for root in self.roots if len(envelope) >= ENVELOPE_BYTES else []:
            with contextlib.suppress(InvalidTag):
                return opened(derive(root, "purpose", purpose, 32), "value", binding, envelope)
        return None

    def in_message(self, message):
        texts = [message]
        for field in nested(message):
            texts += [self.open(b"credential", binding, field) or b"" for binding in BINDINGS]
        whole = b"".join(texts)
        return {
            host for host, traces in self.traces.items() if any(trace in whole for trace in traces)
        }

    def in_backup(self, file):
        _, records = decrypted(file.read_bytes(), self.seal)
        return {host for _, row in split(records) for host in self.in_message(row)}

    def in_archive(self, place):
        bases, segments = (
            list(place.glob(f"archive-*/**/*.{kind}")) for kind in ("backup", "segment")
        )
        commands = [command for segment in segments for command in self.commands(segment)]
        assert bases and commands
        return set().union(*map(self.in_backup, bases), *map(self.in_message, commands))

    def commands(self, segment):
        contents = segment.read_bytes()
        end = MAGIC_AND_VERSION + 4 + len(part(io.BytesIO(contents[MAGIC_AND_VERSION:]), 4))
        entries = None
        # Each root key adds a proof, which is an empty envelope.
        for _ in self.roots:
            end += ENVELOPE_BYTES
            binding = b"archive entries" + hashlib.sha256(contents[:end]).digest()
            entries = self.open(b"backup", binding, contents[end:])
            if entries is not None:
                break
        assert entries is not None, segment
        for command_id, sealed in filter(None, map(fields, fields(entries))):
            command = self.open(b"log", self.cluster + command_id, sealed)
            assert command, segment
            yield command

    def in_files(self, folder):
        """The database has the log and the state, which the archive and a backup show."""
        files = [file for file in folder.iterdir() if file.is_file()]
        return {host for file in files for host in self.in_message(file.read_bytes())}

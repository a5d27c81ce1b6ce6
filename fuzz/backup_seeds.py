"""Seeds for backups: those of the released versions, decrypted and cut into small valid ones.

docs/guarantees/cryptography.md has the formats.
"""

import hashlib
import hmac
import io
import re
import tarfile
from collections.abc import Iterator
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

Rows = dict[bytes, bytes]
# First bytes of row keys, as in crates/core/state-machine/src/rows.rs.
CLUSTER, POLICY, KEY = 0x10, 0x14, 0x15
# Credentials, groups, managed policies, users and roles: other records name their ids.
IDENTITIES = (0x13, 0x20, 0x21, 0x22, 0x27)
UNIQUE_ID = re.compile(rb"A[A-Z0-9]{19}")
LONGEST = 8000


def backups(folder: Path) -> Iterator[bytes]:
    """For each row, a backup with that row and those that it refers to."""
    for path in sorted(folder.glob("*.tar.gz")):
        head, records = decrypted(member(path, "backup.keystead"), member(path, "seal.key"))
        rows = dict(split(records))
        for key in rows:
            seed = head + b"".join(
                len(row).to_bytes(2) + row + len(rows[row]).to_bytes(4) + rows[row]
                for row in sorted(needed(key, rows))
            )
            if len(seed) <= LONGEST:
                yield seed


def member(path: Path, name: str) -> bytes:
    with tarfile.open(path) as archive:
        file = archive.extractfile(name)
        assert file, f"{name} in {path} is no file"
        return file.read()


def needed(key: bytes, rows: Rows) -> set[bytes]:
    """A row, the cluster's row, and all rows that they refer to."""
    names = {row: row[-16:] for row in rows if row[0] in (POLICY, KEY)}
    for row, value in rows.items():
        if row[0] in IDENTITIES and (own := UNIQUE_ID.search(value)):
            names[row] = own[0]
    found: set[bytes] = set()
    new = {key, bytes([CLUSTER])}
    while new:
        found |= new
        new = {row for row, name in names.items() if any(name in rows[one] for one in new)} - found
    return found


def split(records: bytes) -> Iterator[tuple[bytes, bytes]]:
    stream = io.BytesIO(records)
    while key := part(stream, 2):
        yield key, part(stream, 4)


def part(stream: io.BytesIO, width: int) -> bytes:
    """The bytes that follow a length of this width."""
    return stream.read(int.from_bytes(stream.read(width)))


def decrypted(backup: bytes, seal: bytes) -> tuple[bytes, bytes]:
    """Everything before the records, and the records."""
    stream = io.BytesIO(backup)
    stream.seek(12)
    header = part(stream, 4)
    head = backup[: stream.tell()]
    check_value = derive(seal, "seal-check", b"", 16)
    # The header begins with the cluster id. The sealed root key is the field after the check value.
    binding = header[2:18] + f"file-{check_value[:4].hex()}".encode()
    sealed = header.partition(check_value)[2][1:]
    start, length = (1, sealed[0]) if sealed[0] < 128 else (2, sealed[0] - 128 + sealed[1] * 128)
    root = opened(seal, "root", binding, sealed[start : start + length])[-32:]
    key = derive(root, "purpose", b"backup", 32)
    pieces: list[bytes] = []
    while last := stream.read(1):
        binding = hashlib.sha256(head).digest() + len(pieces).to_bytes(8) + last
        pieces.append(opened(key, "value", binding, part(stream, 4)))
    return head, b"".join(pieces)


def opened(key: bytes, label: str, binding: bytes, envelope: bytes) -> bytes:
    own = derive(key, label, envelope[:32] + hashlib.sha384(binding).digest(), 64)[:32]
    return AESGCM(own).decrypt(envelope[64:76], envelope[76:], envelope[:64] + binding)


def derive(key: bytes, label: str, context: bytes, length: int) -> bytes:
    """KBKDF, for one block at most."""
    fixed = f"keystead.v1.{label}\0".encode() + context + (length * 8).to_bytes(4)
    return hmac.digest(key, (1).to_bytes(4) + fixed, "sha512")[:length]


def archives() -> Iterator[bytes]:
    """Names, and for each number of an operation two segments with an empty command of it."""
    yield f"segments/{0:016}/{5:020}-2-{7:016x}.segment".encode()
    yield f"archive-eu-west-1-00000000-0000-4000-8000-{0:012}-{0:016}".encode()
    for field in range(16, 256):
        tag = field << 3 | 2
        commands = bytes([4, 3, tag & 127 | 128, tag >> 7, 0])
        yield bytes([2, 0, 0, 0]) + commands + bytes([3, field, 1, 0]) + commands

"""This module follows "Open a backup" in docs/guarantees/cryptography.md."""

import hashlib
import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from decoder import constants, messages
from decoder.derivation import purpose_key
from decoder.encryption import Envelope
from decoder.errors import RefusedError
from decoder.reader import Reader
from decoder.seals import Seal, unseal_root_keys


@dataclass(frozen=True, repr=False)
class Backup:
    """An open backup has the root keys by their epochs, and the values by their row keys."""

    root_keys: list[bytes]
    rows: dict[bytes, bytes]


def open_backup(data: bytes, seal: Seal) -> Backup:
    reader = Reader(data)
    reader.expect(constants.BACKUP_MAGIC.encode(), "backup's magic")
    reader.expect(constants.BACKUP_VERSION.to_bytes(4), "backup's version")
    header = messages.parse("keystead.backup.v1.Header", reader.take_prefixed(4))
    preamble_hash = hashlib.sha256(data[: reader.position]).digest()
    root_keys = unseal_root_keys(header, seal)
    plaintext = b"".join(_decrypt_chunks(reader, root_keys, preamble_hash))
    if not reader.is_at_end:
        raise RefusedError("data follows the last chunk")
    return Backup(root_keys, dict(_split_rows(plaintext)))


def _decrypt_chunks(
    reader: Reader, root_keys: list[bytes], preamble_hash: bytes
) -> Iterator[bytes]:
    for number in itertools.count():
        is_last = reader.take_integer(1)
        envelope = Envelope.parse(reader.take_prefixed(4))
        if envelope.epoch >= len(root_keys):
            raise RefusedError("the backup lacks the root key of a chunk")
        key = purpose_key(root_keys[envelope.epoch], constants.BACKUP_PURPOSE)
        binding = preamble_hash + number.to_bytes(8) + is_last.to_bytes(1)
        yield envelope.open(key, constants.VALUE_LABEL, binding)
        if is_last:
            return


def _split_rows(plaintext: bytes) -> Iterator[tuple[bytes, bytes]]:
    reader = Reader(plaintext)
    while not reader.is_at_end:
        row_key = reader.take_prefixed(2)
        value = reader.take_prefixed(4)
        yield row_key, value

"""This module follows "Seals" in docs/guarantees/cryptography.md."""

import hashlib
import unicodedata
from dataclasses import dataclass
from typing import Any

from cryptography.hazmat.primitives.kdf.argon2 import Argon2id
from decoder import constants
from decoder.derivation import KEY_LENGTH, derive
from decoder.encryption import Envelope
from decoder.errors import RefusedError
from decoder.reader import Reader

CHECK_VALUE_LENGTH = 16
SALT_LENGTH = 16


@dataclass(frozen=True, repr=False)
class SealFile:
    """The contents of a seal file are the seal key itself."""

    contents: bytes

    def key_for(self, record: Any) -> bytes:
        return self.contents


@dataclass(frozen=True, repr=False)
class Passphrase:
    """A passphrase must be exact here: the decoder tries no variants with white space."""

    text: str

    def key_for(self, record: Any) -> bytes | None:
        """Derives the key with a record's parameters, unless that is another type of seal."""
        if not record.seal_id.startswith(constants.PASSPHRASE_SEAL_TYPE):
            return None
        secret = unicodedata.normalize("NFC", self.text).encode()
        parameters = Reader(record.parameters)
        match parameters.take(1):
            case constants.ARGON2ID_VERSION:
                return _argon2id(secret, parameters)
            case constants.PBKDF2_VERSION:
                return _pbkdf2(secret, parameters)
            case _:
                raise RefusedError("the passphrase seal's version is unknown")


type Seal = SealFile | Passphrase


def unseal_root_keys(header: Any, seal: Seal) -> list[bytes]:
    """Returns the root keys in a backup's header, in the order of their epochs."""
    for record in header.sealed_roots:
        seal_key = seal.key_for(record)
        if seal_key and _check_value(seal_key) == record.check_value:
            binding = header.cluster_id + record.seal_id.encode()
            plaintext = Envelope.parse(record.blob).open(seal_key, constants.ROOT_LABEL, binding)
            starts = range(0, len(plaintext), KEY_LENGTH)
            return [plaintext[start : start + KEY_LENGTH] for start in starts]
    raise RefusedError("no check value matches the seal")


def _check_value(seal_key: bytes) -> bytes:
    return derive(seal_key, constants.SEAL_CHECK_LABEL, b"", CHECK_VALUE_LENGTH)


def _argon2id(secret: bytes, parameters: Reader) -> bytes:
    memory_kib = parameters.take_integer(4)
    passes = parameters.take_integer(4)
    lanes = parameters.take_integer(4)
    salt = parameters.take(SALT_LENGTH)
    return Argon2id(
        salt=salt, length=KEY_LENGTH, iterations=passes, lanes=lanes, memory_cost=memory_kib
    ).derive(secret)


def _pbkdf2(secret: bytes, parameters: Reader) -> bytes:
    iterations = parameters.take_integer(4)
    salt = parameters.take(SALT_LENGTH)
    return hashlib.pbkdf2_hmac("sha512", secret, salt, iterations, KEY_LENGTH)

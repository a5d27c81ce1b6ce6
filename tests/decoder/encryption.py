"""This module follows "Encryption" and "The envelope" in docs/guarantees/cryptography.md."""

import hashlib
import hmac
from dataclasses import dataclass
from typing import Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from decoder import constants
from decoder.derivation import KEY_LENGTH, derive
from decoder.errors import RefusedError
from decoder.reader import Reader

SALT_LENGTH = 24
COMMITMENT_LENGTH = 32
IV_LENGTH = 12


def decrypt(key: bytes, label: str, header: bytes, body: bytes, bound: bytes) -> bytes:
    """Decrypts the body of a blob or an envelope, which is all that follows its header."""
    reader = Reader(body)
    salt = reader.take(SALT_LENGTH)
    commitment = reader.take(COMMITMENT_LENGTH)
    iv = reader.take(IV_LENGTH)
    context = header + salt + hashlib.sha384(bound).digest()
    derived = derive(key, label, context, KEY_LENGTH + COMMITMENT_LENGTH)
    if not hmac.compare_digest(derived[KEY_LENGTH:], commitment):
        raise RefusedError(f"the commitment differs under {label}")
    additional_data = header + salt + commitment + bound
    try:
        return AESGCM(derived[:KEY_LENGTH]).decrypt(iv, reader.take_rest(), additional_data)
    except InvalidTag as error:
        raise RefusedError(f"the tag differs under {label}") from error


@dataclass(frozen=True)
class Envelope:
    """An envelope holds what Keystead has encrypted for itself."""

    epoch: int
    header: bytes
    body: bytes

    @classmethod
    def parse(cls, data: bytes) -> Self:
        reader = Reader(data)
        reader.expect(constants.ENVELOPE_MAGIC, "envelope's header")
        epoch = reader.take_integer(4)
        header = data[: reader.position]
        return cls(epoch, header, reader.take_rest())

    def open(self, key: bytes, label: str, binding: bytes) -> bytes:
        return decrypt(key, label, self.header, self.body, binding)

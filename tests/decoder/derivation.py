"""This module follows "Key derivation" in docs/guarantees/cryptography.md."""

from cryptography.hazmat.primitives.hashes import SHA512
from cryptography.hazmat.primitives.kdf.kbkdf import KBKDFHMAC, CounterLocation, Mode
from decoder import constants

KEY_LENGTH = 32


def derive(key: bytes, label: str, context: bytes, length: int) -> bytes:
    """Derives this many bytes with KBKDF in counter mode."""
    return KBKDFHMAC(
        algorithm=SHA512(),
        mode=Mode.CounterMode,
        length=length,
        rlen=4,
        llen=4,
        location=CounterLocation.BeforeFixed,
        label=label.encode(),
        context=context,
        fixed=None,
    ).derive(key)


def purpose_key(root_key: bytes, purpose: str) -> bytes:
    return derive(root_key, constants.PURPOSE_LABEL, purpose.encode(), KEY_LENGTH)

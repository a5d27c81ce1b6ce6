"""This module follows "Checkpoints and proofs" in docs/audit/audit-verification.md."""

import base64
import hashlib
from dataclasses import dataclass

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from decoder import constants
from decoder.errors import RefusedError
from decoder.reader import Reader
from decoder.trees import compute_root

KEY_ID_LENGTH = 4

type VerifierKeys = dict[tuple[str, bytes], Ed25519PublicKey]


@dataclass(frozen=True)
class ProvenRecord:
    """This record has this index in the tree of this origin."""

    record: bytes
    index: int
    origin: str


def verify_proof(proof: bytes, verifier_keys: str) -> ProvenRecord:
    """Verifies the output of `audit prove` with the output of `audit verifier-keys`."""
    try:
        return _verify_text(proof.decode(), _parse_verifier_keys(verifier_keys))
    except ValueError as error:
        raise RefusedError("the proof or a verifier key is malformed") from error


def _verify_text(proof: str, keys: VerifierKeys) -> ProvenRecord:
    inclusion, checkpoint, signature_line = proof.split("\n\n")
    _verify_signature(f"{checkpoint}\n", signature_line, keys)
    origin, size, root_hash, *_extensions = checkpoint.split("\n")
    magic, record_line, index_line, *hash_lines = inclusion.split("\n")
    if magic != constants.PROOF_MAGIC:
        raise RefusedError("the proof's first line is unknown")
    record = _decode_base64(_after(constants.RECORD_PREFIX, record_line))
    index = _decode_number(_after(constants.INDEX_PREFIX, index_line))
    path = [_decode_base64(line) for line in hash_lines]
    if compute_root(record, index, _decode_number(size), path) != _decode_base64(root_hash):
        raise RefusedError("the root hash differs")
    return ProvenRecord(record, index, origin)


def _verify_signature(checkpoint: str, signature_line: str, keys: VerifierKeys) -> None:
    if not signature_line.endswith("\n"):
        raise RefusedError("the last line has no line feed")
    name, encoded = _after(constants.SIGNATURE_PREFIX, signature_line[:-1]).split(" ")
    reader = Reader(_decode_base64(encoded))
    key = keys.get((name, reader.take(KEY_ID_LENGTH)))
    if key is None:
        raise RefusedError("no verifier key has the signature's name and id")
    try:
        key.verify(reader.take_rest(), checkpoint.encode())
    except InvalidSignature as error:
        raise RefusedError("the signature is invalid") from error


def _parse_verifier_keys(text: str) -> VerifierKeys:
    keys: VerifierKeys = {}
    for line in text.splitlines():
        name, stated_id, encoded = line.split("+", maxsplit=2)
        typed_key = _decode_base64(encoded)
        key_id = hashlib.sha256(f"{name}\n".encode() + typed_key).digest()[:KEY_ID_LENGTH]
        if key_id != bytes.fromhex(stated_id):
            raise RefusedError("a verifier key does not have its stated id")
        reader = Reader(typed_key)
        reader.expect(constants.ED25519_TYPE, "verifier key's type")
        keys[name, key_id] = Ed25519PublicKey.from_public_bytes(reader.take_rest())
    return keys


def _after(prefix: str, line: str) -> str:
    if not line.startswith(prefix):
        raise RefusedError(f"a line does not begin with {prefix!r}")
    return line.removeprefix(prefix)


def _decode_number(text: str) -> int:
    if not (text.isascii() and text.isdecimal()):
        raise RefusedError("a number is not decimal")
    return int(text)


def _decode_base64(text: str) -> bytes:
    """Decodes base64, and refuses other spellings of the same bytes."""
    decoded = base64.b64decode(text, validate=True)
    if base64.b64encode(decoded).decode() != text:
        raise RefusedError("the base64 is not canonical")
    return decoded

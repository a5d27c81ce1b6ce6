"""This module follows "The blob, version 1" in docs/guarantees/cryptography.md."""

from collections.abc import Mapping

from decoder import constants
from decoder.backups import Backup
from decoder.encryption import decrypt
from decoder.materials import find_material
from decoder.reader import Reader


def decrypt_blob(backup: Backup, blob: bytes, context: Mapping[str, str]) -> bytes:
    """Decrypts a `CiphertextBlob` of a symmetric key with the material in a backup."""
    reader = Reader(blob)
    reader.expect(constants.BLOB_MAGIC, "blob's magic")
    reader.expect(constants.BLOB_SUITE, "blob's suite")
    flags = reader.take(1)
    reader.expect(constants.BLOB_RESERVED, "blob's fourth byte")
    key_id = reader.take(16)
    material_id_start = reader.take(16)
    header = blob[: reader.position]
    material = find_material(backup, flags, key_id, material_id_start)
    bound = _encode_context(context)
    return decrypt(material, constants.BLOB_LABEL, header, reader.take_rest(), bound)


def _encode_context(context: Mapping[str, str]) -> bytes:
    pairs = sorted((key.encode(), value.encode()) for key, value in context.items())
    fields = (len(text).to_bytes(2) + text for pair in pairs for text in pair)
    return len(pairs).to_bytes(4) + b"".join(fields)

"""This module takes key material from a backup.

It follows steps 1 to 5 of "Decrypt a blob with a backup" in docs/guarantees/cryptography.md.
"""

import contextlib
import struct
from typing import Any

from decoder import constants, messages
from decoder.backups import Backup
from decoder.derivation import KEY_LENGTH, purpose_key
from decoder.encryption import Envelope
from decoder.errors import RefusedError
from decoder.reader import Reader


def find_material(backup: Backup, flags: bytes, key_id: bytes, material_id_start: bytes) -> bytes:
    """Returns the symmetric key material that the header of a blob names."""
    key = _record(backup, constants.KEY_ROW + flags + key_id, "KeyRecord")
    for material in key.materials:
        if material.id.startswith(material_id_start):
            return _unwrap_material(backup, key, material)
    raise RefusedError("the key has no such material")


def _record(backup: Backup, row_key: bytes, name: str) -> Any:
    if row_key not in backup.rows:
        raise RefusedError(f"the backup has no such {name}")
    return messages.parse(f"keystead.state.v1.{name}", backup.rows[row_key])


def _unwrap_material(backup: Backup, key: Any, material: Any) -> bytes:
    if not material.wrapped:
        raise RefusedError("the material was deleted or has expired")
    envelope = Envelope.parse(material.wrapped)
    domain_key = _unwrap_domain_key(backup, envelope.epoch)
    binding = struct.pack(
        ">Q16sB32sHHH",
        key.account,
        key.id,
        key.multi_region,
        material.id,
        key.spec,
        key.usage,
        material.origin,
    )
    plaintext = Reader(envelope.open(domain_key, constants.MATERIAL_LABEL, binding))
    plaintext.expect(constants.SYMMETRIC_MATERIAL_TYPE, "material's type")
    return plaintext.take(KEY_LENGTH)


def _unwrap_domain_key(backup: Backup, epoch: int) -> bytes:
    record = _record(backup, constants.DOMAIN_KEY_ROW + epoch.to_bytes(4), "DomainKeyRecord")
    envelope = Envelope.parse(record.wrapped)
    for root_key in reversed(backup.root_keys):
        key = purpose_key(root_key, constants.DOMAIN_KEY_PURPOSE)
        with contextlib.suppress(RefusedError):
            return envelope.open(key, constants.DOMAIN_KEY_LABEL, binding=b"")
    raise RefusedError("no root key opens the domain key")

"""Decrypts the `secrets.enc` of a prepared machine, by docs/guarantees/cryptography.md.

Only `keystead cluster install` reads that file, and it needs root and systemd.
"""

import base64
import json
import struct

from backup_seeds import derive, opened
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

NO_CLUSTER = bytes(16)
CHECKSUM_BYTES = 32


def read(file, passphrase):
    envelope = base64.b64decode(file.read_text().split("-----")[2])[:-CHECKSUM_BYTES]
    fields = [field.data for field in UnknownFieldSet(Empty.FromString(envelope))]
    _format, seal_id, parameters, _check_value, wrapped_key, ciphertext = fields
    memory, passes, lanes, salt = struct.unpack(">xIII16s", parameters)
    argon2 = Argon2id(salt=salt, length=32, iterations=passes, lanes=lanes, memory_cost=memory)
    seal = argon2.derive(passphrase.encode())
    root = opened(seal, "root", NO_CLUSTER + seal_id, wrapped_key)[-32:]
    key = derive(root, "purpose", b"backup", 32)
    return json.loads(opened(key, "value", b"KEYSTEAD MACHINE SECRETS", ciphertext))

"""Decrypts the `secrets.enc` of a prepared machine, by docs/guarantees/cryptography.md.

Only `keystead cluster install` reads that file, and it needs root and systemd.
"""

import base64
import hashlib
import json
import struct

from backup_seeds import derive, opened
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

NO_CLUSTER = bytes(16)
CHECKSUM_BYTES = 32
PBKDF2 = 2


def seal_key(parameters, passphrase):
    """The first byte names the derivation: the FIPS build takes PBKDF2, the other one Argon2id."""
    if parameters[0] == PBKDF2:
        iterations, salt = struct.unpack(">xI16s", parameters)
        return hashlib.pbkdf2_hmac("sha512", passphrase.encode(), salt, iterations, 32)
    memory, passes, lanes, salt = struct.unpack(">xIII16s", parameters)
    argon2 = Argon2id(salt=salt, length=32, iterations=passes, lanes=lanes, memory_cost=memory)
    return argon2.derive(passphrase.encode())


def read(file, passphrase):
    envelope = base64.b64decode(file.read_text().split("-----")[2])[:-CHECKSUM_BYTES]
    fields = [field.data for field in UnknownFieldSet(Empty.FromString(envelope))]
    _format, seal_id, parameters, _check_value, wrapped_key, ciphertext = fields
    seal = seal_key(parameters, passphrase)
    root = opened(seal, "root", NO_CLUSTER + seal_id, wrapped_key)[-32:]
    key = derive(root, "purpose", b"backup", 32)
    return json.loads(opened(key, "value", b"KEYSTEAD MACHINE SECRETS", ciphertext))

"""These are the decoder's labels and magic values. `test_constants.py` finds each in the manual."""

PURPOSE_LABEL = "keystead.v1.purpose"
SEAL_CHECK_LABEL = "keystead.v1.seal-check"
BLOB_LABEL = "keystead.v1.sym"
ROOT_LABEL = "keystead.v1.root"
DOMAIN_KEY_LABEL = "keystead.v1.domain-key"
MATERIAL_LABEL = "keystead.v1.material"
VALUE_LABEL = "keystead.v1.value"

BACKUP_PURPOSE = "backup"
DOMAIN_KEY_PURPOSE = "domain-key"

ENVELOPE_MAGIC = b"\x57\x01\x00\x00"
BLOB_MAGIC = b"\x4b"
BLOB_SUITE = b"\x01"
BLOB_RESERVED = b"\x00"
SYMMETRIC_MATERIAL_TYPE = b"\x01"

PASSPHRASE_SEAL_TYPE = "passphrase"
ARGON2ID_VERSION = b"\x01"
PBKDF2_VERSION = b"\x02"

BACKUP_MAGIC = "KSTDBKUP"
BACKUP_VERSION = 1
DOMAIN_KEY_ROW = b"\x11"
KEY_ROW = b"\x15"

PROOF_MAGIC = "c2sp.org/tlog-proof@v1"
RECORD_PREFIX = "extra "
INDEX_PREFIX = "index "
SIGNATURE_PREFIX = "\N{EM DASH} "
ED25519_TYPE = b"\x01"
LEAF_PREFIX = b"\x00"
INNER_NODE_PREFIX = b"\x01"

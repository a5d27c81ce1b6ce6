"""The inputs that Vault 1.21 or OpenBao document for the routes that Keystead serves."""

import hashlib

from support.vault_api import b64

# Both have the length of a digest, so they are also valid with `prehashed`.
FIRST, SECOND = (b64(hashlib.sha256(text).digest()) for text in (b"first", b"second"))
ANN, BOB = b64(b'{"user":"ann"}'), b64(b'{"user":"bob"}')
BOB_AND_ANN = b64(b'{"user":"bob","user":"ann"}')
# This is well-formed for ECDSA.
WRONG_SIGNATURE = b64(bytes.fromhex("3006020101020101"))
HASHES = ["sha2-256", "sha2-384", "sha2-512", "sha2-224", "sha1", "sha3-256", "none"]
PADDINGS = ["oaep", "pkcs1v15"]

# The first value of a parameter is its default, which clients send and which must change nothing.
# It is None if the valid request has the parameter already.
Values = dict[str, list[object]]
BINDING: Values = {
    "context": [None, BOB, BOB_AND_ANN, FIRST],
    "nonce": ["", b64(bytes(12))],
}
ASSOCIATED: Values = {"associated_data": ["", FIRST]}
VERSION: Values = {"key_version": [0, 1, 9]}
BATCH: Values = {"batch_input": [None, []], "reference": ["", "mine"]}
PARTIAL: Values = {"partial_failure_response_code": [400, 207]}
CIPHERTEXT: Values = {"ciphertext": [None, f"vault:v1:{FIRST}"]}
HASHED: Values = {
    "input": [None, SECOND],
    "algorithm": [*HASHES],
    "urlalgorithm": ["", "sha2-512"],
}
SIGNED: Values = {
    "hash_algorithm": [*HASHES],
    "context": ["", ANN],
    "signature_context": ["", ANN],
    "prehashed": [False, True],
    "signature_algorithm": ["pss", "pkcs1v15"],
    "marshaling_algorithm": ["asn1", "jws"],
    "salt_length": ["auto", "hash", 20],
}
EXTERNAL: Values = {
    "managed_key_name": ["", "hsm"],
    "managed_key_id": ["", "1"],
    "external_key_ref": ["", "hsm:key"],
}
SETTINGS: Values = {
    "exportable": [False, True],
    "allow_plaintext_backup": [False, True],
    "auto_rotate_period": [0, "2160h", "24h", "12h"],
}
PARAMETERS: dict[str, Values] = {
    "encrypt": {
        **(BINDING | ASSOCIATED | VERSION | BATCH | PARTIAL),
        "plaintext": [None, SECOND],
        "type": ["aes256-gcm96", "chacha20-poly1305"],
        "convergent_encryption": [False, True],
        "padding_scheme": [*PADDINGS],
        "iv": ["", b64(bytes(16))],
    },
    "decrypt": {
        **(BINDING | ASSOCIATED | BATCH | PARTIAL | CIPHERTEXT),
        "padding_scheme": [*PADDINGS],
    },
    "rewrap": {
        **(BINDING | VERSION | BATCH | CIPHERTEXT),
        "decrypt_padding_scheme": [*PADDINGS],
        "encrypt_padding_scheme": [*PADDINGS],
    },
    "datakey": {
        **(BINDING | ASSOCIATED | VERSION),
        "bits": [256, 128, 512],
        "padding_scheme": [*PADDINGS],
    },
    "hmac": {**(HASHED | BATCH), "key_version": [0, 9]},
    "sign": {**(HASHED | SIGNED | BATCH), "key_version": [0, 9]},
    "verify": {
        **(HASHED | SIGNED | BATCH),
        "signature": [None, f"vault:v1:{WRONG_SIGNATURE}"],
        "hmac": [None, f"vault:v1:{FIRST}"],
        "cmac": ["", f"vault:v1:{FIRST}"],
        "mac_length": [0, 8],
    },
    "hash": {**HASHED, "format": ["hex", "base64"]},
    "random": {
        "bytes": [32, 8],
        "urlbytes": ["", "8"],
        "format": ["base64", "hex"],
        "source": ["platform", "all", "seal"],
    },
    "create": {
        **(SETTINGS | EXTERNAL),
        "type": ["aes256-gcm96", "ed25519", "ecdsa-p384", "aes128-gcm96", "aes256-cbc", "ml-dsa"],
        "key_size": [0, 32],
        "derived": [False, True],
        "convergent_encryption": [False, True],
        "context": ["", ANN],
        "parameter_set": ["", "44"],
        "hybrid_key_type_ec": ["", "ed25519"],
        "hybrid_key_type_pqc": ["", "ml-dsa"],
    },
    "config": {
        **SETTINGS,
        "deletion_allowed": [False, True],
        "min_decryption_version": [0, 2],
        "min_encryption_version": [0, 2],
    },
    "rotate": EXTERNAL,
    "read": {"context": ["", ANN]},
    "delete": {},
    "list": {"after": ["", "aes"], "limit": [0, 1]},
    "health": {
        "activecode": [200, 201],
        **{f"{state}code": [None, 299] for state in ("sealed", "uninit", "standby", "removed")},
        **{f"{state}code": [None, 299] for state in ("drsecondary", "performancestandby")},
        "haunhealthycode": [None, 299],
        "standbyok": [False, True],
        "perfstandbyok": [False, True],
    },
    "jwt": {
        "jwt": [None, "a.b.c"],
        "role": [None, "absent"],
        "distributed_claim_access_token": ["", "token"],
    },
    "approle": {"role_id": [None, "absent"], "secret_id": [None, "wrong"]},
    "lookup-self": {"token": ["", "another"]},
    "renew-self": {"increment": [0, "10h"], "token": ["", "another"]},
}
HEADERS: Values = {
    "X-Vault-Token": [None, "another"],
    "Authorization": [None, "Bearer another"],
    "X-Vault-Namespace": ["", "team"],
    "X-Vault-Wrap-TTL": ["", "60"],
    "X-Vault-Wrap-Format": [None, "jwt"],
    "X-Vault-Inline-Auth-Path": [None, "auth/approle/login"],
    "X-Vault-Request": ["true"],
    "X-Vault-MFA": [None, "totp:123456"],
    "X-Vault-Policy-Override": ["false", "true"],
    "X-Vault-Index": [None, FIRST],
    "X-Vault-Inconsistent": [None, "forward-active-node"],
    "X-Vault-Forward": [None, "active-node"],
    "X-Vault-No-Request-Forwarding": [None, "true"],
}

# The patterns below match the start of "REQUEST PLACE NAME=VALUE".

# These may be without effect. docs/reference/transit-differences.md#ignored-inputs covers them.
HARMLESS = {
    r".* (\w*padding_scheme|iv|parameter_set|hybrid_\w+|mac_length)=": "for types that are refused",
    r"(create|read) \w+ context=": "for derived signing keys, which are refused",
    r"encrypt \w+ type=": "only for a key that the request creates",
    r"\w+/(ec|ed|mac) \w+ signature_algorithm=": "only for RSA",
    r"\w+/ed \w+ (hash_)?algorithm=": "Ed25519 has its own hash function",
    r"\w+/ed \w+ prehashed=": "Ed25519 signs the input as it is",
    r"\S+ query (key_version|increment|partial_fail\w+)=": "the reply shows what applied",
    r"jwt \w+ distributed_claim_access_token=": "a test of the missing groups denies",
    r"verify/mac \w+ (prehashed|marshaling_algorithm)=": "only for signatures",
    r"\w+/(ec|ed|mac) \w+ salt_length=": "only for RSA",
    r"\w+/rsa \w+ salt_length=hash": "the salt has this length by default",
    r"random (body|query) source=all": "there is one source",
    r".* url(algorithm|bytes)=": "the path overrides it",
    r"\S+ beside (plaintext|ciphertext|input|signature|[hc]mac)=": "the items replace it",
    r"\S+ (body|beside|query) reference=": "only an item has one",
    r"\S+ (body|item) partial_fail|\S+ item batch_input=": "only for a whole batch",
    r"health (query|repeated) (?!activecode)": "about a state that the node is not in",
    r"health header ": "the reply is public",
    r"\w+-self \w+ token=|.* Authorization=": "X-Vault-Token names the caller",
    r"(jwt|approle) header X-Vault-Token=": "a login needs no token",
    r".* X-Vault-(Index|Inconsistent|Forward|No-Request)": "every node has the latest state",
    r".* X-Vault-(MFA|Policy-Override|Wrap-Format)=": "for features that cannot be turned on",
    r".* unheard_of=": "Vault does not know it either",
}
# Only these may be refused although OpenBao accepts them.
UNSUPPORTED = [
    r"\S+ (repeated|query) ",
    r"\S+ beside (context|associated_data|key_version)=",
    r"random body source=seal|verify/(ec|ed|rsa) \w+ hmac=|verify/mac \w+ signature=",
    r"\S+ item (prehashed|\w*algorithm|salt_length|key_version)=",
    rf".* context={BOB_AND_ANN}",
    r".* (nonce|convergent_encryption|signature_context|cmac)=",
    r".* (exportable|allow_plaintext_backup|managed_key_\w+|external_key_ref)=",
    r".* auto_rotate_period=12h|sign/rsa \w+ salt_length=20",
    r".*algorithm=(sha1|sha3|none)|\w+/rsa .*algorithm=sha2-224",
    r"(sign|verify)\S+ \w+ context=",
    r".* X-Vault-(Wrap-TTL|Inline)",
]

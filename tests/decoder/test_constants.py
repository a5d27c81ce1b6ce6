"""The manual gives each constant of the decoder, for the use that the decoder makes of it."""

import pytest
from decoder import constants
from support.node import ROOT

# In each passage, `{}` stands for the constant's value.
PASSAGES = {
    "docs/guarantees/cryptography.md": {
        "PURPOSE_LABEL": ["| `{}` | root key | name:"],
        "SEAL_CHECK_LABEL": ["| `{}` | seal key | empty |", "from the seal key with `{}`"],
        "BLOB_LABEL": ["| `{}` | key material | blob bytes", "Its label is `{}`"],
        "ROOT_LABEL": ["| `{}` | seal key | envelope bytes", "| sealed root key | `{}` |"],
        "DOMAIN_KEY_LABEL": ["| `{}` | purpose key `domain-key`", "| wrapped domain key | `{}` |"],
        "MATERIAL_LABEL": ["| `{}` | domain key |", "| wrapped material | `{}` |"],
        "VALUE_LABEL": ["| `{}` | any other purpose key |", "other envelopes have the label `{}`"],
        "BACKUP_PURPOSE": ["| chunk of a backup | `{}` |", "envelope with the purpose key `{}`"],
        "DOMAIN_KEY_PURPOSE": ["`wrapped` with the purpose key `{}`"],
        "ENVELOPE_MAGIC": ["`{} ‖ u32(epoch of the key)`"],
        "BLOB_MAGIC": ["{} ‖ suite"],
        "BLOB_SUITE": ["suite {} ‖ flags (1)"],
        "BLOB_RESERVED": ["flags (1) ‖ {} ‖ key id (16)"],
        "SYMMETRIC_MATERIAL_TYPE": ["| `{}` | `SYMMETRIC_DEFAULT` | the key |"],
        "PASSPHRASE_SEAL_TYPE": ["the type (`file`, `{}`,"],
        "ARGON2ID_VERSION": ["| `{}` | Argon2id"],
        "PBKDF2_VERSION": ["| `{}` | PBKDF2"],
        "BACKUP_MAGIC": ['"{}" ‖ u32(1) ‖ u32(length of header)'],
        "BACKUP_VERSION": ["u32({}) ‖ u32(length of header)"],
        "DOMAIN_KEY_ROW": ["| `{}` ‖ u32(epoch) | `DomainKeyRecord` |"],
        "KEY_ROW": ["| `{}` ‖ flags (1) ‖ key id (16) | `KeyRecord` |"],
    },
    "docs/audit/audit-verification.md": {
        "PROOF_MAGIC": ["```text {} extra"],
        "RECORD_PREFIX": [" {}BASE64(record)"],
        "INDEX_PREFIX": [" {}NUMBER OF THE RECORD"],
        "SIGNATURE_PREFIX": [" {}NAME BASE64(ID"],
        "ED25519_TYPE": ["`KEY` is base64 of `{}` ‖", "line feed ‖ `{}` ‖ public key"],
        "LEAF_PREFIX": ["SHA-256(`{}` ‖ record"],
        "INNER_NODE_PREFIX": ["SHA-256(`{}` ‖ left ‖ right)"],
    },
}


def spelling(value):
    """Returns a constant as the manual writes it."""
    if isinstance(value, bytes):
        return " ".join(f"0x{byte:02X}" for byte in value)
    return str(value)


@pytest.mark.parametrize("page", PASSAGES)
def test_the_manual_gives_each_constant(page):
    text = " ".join((ROOT / page).read_text().split())
    expected = [
        passage.format(spelling(getattr(constants, name)))
        for name, passages in PASSAGES[page].items()
        for passage in passages
    ]
    missing = [passage for passage in expected if passage not in text]
    assert not missing, f"{page} does not say this any more"


def test_each_constant_has_a_passage():
    names = {name for name in vars(constants) if name.isupper()}
    assert names == {name for passages in PASSAGES.values() for name in passages}

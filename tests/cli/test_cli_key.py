"""The daily commands of `keystead key`."""

import base64
import json
import random
import re

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from support.commands import Shell
from support.expect import unique_alias
from support.outside import openssl, verifies
from support.policies import policy, statement

SIZES = [0, 4096, 4097, 3_000_000]
PSS = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"]


@pytest.fixture
def shell(node, tmp_path):
    return Shell(node, tmp_path)


@pytest.fixture
def alias(kms, key):
    name = unique_alias()
    kms.create_alias(AliasName=name, TargetKeyId=key["KeyId"])
    return name


def signing_key(kms, spec):
    return kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]


def test_states(shell, kms, alias):
    steps = [
        (["disable"], "Disabled"),
        (["enable"], "Enabled"),
        (["schedule-deletion", "--yes"], "PendingDeletion"),
        (["cancel-deletion"], "Disabled"),
    ]
    for command, state in steps:
        shell.output("key", *command, alias)
        assert kms.describe_key(KeyId=alias)["KeyMetadata"]["KeyState"] == state
    assert "KMSInvalidStateException" in shell.error("key", "cancel-deletion", alias)


def test_only_tables_have_readable_dates(shell, alias):
    table = shell.output("key", "describe", alias).decode()
    assert re.search(r"CreationDate +20\d\d-\d\d-\d\d", table)
    described = json.loads(shell.output("key", "describe", alias, "--output", "json"))
    assert isinstance(described["CreationDate"], float | int)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_policy(shell, alias, encoding):
    document = policy(statement(Sid="Mine"))
    (shell.folder / "new.json").write_text(json.dumps(document, indent=2), encoding, newline="\r\n")
    shell.output("key", "put-policy", alias, "new.json")
    assert json.loads(shell.output("key", "get-policy", alias)) == document
    lockout = json.dumps(policy(statement(Action="kms:Encrypt"))).encode()
    assert "in the future" in shell.error("key", "put-policy", alias, "-", stdin=lockout)


@pytest.mark.parametrize(
    ("spec", "algorithm", "options"),
    [
        ("ECC_NIST_P256", [], ["-sha256"]),
        ("ECC_NIST_P521", [], ["-sha512"]),
        ("RSA_2048", [], ["-sha256"]),
        ("RSA_2048", ["--algorithm", "RSASSA_PSS_SHA_384"], ["-sha384", *PSS]),
    ],
)
def test_openssl_verifies(shell, kms, spec, algorithm, options):
    key = signing_key(kms, spec)
    public = shell.output("key", "public-key", key)
    for size in SIZES:
        (shell.folder / "file").write_bytes(random.Random(size).randbytes(size))
        shell.output("key", "sign", key, "file", *algorithm, "--out", "sig", "--force")
        check = "dgst", *options, "-verify", "public", "-signature", "sig", "file"
        assert openssl(shell.folder, *check, public=public) == b"Verified OK\n"
        verify = "key", "verify", key, *algorithm, "--signature", "sig"
        assert b"valid" in shell.output(*verify, "file")
        assert "not the signature" in shell.error(*verify, stdin=b"another")


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("spec", ["ECC_NIST_EDWARDS25519", "ML_DSA_65"])
def test_libraries_verify(shell, kms, spec, size):
    key, data = signing_key(kms, spec), random.Random(size).randbytes(size)
    printed = shell.output("key", "sign", key, stdin=data)
    public = load_pem_public_key(shell.output("key", "public-key", key))
    pure = "ED25519_SHA_512" if size == 4096 else "ED25519_PH_SHA_512"
    algorithm = "ML_DSA_SHAKE_256" if spec == "ML_DSA_65" else pure
    assert verifies(public, algorithm, "RAW", data, base64.b64decode(printed))
    (shell.folder / "sig").write_bytes(printed)
    assert b"valid" in shell.output("key", "verify", key, "--signature", "sig", stdin=data)


def test_a_signature_does_not_replace_its_file(shell, kms):
    (shell.folder / "file").write_bytes(b"text")
    sign = "key", "sign", signing_key(kms, "ECC_NIST_P256"), "file"
    assert "is also the output" in shell.error(*sign, "--out", "./file", "--force")


def test_a_key_of_another_kind(shell, alias):
    assert "SIGN_VERIFY" in shell.error("key", "sign", alias, stdin=b"x")
    assert "has no public key" in shell.error("key", "public-key", alias)


def test_the_help_has_groups(shell):
    text = shell.output("--help").decode()
    assert text.index("  encrypt ") < text.index("  server ")
    assert len(re.findall(r"^\S.*:$", text, re.MULTILINE)) > 4

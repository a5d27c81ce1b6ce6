"""Keys whose id and material a test suite fixes: by LocalStack's tags, and by seed files."""

import base64
import hmac
import json
import subprocess

import pytest
import urllib3
import yaml
from cryptography.hazmat.primitives import serialization as forms
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from support.expect import refused, refused_saying
from support.node import Node, binary

IDS = [f"00000000-0000-0000-0000-00000000000{number}" for number in range(4)]
SECRET = base64.b64encode(bytes(range(32))).decode()
PKCS8, SEC1 = forms.PrivateFormat.PKCS8, forms.PrivateFormat.TraditionalOpenSSL


@pytest.fixture
def start():
    nodes = []

    def started(*arguments):
        nodes.append(Node(["--ephemeral", *arguments]).start())
        return nodes[-1]

    yield started
    assert {node.stop() for node in nodes} == {0}


def create(kms, key=IDS[0], material=SECRET, **more):
    tags = {"_custom_id_": key, "_custom_key_material_": material}
    tags = [{"TagKey": name, "TagValue": value} for name, value in tags.items()]
    return kms.create_key(Tags=tags, **more)["KeyMetadata"]["KeyId"]


def pem(key, form):
    return key.private_bytes(forms.Encoding.PEM, form, forms.NoEncryption()).decode()


def public_key(kms, key):
    return forms.load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"])


def mac(kms, key):
    return kms.generate_mac(KeyId=key, Message=b"m", MacAlgorithm="HMAC_SHA_256")["Mac"]


@pytest.mark.parametrize("material", [SECRET, "c2hvcnQ="])
def test_a_ciphertext_opens_in_another_run(start, material):
    first, second = start(), start().client()
    assert create(first.client(), material=material) == create(second, material=material) == IDS[0]
    blob = first.client().encrypt(KeyId=IDS[0], Plaintext=b"fixture")["CiphertextBlob"]
    assert second.decrypt(CiphertextBlob=blob)["Plaintext"] == b"fixture"
    assert material not in first.output() + str(second.list_resource_tags(KeyId=IDS[0]))
    with refused_saying("AlreadyExistsException", IDS[0]):
        create(second)


def test_other_kinds_of_keys_by_tags(start):
    kms, private = start().client(), ec.generate_private_key(ec.SECP256K1())
    for key, form in zip(IDS, (PKCS8, SEC1), strict=False):
        der = "".join(pem(private, form).splitlines()[1:-1])
        create(kms, key, der, KeySpec="ECC_SECG_P256K1", KeyUsage="SIGN_VERIFY")
        assert public_key(kms, key) == private.public_key()
    create(kms, IDS[2], "c2hvcnQ=", KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    assert mac(kms, IDS[2]) == hmac.digest(b"short", b"m", "sha256")
    assert create(kms, "mrk-" + "a" * 32, MultiRegion=True) == "mrk-" + "a" * 32


def test_an_rsa_key_in_a_tag(start, server):
    private = rsa.generate_private_key(65537, 2048)
    der = private.private_bytes(forms.Encoding.DER, PKCS8, forms.NoEncryption())
    kind = {"material": base64.b64encode(der).decode(), "KeySpec": "RSA_2048"}
    kms = start().client()
    assert public_key(kms, create(kms, **kind, KeyUsage="SIGN_VERIFY")) == private.public_key()
    with refused_saying("ValidationException", "less than or equal to 256"):
        create(server.client(), **kind, KeyUsage="SIGN_VERIFY")


@pytest.mark.parametrize("layout", ["list", "list with material", "groups"])
def test_ciphertexts_outlive_a_new_backing_key(start, tmp_path, layout):
    def started_with(*backing_keys):
        material = {"BackingKeys": list(backing_keys), "NextKeyRotation": "2030-01-01T00:00:00Z"}
        key = {"Metadata": {"KeyId": IDS[0], "Origin": "AWS_KMS", "Enabled": True}} | material
        keys = {
            "list": [key],
            "list with material": [{"KeyId": IDS[0], "Material": material}],
            "groups": {"Symmetric": {"Aes": [key]}},
        }
        (tmp_path / "seed.yaml").write_text(yaml.dump({"Keys": keys[layout]}))
        return start("--seed", tmp_path / "seed.yaml").client()

    first, second = "ab" * 32, "cd" * 32
    earlier = started_with(first).encrypt(KeyId=IDS[0], Plaintext=b"earlier")["CiphertextBlob"]
    kms = started_with(first, second)
    assert kms.decrypt(CiphertextBlob=earlier)["Plaintext"] == b"earlier"
    later = kms.encrypt(KeyId=IDS[0], Plaintext=b"later")["CiphertextBlob"]
    assert started_with(second).decrypt(CiphertextBlob=later)["Plaintext"] == b"later"


def test_an_external_key_of_local_kms(start, tmp_path):
    keys = [{"Metadata": {"KeyId": key, "Origin": "EXTERNAL"}} for key in IDS[:2]]
    keys[0]["BackingKeys"] = ["ab" * 32]
    (tmp_path / "seed.yaml").write_text(yaml.dump({"Keys": {"Symmetric": {"Aes": keys}}}))
    kms = start("--seed", tmp_path / "seed.yaml").client()
    states = [kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] for key in IDS[:2]]
    assert states == ["Enabled", "PendingImport"]


def test_wrong_tags_create_nothing(start):
    kms = start().client()
    for wrong, words in [
        ({"key": "my-key"}, "must be a UUID"),
        ({"MultiRegion": True}, "must be mrk-"),
        ({"material": "a b"}, "not base64"),
        ({"material": ""}, "no SYMMETRIC_DEFAULT key"),
        ({"Origin": "EXTERNAL"}, "origin EXTERNAL"),
        ({"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}, "no ECC_NIST_P256 key"),
    ]:
        with refused_saying("TagException", words):
            create(kms, **wrong)
    assert kms.list_keys()["Keys"] == []


def test_the_tags_fix_nothing_in_production(server, start):
    key, dev = create(server.client()), start().client()
    assert key != IDS[0]
    create(dev, key)
    blob = server.client().encrypt(KeyId=key, Plaintext=b"real")["CiphertextBlob"]
    with refused("InvalidCiphertextException"):
        dev.decrypt(CiphertextBlob=blob)


def test_both_seed_files_give_the_same_keys_also_after_a_reset(start, tmp_path):
    curve, large = ec.generate_private_key(ec.SECP384R1()), rsa.generate_private_key(65537, 2048)
    own = [
        {"id": IDS[0], "material": base64.b64encode(b"\x11" * 32).decode(), "aliases": ["alias/a"]},
        {"id": IDS[1], "material": pem(curve, PKCS8)},
        {"id": IDS[2], "material": pem(large, PKCS8), "usage": "ENCRYPT_DECRYPT"},
        {"id": IDS[3], "material": SECRET, "spec": "HMAC_256"},
    ]
    tables = ("".join(f"{name} = {json.dumps(key[name])}\n" for name in key) for key in own)
    described = {"KeyId": IDS[2], "KeyUsage": "ENCRYPT_DECRYPT", "Description": "large"}
    # Digits alone look like a number in YAML.
    aes = {"Metadata": {"KeyId": IDS[0]}, "BackingKeys": ["AB" * 32, int("11" * 32)]}
    pairs = {
        "Ecc": [{"Metadata": {"KeyId": IDS[1]}, "PrivateKeyPem": pem(curve, SEC1)}],
        "Rsa": [{"Metadata": described, "PrivateKeyPem": pem(large, PKCS8)}],
    }
    aliases = [{"AliasName": "alias/a", "TargetKeyId": IDS[0]}]
    foreign = {"Keys": {"Symmetric": {"Aes": [aes]}, "Asymmetric": pairs}, "Aliases": aliases}
    files = {"seed.yaml": yaml.dump(foreign), "seed.toml": "[[key]]\n".join(["", *tables])}
    blobs = []
    for name, text in files.items():
        (tmp_path / name).write_text(text, "utf-8-sig", newline="\r\n")
        node = start("--seed", tmp_path / name)
        kms = node.client()
        blobs.append(kms.encrypt(KeyId="alias/a", Plaintext=b"fixture")["CiphertextBlob"])
        kms.disable_key(KeyId=IDS[0])
        urllib3.request("POST", f"{node.endpoint}/_keystead/reset")
        assert kms.decrypt(CiphertextBlob=blobs[0])["Plaintext"] == b"fixture"
        assert public_key(kms, IDS[1]) == curve.public_key()
        assert public_key(kms, IDS[2]) == large.public_key()
        assert kms.get_public_key(KeyId=IDS[2])["KeyUsage"] == "ENCRYPT_DECRYPT"
    assert mac(kms, IDS[3]) == hmac.digest(bytes(range(32)), b"m", "sha256")


@pytest.mark.parametrize(
    ("name", "text", "words"),
    [
        ("s.yml", "Aliases: [{AliasName: alias/a, TargetKeyId: b}]", "alias/a points to the key b"),
        ("s.yml", "Keys: [{Metadata: {KeyId: a, Origin: AWS_CLOUDHSM}}]", "Origin must be"),
        ("s.yml", "Keys: {S: {Aes: [{Metadata: {KeyId: a}}]}}", "key a: it needs either"),
        ("s.toml", 'key = [{id = "a", material = "YQ=="}]', "not 32 bytes"),
        ("s.toml", 'key = [{id = "a", material = "-----BEGIN"}]', "PKCS#8"),
        ("s.toml", f'key = [{{id = "a", material = "{SECRET}", usage = "SIGN_VERIFY"}}]', "usage"),
        ("s.toml", f'key = [{{id = "a", materail = "{SECRET}"}}]', "unknown field `materail`"),
    ],
)
def test_a_wrong_seed_file_is_refused(tmp_path, name, text, words):
    (tmp_path / name).write_text(text)
    command = [binary(), "dev", "--listen", "127.0.0.1:0", "--seed", name]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and words in done.stderr and SECRET not in done.stderr
    assert not (tmp_path / "keystead-data").exists()

"""`keystead encrypt` and `decrypt`, alone and with the AWS Encryption SDK for Python."""

import base64
import os
import pty
import random
import signal
import stat
import subprocess
from concurrent.futures import ThreadPoolExecutor

import aws_encryption_sdk
import botocore.session
import pytest
from aws_cryptographic_material_providers.mpl import AwsCryptographicMaterialProviders, models
from aws_cryptographic_material_providers.mpl.config import MaterialProvidersConfig
from aws_encryption_sdk import Algorithm, CommitmentPolicy
from support.commands import Shell
from support.node import OTHER_REGION, REGION, binary

FRAME = 64 * 1024
SUITES = {
    "unsigned": ([], Algorithm.AES_256_GCM_HKDF_SHA512_COMMIT_KEY),
    "signed": (["--sign"], Algorithm.AES_256_GCM_HKDF_SHA512_COMMIT_KEY_ECDSA_P384),
}


@pytest.fixture
def shell(node, tmp_path):
    (tmp_path / "report").write_bytes(b"secret")
    return Shell(node, tmp_path)


@pytest.fixture
def provider(node, key, monkeypatch):
    for name, value in node.exports.items():
        monkeypatch.setenv(name, value)
    session = botocore.session.Session()
    return aws_encryption_sdk.StrictAwsKmsMasterKeyProvider(
        key_ids=[key["Arn"]], botocore_session=session
    )


@pytest.mark.parametrize("suite", SUITES)
@pytest.mark.parametrize("size", [0, FRAME, FRAME + 1, 20 * FRAME + 7])
def test_both_ways_with_the_sdk(shell, key, provider, size, suite):
    sdk, (options, algorithm) = aws_encryption_sdk.EncryptionSDKClient(), SUITES[suite]
    data, context = random.Random(size).randbytes(size), {"team": "büro", "a": "b=c"}
    pairs = [f"--context={name}={value}" for name, value in context.items()]
    ours = shell.output("encrypt", "--key", key["KeyId"], *options, *pairs, stdin=data)
    plaintext, header = sdk.decrypt(source=ours, key_provider=provider)
    assert plaintext == data and header.algorithm == algorithm
    assert context.items() <= header.encryption_context.items()
    # A frame length of 0 means a message without frames.
    for frame in (4096, FRAME, 0):
        how = {"algorithm": algorithm, "encryption_context": context, "frame_length": frame}
        theirs, _ = sdk.encrypt(source=data, key_provider=provider, **how)
        assert shell.output("decrypt", *pairs, stdin=theirs) == data


def test_a_file_without_key_commitment_is_refused(shell, provider):
    policy = CommitmentPolicy.FORBID_ENCRYPT_ALLOW_DECRYPT
    sdk = aws_encryption_sdk.EncryptionSDKClient(commitment_policy=policy)
    old, _ = sdk.encrypt(source=b"secret", key_provider=provider)
    assert "key commitment" in shell.error("decrypt", "--out", "out", stdin=old)


@pytest.mark.one_node
@pytest.mark.parametrize("suite", SUITES)
def test_every_changed_byte_and_every_cut(shell, key, suite):
    good = shell.output("encrypt", "--key", key["Arn"], *SUITES[suite][0], stdin=b"secret")
    places = range(len(good))
    changed = [good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :] for at in places]

    def error(damaged):
        return shell.error("decrypt", "--out", "out", stdin=damaged)

    with ThreadPoolExecutor(3) as pool:
        assert all("out was not written" in said for said in pool.map(error, changed))
        assert all("cut" in said for said in pool.map(error, [good[:at] for at in places[3:]]))
    assert "bytes follow its end" in error(good + b"\n")
    for foreign in (b"", good[:1], good[:2], b"plain text\n"):
        assert "not a file of `keystead encrypt`" in error(foreign)


def test_names_and_modes(shell, key):
    encrypt, folder = ("encrypt", "--key", key["KeyId"], "report"), shell.folder
    shell.output(*encrypt)
    assert "--force" in shell.error(*encrypt)
    assert "--force" in shell.error("decrypt", "report.encrypted")
    (folder / "report").write_bytes(b"older")
    shell.output("decrypt", "report.encrypted", "--force")
    assert shell.files().keys() == {"report", "report.encrypted"}
    assert shell.files()["report"] == b"secret"
    assert {stat.S_IMODE(file.stat().st_mode) for file in folder.iterdir()} == {0o600}
    assert shell.output("decrypt", "report.encrypted", "--out", "-") == b"secret"
    assert "not written" in shell.error("decrypt", "--force", "--out", "report", stdin=b"damaged")
    assert "absent" in shell.error("encrypt", "--key", key["KeyId"], "absent")


@pytest.mark.dev("one endpoint serves two Regions")
def test_any_of_several_keys_decrypts(shell, kms, key, other_region):
    far = other_region.create_key()["KeyMetadata"]["Arn"]
    file = shell.output("encrypt", "--key", key["KeyId"], "--key", far, stdin=b"secret")
    stranger = kms.create_key()["KeyMetadata"]["KeyId"]
    assert "none of the file's keys" in shell.error("decrypt", "--key", stranger, stdin=file)
    kms.disable_key(KeyId=key["KeyId"])
    assert shell.output("decrypt", stdin=file) == b"secret"
    other_region.disable_key(KeyId=far)
    said = shell.error("decrypt", stdin=file)
    assert said.count("DisabledException") == 2 and REGION in said and OTHER_REGION in said


def test_the_context_must_match(shell, key):
    file = shell.output("encrypt", "--key", key["KeyId"], "--context", "team=a", stdin=b"secret")
    assert shell.output("decrypt", stdin=file) == b"secret"
    assert "team=b" in shell.error("decrypt", "--context", "team=b", stdin=file)
    reserved = "--context", "aws-crypto-public-key=x"
    assert "aws-crypto-" in shell.error("encrypt", "--key", key["KeyId"], *reserved, "report")


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL])
def test_an_interruption_leaves_no_file(shell, key, how):
    file = shell.output("encrypt", "--key", key["KeyId"], stdin=bytes(100 * FRAME))
    command, before = [binary(), "decrypt", "--out", "out"], shell.files()
    where = {"env": shell.node.shell(), "cwd": shell.folder}
    with subprocess.Popen(command, stdin=subprocess.PIPE, **where) as process:
        # This returns when the command has read nearly all of it.
        process.stdin.write(file[:-FRAME])
        process.stdin.flush()
        process.send_signal(how)
        assert process.wait(30) != 0
    assert shell.files() == before


def test_a_signal_ends_the_wait_for_a_reader(shell, key):
    os.mkfifo(shell.folder / "pipe")
    command = ["timeout", "--kill-after", "20", "1", binary(), "encrypt", "--key", key["KeyId"]]
    where = {"env": shell.node.shell(), "cwd": shell.folder}
    # `timeout` has this status only if SIGTERM was enough.
    assert subprocess.call([*command, "report", "--out", "pipe"], **where) == 124


def test_the_output_is_not_appended_to_the_input(shell, key):
    command = [binary(), "encrypt", "--key", key["KeyId"], "report", "--out", "-"]
    where = {"env": shell.node.shell(), "cwd": shell.folder, "stderr": subprocess.PIPE}
    with (shell.folder / "report").open("ab") as report:
        done = subprocess.run(command, stdout=report, check=False, **where)
    assert b"is also the output" in done.stderr and shell.files() == {"report": b"secret"}


def test_usual_mistakes_get_advice(shell, key):
    assert "alias/backups" in shell.error("encrypt", "--key", "backups", "report")
    said = shell.error("encrypt", "--key", key["KeyId"], "report", "--out", "absent/out")
    assert "its folder does not exist" in said
    small = shell.output("key", "encrypt", key["KeyId"], stdin=b"x")
    assert "keystead key decrypt" in shell.error("decrypt", stdin=small)


def test_a_terminal_gets_no_ciphertext(shell, key):
    screen, terminal = pty.openpty()
    command = [binary(), "encrypt", "--key", key["KeyId"]]
    how = {"input": b"x", "stdout": terminal, "stderr": subprocess.PIPE}
    done = subprocess.run(command, env=shell.node.shell(), check=False, **how)
    os.close(terminal)
    os.close(screen)
    assert done.returncode == 1 and b"--out" in done.stderr


def test_a_full_device(shell, key):
    said = shell.error("encrypt", "--key", key["KeyId"], "report", "--out", "/dev/full")
    assert "No space left" in said


def test_key_encrypt_points_here(shell, key):
    assert "keystead encrypt" in shell.error("key", "encrypt", key["KeyId"], stdin=bytes(4097))


@pytest.mark.parametrize(
    "out", ["/dev/stdout >>", "/dev/stdout --force >>", "/dev/fd/1 --force >>"]
)
def test_an_open_descriptor_is_appended_to(shell, node, key, out):
    def decrypt_into(name):
        command = ["sh", "-c", f'"$0" decrypt report.encrypted -o {out}{name}', binary()]
        return subprocess.run(command, cwd=shell.folder, env=node.exports, check=False).returncode

    shell.output("encrypt", "--key", key["KeyId"], "report")
    assert decrypt_into("report") == 0
    before = shell.files()
    assert before["report"] == b"secretsecret"
    assert decrypt_into("report.encrypted") != 0
    assert shell.files() == before


@pytest.fixture
def library():
    return AwsCryptographicMaterialProviders(MaterialProvidersConfig())


@pytest.mark.parametrize("suite", SUITES)
def test_required_pairs_that_are_not_in_the_file(shell, kms, key, library, suite):
    keyring = library.create_aws_kms_keyring(
        models.CreateAwsKmsKeyringInput(kms_key_id=key["Arn"], kms_client=kms)
    )
    default = library.create_default_cryptographic_materials_manager(
        models.CreateDefaultCryptographicMaterialsManagerInput(keyring=keyring)
    )
    manager = library.create_required_encryption_context_cmm(
        models.CreateRequiredEncryptionContextCMMInput(
            required_encryption_context_keys=["tenant", "büro"], underlying_cmm=default
        )
    )
    theirs, _ = aws_encryption_sdk.EncryptionSDKClient().encrypt(
        source=b"secret",
        materials_manager=manager,
        algorithm=SUITES[suite][1],
        encryption_context={"tenant": "a", "büro": "1", "stored": "x"},
    )
    assert b"tenant" not in theirs
    right = ["--context=tenant=a", "--context=büro=1"]
    assert shell.output("decrypt", *right, stdin=theirs) == b"secret"
    assert shell.output("decrypt", *right, "--context=stored=x", stdin=theirs) == b"secret"
    assert "--context" in shell.error("decrypt", stdin=theirs)
    for wrong in right[:1], [right[0], "--context=büro=2"], [*right, "--context=a=1"]:
        assert "does not have" in shell.error("decrypt", *wrong, stdin=theirs)


@pytest.mark.parametrize("suite", SUITES)
def test_a_message_in_base64_is_named(shell, key, suite):
    ours = shell.output("encrypt", "--key", key["Arn"], *SUITES[suite][0], stdin=b"secret")
    assert "base64 --decode" in shell.error("decrypt", stdin=base64.b64encode(ours))


def test_the_rsa_keyring_is_named(shell, kms, library):
    arn = kms.create_key(KeySpec="RSA_2048", KeyUsage="ENCRYPT_DECRYPT")["KeyMetadata"]["Arn"]
    keyring = library.create_aws_kms_rsa_keyring(
        models.CreateAwsKmsRsaKeyringInput(
            kms_key_id=arn,
            public_key=shell.output("key", "public-key", arn),
            encryption_algorithm="RSAES_OAEP_SHA_256",
            kms_client=kms,
        )
    )
    sdk = aws_encryption_sdk.EncryptionSDKClient()
    theirs, _ = sdk.encrypt(source=b"secret", keyring=keyring, algorithm=SUITES["unsigned"][1])
    assert "KMS RSA keyring" in shell.error("decrypt", stdin=theirs)


def test_key_decrypt_takes_raw_bytes(shell, kms, key):
    blob = kms.encrypt(KeyId=key["Arn"], Plaintext=b"secret")["CiphertextBlob"]
    assert shell.output("key", "decrypt", stdin=blob) == b"secret"


def test_pairs_in_the_form_of_the_aws_command_get_a_warning(shell, kms, key):
    done = shell.run("key", "encrypt", key["Arn"], "--context=a=1,b=2", stdin=b"secret")
    assert done.stderr.count(b"repeat --context") == 1
    blob = base64.b64decode(done.stdout)
    opened = kms.decrypt(CiphertextBlob=blob, EncryptionContext={"a": "1,b=2"})
    assert opened["Plaintext"] == b"secret"


def test_the_programs_own_descriptors_are_no_output(shell, key):
    shell.output("encrypt", "--key", key["KeyId"], "report")
    before = shell.files()
    for number in range(3, 16):
        shell.run("decrypt", "report.encrypted", "--force", "--out", f"/dev/fd/{number}")
        assert shell.files() == before

"""What released versions left on disk, and in backups, opens for ever."""

import datetime
import json
import pathlib
import shutil
import tarfile

import pytest
from support.expect import refused
from upgrades.frozen import ARCHIVES, Found, outlives_a_restore

pytestmark = [
    pytest.mark.core,
    pytest.mark.parametrize("path", ARCHIVES, ids=lambda path: path.name),
]


@pytest.fixture
def today(path, tmp_path):
    """An archive that is opened as late as this."""
    found = Found(path, tmp_path)
    yield found
    found.end()


@pytest.fixture
def then(path, tmp_path, clock):
    """An archive at the time at which it was written: by now sessions have expired, and keys are
    deleted."""
    found = Found(path, tmp_path, {"KEYSTEAD_TEST_CLOCK_OFFSET": str(clock.file)})
    clock.set(found.ago)
    yield found
    found.end()


def test_everything_is_as_it_was(then, clock):
    then.start()
    then.check()
    # For all that it knows, the folder is an old copy, and somebody else is the primary.
    kms, shared = then.client(), then.expected["shared"]
    with refused("KMSInternalException", status=500):
        kms.rotate_key_on_demand(KeyId=shared["primary"])
    awaited = then.expected["import"]
    kms.import_key_material(**awaited)
    assert kms.describe_key(KeyId=awaited["KeyId"])["KeyMetadata"]["KeyState"] == "Enabled"
    clock.set(then.ago + datetime.timedelta(hours=3))
    with refused("ExpiredTokenException"):
        then.client("role session").list_keys()
    assert then.client("user session", "sts").get_caller_identity()
    then.stop()


def test_it_goes_on_from_there(today):
    today.start()
    keys, kms = today.expected["keys"], today.client()
    new = kms.create_key()["KeyMetadata"]["KeyId"]
    used = [new, keys["enabled"], keys["rotated"]]
    blobs = []
    for key in used:
        blobs.append(kms.encrypt(KeyId=key, Plaintext=b"before")["CiphertextBlob"])
        kms.rotate_key_on_demand(KeyId=key)
        blobs.append(kms.encrypt(KeyId=key, Plaintext=b"before")["CiphertextBlob"])
    services = json.loads(today.server.run("service", "list", "--output", "json").stdout)
    assert [one["Service"] for one in services["Services"]] == ["s3.amazonaws.com"]
    today.stop()
    today.start()
    for blob in blobs:
        assert today.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"before"
    today.stop()


def test_a_backup_is_restored(then):
    server, backup = then.server, then.folder / "backup.keystead"
    shutil.rmtree(then.folder / "data")
    # Whoever has shares needs no seal file.
    seal = then.folder / "seal.key"
    away = seal.rename(then.folder / "away")
    secrets = []
    for number, share in enumerate(then.expected["shares"]):
        file = then.folder / f"share-{number}"
        file.write_text(share)
        secrets += ["--secret-file", file]
    verified = server.run("backup", "verify", backup, *secrets)
    assert verified.returncode == 0, verified.stderr
    away.rename(seal)
    checked = server.run("backup", "check-policies", backup, "--output", "json")
    assert json.loads(checked.stdout) == {"CorrectedStatements": []}
    restored = server.run("backup", "restore", backup, "--yes")
    assert restored.returncode == 0, restored.stderr
    then.start()
    then.check(outlives_a_restore)
    with refused("UnrecognizedClientException"):
        then.client("role session").list_keys()
    then.stop()


def test_the_archives_tell_nothing_of_a_machine(path):
    with tarfile.open(path) as archive:
        for member in archive.getmembers():
            assert pathlib.Path(member.name).name != "LOG"
            assert not member.uname

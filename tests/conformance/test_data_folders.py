"""What released versions left on disk, and in backups, opens for ever."""

import datetime
import json
import os
import pathlib
import shutil
import tarfile
import time

import answers
import backends
import pytest
from archives import unpack
from expect import refused
from node import ROOT, Server

ARCHIVES = sorted((ROOT / "tests" / "data").glob("*.tar.gz"))
assert ARCHIVES, "the archives are missing"
# Of what nobody answers once the cluster went on from a backup: sessions have ended, and uses that
# nobody had told yet are not in it.
ENDED, UNTOLD = "session", "get_key_last_usage"
# How many wrong answers a failure shows.
SHOWN = 3

pytestmark = pytest.mark.parametrize("path", ARCHIVES, ids=lambda path: path.name)


class Found:
    """An archive that is unpacked, and a node on it that is not yet started."""

    def __init__(self, path, folder, environment=None):
        unpack(path, folder)
        (folder / "seal.key").chmod(0o400)
        self.folder = folder
        self.expected = answers.read((folder / "expected.json").read_text())
        settings = {"": {"region": self.expected["region"]}}
        environment, self.backends = environment or {}, None
        if "proxy_keys" in self.expected:
            if not os.path.exists(backends.MODULE):
                pytest.skip("SoftHSM is not installed")
            region, keys = self.expected["region"], self.expected["proxy_keys"]
            self.backends = backends.Backends(folder, region, keys)
            settings |= self.backends.settings
            environment |= self.backends.environment
        self.server = Server(folder, settings, environment).configure()
        self.server.process = None
        self.clients = {}

    @property
    def ago(self):
        """How long it is that it was written."""
        return datetime.timedelta(seconds=self.expected["written"] - time.time())

    def client(self, caller="root", service="kms"):
        if (caller, service) not in self.clients:
            access_key, region = self.expected["callers"][caller], self.expected["region"]
            made = answers.client(service, self.server.endpoint, region, access_key)
            self.clients[caller, service] = made
        return self.clients[caller, service]

    def start(self):
        self.clients.clear()
        self.server.start()

    def stop(self):
        assert self.server.stop() == 0, self.server.output()

    def end(self):
        """Ends what a test that failed left running."""
        process = self.server.process
        if process is not None and process.poll() is None:
            process.kill()
            process.wait()
        if self.backends:
            self.backends.close()

    def check(self, concerns=lambda question: True):
        """Everybody is answered what the program that wrote it answered."""
        wrong = []
        for question in filter(concerns, self.expected["answers"]):
            asked = self.client(question["caller"], question["service"])
            found = without_aws(answers.ask(asked, question["operation"], question["members"]))
            if not has(found, without_aws(question["answer"])):
                wrong.append(f"{question}, and now {found}")
        assert not wrong, "\n\n".join([f"{len(wrong)} answers differ", *wrong[:SHOWN]])
        if published := self.expected.get("published"):
            assert has(answers.published(self.server.endpoint, self.expected["account"]), published)
        if role := self.expected.get("used_role"):
            assert has(self.client(service="iam").get_role(RoleName=role["RoleName"])["Role"], role)


def without_aws(answer):
    """An answer without what every account has of AWS: aliases without a key, managed policies."""
    mine = {
        "Aliases": lambda alias: "TargetKeyId" in alias,
        "Policies": lambda entry: not entry["Arn"].startswith("arn:aws:iam::aws:"),
    }
    lists = {name: answer[name] for name in mine if isinstance(answer.get(name), list)}
    return answer | {name: list(filter(mine[name], found)) for name, found in lists.items()}


def has(found, written):
    """Whether an answer has all that another one had; later versions may tell more."""
    if isinstance(written, dict):
        return all(name in found and has(found[name], value) for name, value in written.items())
    if isinstance(written, list):
        return len(found) == len(written) and all(map(has, found, written))
    return found == written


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
    then.check(lambda asked: ENDED not in asked["caller"] and asked["operation"] != UNTOLD)
    with refused("UnrecognizedClientException"):
        then.client("role session").list_keys()
    then.stop()


def test_the_archives_tell_nothing_of_a_machine(path):
    with tarfile.open(path) as archive:
        for member in archive.getmembers():
            assert pathlib.Path(member.name).name != "LOG"
            assert not member.uname

"""A node on an archive of tests/data, and the check that it answers as the release did."""

import datetime
import os
import shutil
import time

import pytest
from data import answers, backends
from support.archives import unpack
from support.audit_trail import output
from support.node import ROOT, Server

ARCHIVES = sorted((ROOT / "tests" / "data").glob("*.tar.gz"))
assert ARCHIVES, "the archives are missing"
# How many wrong answers a failure shows.
SHOWN = 3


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

    def restore(self, source, *options):
        """Loses the data directory and the audit trail, and starts the node from `source`."""
        for directory in "data", "audit.json.d":
            shutil.rmtree(self.folder / directory)
        (self.folder / "audit.json").unlink()
        output(self.server.run("backup", "restore", self.folder / source, "--yes", *options))
        self.start()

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
            if not has(found, without_aws(corrected(question))):
                wrong.append(f"{question}, and now {found}")
        assert not wrong, "\n\n".join([f"{len(wrong)} answers differ", *wrong[:SHOWN]])
        if published := self.expected.get("published"):
            assert has(answers.published(self.server.endpoint, self.expected["account"]), published)
        if role := self.expected.get("used_role"):
            assert has(self.client(service="iam").get_role(RoleName=role["RoleName"])["Role"], role)


def outlives_a_restore(question):
    """A restore ends all sessions, and loses the last uses that no node had reported yet."""
    return "session" not in question["caller"] and question["operation"] != "get_key_last_usage"


def corrected(question):
    """The release's answer. Up to 0.3.0, GetKeyLastUsage had the ARN where AWS has the key id."""
    answer = question["answer"]
    if question["operation"] == "get_key_last_usage" and "KeyId" in answer:
        return answer | {"KeyId": answer["KeyId"].rpartition("/")[2]}
    return answer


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
        return len(found) == len(written) and all(map(has, found, written, strict=True))
    return found == written

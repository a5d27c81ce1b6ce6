"""A node with all listeners on the data of a release since 0.5.0, and commands that call it."""

import contextlib
import json
import subprocess

import pytest
from protocols.kmip import ttlv
from protocols.kmip.kmip_site import Client
from support import ports
from support.audit_answers import FAKETIME, shifted
from support.audit_trail import output
from support.certificates import DAY, Authority
from support.node import ROOT, binary, clean_environment
from support.vault_api import Vault
from upgrades.frozen import Found, has

SOURCES = "data", "backup.keystead", "archive"
needs_faketime = pytest.mark.skipif(FAKETIME is None, reason="libfaketime is not installed")


def cases(releases):
    """Returns each archive of these releases with each source from which a node can start."""
    paths = [ROOT / f"tests/data/{release.commit}.tar.gz" for release in releases]
    return [
        pytest.param((path, source), id=f"{path.name}-{source}")
        for path in paths
        for source in SOURCES
    ]


class Site(Found):
    """Its node and commands run at the time when the data was written, as certificates expire."""

    def __init__(self, path, folder, source):
        super().__init__(path, folder)
        self.source = source
        self.is_restored = source != "data"
        self.prepared = folder / "prepared"
        self.admin_port, self.kmip_port = ports.take(2)
        self.clock = shifted(int(self.ago.total_seconds()))
        self.server.environment |= self.clock
        self.server.settings |= self.listeners()
        self.server.configure()
        self.root = self.expected["callers"]["root"] | {"AWS_REGION": self.expected["region"]}

    @contextlib.contextmanager
    def running(self):
        try:
            if self.is_restored:
                self.restore(self.source)
            else:
                self.start()
            yield self
            self.stop()
        finally:
            self.end()

    def listeners(self):
        # The KMIP client of the tests has today's clock, so it needs a certificate of today.
        authority = Authority("KMIP")
        (self.folder / "kmip-ca.pem").write_bytes(authority.pem)
        issued = authority.issue(dns=["localhost"], begins=-abs(self.ago) - DAY)
        certificate, key = issued.write(self.folder / "kmip.crt", self.folder / "kmip.key")
        kmip = {"listen": f"127.0.0.1:{self.kmip_port}", "certificate": certificate, "key": key}
        files = {"certificate": "tls.crt", "key": "tls.key", "client_ca": "operators.pem"}
        admin = {setting: str(self.prepared / file) for setting, file in files.items()}
        admin["listen"] = f"127.0.0.1:{self.admin_port}"
        account = {"account": self.expected["account"]}
        return {"transit": account, "kmip": kmip | account, "admin": admin}

    def run(self, *arguments, typed="", **variables):
        how = {"input": typed, "capture_output": True, "text": True, "timeout": 120}
        environment = clean_environment(**self.clock, **variables)
        return subprocess.run([binary(), *arguments], cwd=self.prepared, env=environment, **how)

    def as_root(self, *arguments):
        return output(self.run(*arguments, "--endpoint-url", self.server.endpoint, **self.root))

    def as_operator(self, name, *arguments, **how):
        address = f"--address=localhost:{self.admin_port}"
        return self.run(*arguments, f"--profile=./{name}", address, **how)

    def kmip(self, name):
        certificate, key, _ = Client(name, self.folder / "kmip" / name).files
        return ttlv.Connection(self.kmip_port, certificate, key, self.folder / "kmip-ca.pem")

    def vault(self, token=None):
        return Vault(self.server.endpoint, token or self.expected["transit"]["token"])

    def check_listings(self, subject):
        listings = {line: one for line, one in self.expected["listings"].items() if subject in line}
        assert listings
        for line, listed in listings.items():
            found = json.loads(self.as_root(*line.split(), "--output=json"))
            assert has(found, listed), (line, found, listed)

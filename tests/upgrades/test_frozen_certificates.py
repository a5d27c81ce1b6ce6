"""The releases' issuers still renew, and their renewed and revoked certificates keep their rights.

The tests of one source share a node, so each changes only what no other one reads.
"""

import ssl
import subprocess

import pytest
from cryptography import x509
from data.additions_0_6_certificates import HOLDERS, files_of, tls_settings
from support.audit_answers import shifted
from support.audit_trail import output
from support.certificates import DAY
from support.node import eventually
from support.releases import WITH_REVOCATIONS
from support.remote_operators import REQUEST_ID
from support.vault_api import Vault
from upgrades.frozen_site import Site, cases, needs_faketime

pytestmark = [pytest.mark.core, needs_faketime]

PATIENCE_SECONDS = 60


class RenewingSite(Site):
    """Its node presents the kit's certificate to clients too, and renews it."""

    def listeners(self):
        return super().listeners() | tls_settings(self.folder, self.expected["account"])

    def served_certificate(self):
        text = ssl.get_server_certificate(("127.0.0.1", self.server.port))
        return x509.load_pem_x509_certificate(text.encode())

    def is_trusted(self, days_later):
        """Whether OpenSSL accepts the node's chain, so long after the data was written."""
        when = self.expected["written"] + (days_later * DAY).total_seconds()
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{self.server.port}"]
        command += ["-CAfile", self.prepared / "prod/admin/ca.pem", "-attime", str(int(when))]
        command += ["-verify_hostname", "localhost", "-verify_return_error"]
        return subprocess.run(command, input=b"", capture_output=True, timeout=60).returncode == 0

    def status_of_login(self, name):
        certificate, key = files_of(self.folder, name)
        # This client has today's clock, by which the node's certificate may have expired.
        tls = {"cert_file": certificate, "key_file": key, "cert_reqs": ssl.CERT_NONE}
        return Vault(self.server.endpoint, "", **tls).status("/auth/cert/login")

    def certificate_of(self, profile):
        return (self.prepared / profile / "operator.crt").read_text()

    def run_approved(self, *command):
        """Dual control is on."""
        request = REQUEST_ID.search(self.as_operator("alice", *command).stderr)[1]
        for holder, share in zip(["bob", "alice"], self.expected["shares"], strict=True):
            output(self.as_operator(holder, "dual-control", "approve", request, typed=share))
        output(self.as_operator("alice", *command))


@pytest.fixture(scope="module", params=cases(WITH_REVOCATIONS))
def site(request, tmp_path_factory):
    path, source = request.param
    with RenewingSite(path, tmp_path_factory.mktemp("frozen"), source).running() as site:
        yield site


@pytest.mark.filterwarnings("ignore::urllib3.exceptions.InsecureRequestWarning")
def test_only_the_revoked_certificates_of_users_are_refused(site):
    statuses = {name: site.status_of_login(name) for name in HOLDERS}
    assert statuses == {"kept": 200, "stolen": 400, "of-leaver": 400}


def test_a_renewed_profile_is_admitted_unless_its_first_certificate_was_revoked(site):
    # Without its first certificate, a profile has nothing to fall back on.
    for profile in "erin", "grace":
        (site.prepared / profile / "operator-first.crt").unlink()
    output(site.as_operator("erin", "status"))
    refusal = site.as_operator("grace", "status")
    assert refusal.returncode == 1 and "is revoked" in refusal.stderr


def test_a_profile_that_is_due_is_renewed_but_a_restore_pauses_that(site):
    first = site.certificate_of("frank")

    def is_renewed():
        output(site.as_operator("frank", "status"))
        return site.certificate_of("frank") != first

    if site.is_restored:
        assert not is_renewed()
        site.run_approved("operator", "renewal", "on")
    eventually(is_renewed, PATIENCE_SECONDS, site.server.output)
    (site.prepared / "frank/operator-first.crt").unlink()
    output(site.as_operator("frank", "status"))


def test_the_node_presents_its_renewed_certificate_and_the_issuer_signs_the_next(site):
    """The installed certificate ends 325 days after the data was written, and its renewal after
    365. This test comes last, because it moves the node's clock."""
    renewed, issuer = x509.load_pem_x509_certificates(site.expected["renewed_chain"].encode())
    if not site.is_restored:
        assert site.served_certificate() == renewed
    eventually(lambda: site.is_trusted(days_later=350), PATIENCE_SECONDS, site.server.output)
    assert not site.is_trusted(days_later=400)

    site.stop()
    site.server.environment |= shifted(int((site.ago + 60 * DAY).total_seconds()))
    site.start()
    eventually(lambda: site.is_trusted(days_later=400), PATIENCE_SECONDS, site.server.output)
    site.served_certificate().verify_directly_issued_by(issuer)

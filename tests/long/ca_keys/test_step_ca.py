"""step-ca issues certificates for X.509 and SSH with keys in a cluster."""

import pytest
from support.vault_api import free_port, serving

OPTIONS = "--force --provisioner admin --provisioner-password-file password.txt"
REQUESTS = {
    "intermediate": f"step ca certificate www.example.com leaf.crt leaf.key {OPTIONS}",
    "ssh_user": f"step ssh certificate ada subject.pub --sign --no-agent {OPTIONS}",
    "ssh_host": f"step ssh certificate web subject.pub --sign --no-agent --host {OPTIONS}",
}


@pytest.fixture
def step_ca(site):
    """Starts a CA whose keys have moved, and whose files of those keys are gone."""
    port = free_port()
    site.run(f"""
        echo 'an unusual horse' >password.txt
        ssh-keygen -q -t ed25519 -N '' -f subject
        step ca init --ssh --deployment-type standalone --name Example --provisioner admin \
            --dns 127.0.0.1 --address 127.0.0.1:{port} --password-file password.txt""")
    site.follow("Import the keys of step-ca")
    site.run("rm secrets/{intermediate,ssh_host,ssh_user}_ca_key")
    script = f"export STEPPATH=$PWD; {site.block('Start step-ca')}"
    return lambda: serving(["sh", "-c", script], port, site.folder)


def issue_x509(site, issuer):
    site.run(REQUESTS["intermediate"])
    site.run(f"openssl verify -CAfile certs/root_ca.crt -untrusted certs/{issuer}.crt leaf.crt")


def issue_ssh(site, kind, public_key):
    site.run(REQUESTS[kind])
    fingerprint = site.run(f"ssh-keygen -l -f {public_key}").split()[1]
    # ssh-keygen reads a certificate only if its signature is valid.
    assert fingerprint in site.run("ssh-keygen -L -f subject-cert.pub | grep 'Signing CA'")


def issue_all(site):
    issue_x509(site, "intermediate_ca")
    for kind in "ssh_user", "ssh_host":
        issue_ssh(site, kind, f"certs/{kind}_ca_key.pub")


def test_a_moved_ca_survives_each_node_and_stops_with_its_keys(site, step_ca):
    log = site.folder / "sh.log"
    with step_ca():
        issue_all(site)
        for _ in site.outages():
            issue_all(site)
        for name, request in REQUESTS.items():
            site.run(f"keystead key disable alias/step-ca/{name}")
            earlier = len(log.read_text())
            site.refusal(request)
            assert "DisabledException" in log.read_text()[earlier:]
            site.run(f"keystead key enable alias/step-ca/{name}")
        issue_all(site)


def test_a_generated_key_and_a_key_of_openssh(site, step_ca):
    site.run("ssh-keygen -q -t ed25519 -N '' -f user_ca")
    site.follow("Change to a key that never was a file")
    site.follow("Take over from ssh-keygen")
    with step_ca():
        issue_x509(site, "second")
        issue_ssh(site, "ssh_user", "user_ca.pub")

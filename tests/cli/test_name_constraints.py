"""Whoever has a machine's issuer can vouch only for that machine, by the judgement of clients."""

import pathlib
import shutil
import subprocess

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from data import machine_secrets
from support.certificates import Authority
from support.node import binary, clean_environment

PASSPHRASE = "open sesame, please"
MACHINES = "a.example", "10.0.0.3"
NAMES = {
    "dns": ["a.example", "aa.example", "example"],
    "addresses": ["10.0.0.3", "10.0.0.4", "::1"],
}
JUDGES = pathlib.Path(__file__).with_name("chain_judges")
CA = "prod/admin/ca.pem"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Has the chain `MACHINE-for-NAME` for each machine and each name."""
    folder = tmp_path_factory.mktemp("constraints")
    command = [binary(), "cluster", "prepare", "prod", "--region=eu-central-1"]
    how = {"cwd": folder, "env": clean_environment(), "text": True, "check": True}
    subprocess.run([*command, "--machines", ",".join(MACHINES)], input=f"{PASSPHRASE}\n", **how)
    for machine in MACHINES:
        file = folder / "prod/machines" / machine / "secrets.enc"
        text = machine_secrets.read(file, PASSPHRASE)["issuer"].encode()
        issuer = Authority("replaced below")
        issuer.certificate = x509.load_pem_x509_certificate(text)
        issuer.name, issuer.key = issuer.certificate.subject, load_pem_private_key(text, None)
        for kind, names in NAMES.items():
            for name in names:
                chain = issuer.issue(**{kind: [name]}).certificate + issuer.pem
                (folder / f"{machine}-for-{name}").write_bytes(chain)
    return folder


@pytest.mark.parametrize(
    "judge",
    [
        ["sh", "-c", 'for f; do openssl verify -CAfile "$0" -untrusted $f $f >&2 && echo $f; done'],
        pytest.param(["go", "run", JUDGES / "judge.go"], marks=pytest.mark.sdk),
        pytest.param(["java", JUDGES / "Judge.java"], marks=pytest.mark.sdk),
    ],
    ids=["OpenSSL", "Go", "Java"],
)
def test_clients_accept_only_the_machines_own_name(folder, judge):
    if not shutil.which(judge[0]):
        pytest.skip(f"{judge[0]} is not installed")
    chains = [file.name for file in folder.glob("*-for-*")]
    done = subprocess.run([*judge, CA, *chains], cwd=folder, capture_output=True, text=True)
    assert set(done.stdout.split()) == {f"{one}-for-{one}" for one in MACHINES}, done.stderr

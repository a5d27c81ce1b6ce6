"""OpenBao's PKI issues and revokes certificates with a key in a cluster."""

import pytest
from support.vault_api import Vault, b64, openbao

KEY_TYPES = {"ECC_NIST_P384": "ec", "ECC_NIST_EDWARDS25519": "ed25519", "RSA_2048": "rsa"}
VERIFY = "openssl verify -check_ss_sig -CAfile issuer.crt"


@pytest.fixture(autouse=True)
def bao(site):
    with openbao(site.folder) as server:
        site.variables |= {"BAO_ADDR": server.address, "BAO_TOKEN": server.token}
        yield server


@pytest.fixture
def transit(site):
    token = site.run("keystead credentials token --lasting").strip()
    return Vault(site.endpoint, token, site.cluster.bundle)


def issue(site):
    site.follow("Issue a certificate")
    site.run(f"{VERIFY} leaf.crt")


def test_a_new_ca_survives_a_rotation_and_each_node_and_stops_with_its_key(site, bao, transit):
    for heading in (
        "Create the key of a new CA",
        "Connect a new mount",
        "Create the certificate of a new CA",
    ):
        site.follow(heading)
    issue(site)
    transit.write("keys/issuer/rotate")
    for _ in site.outages():
        issue(site)
    site.run("keystead key disable alias/transit/issuer")
    for command in "write pki/issue/web common_name=a.example.com ttl=1h", "read pki/crl/rotate":
        assert "is disabled" in site.refusal(f"bao {command}")
    site.run("keystead key enable alias/transit/issuer")
    issue(site)


@pytest.mark.parametrize("spec", KEY_TYPES)
def test_a_moved_ca_issues_and_revokes(site, bao, spec):
    bao.write("/sys/mounts/old", type="pki")
    kind = {"key_type": KEY_TYPES[spec], "key_bits": 384 if spec == "ECC_NIST_P384" else 0}
    old = bao.write("/old/root/generate/exported", common_name="Old", ttl="100h", **kind)
    (site.folder / "issuer.key").write_text(old["private_key"])
    (site.folder / "issuer.crt").write_text(old["certificate"])
    for heading in (
        "Or import the key of an existing CA",
        "Connect a new mount",
        "Or import the certificate of an existing CA",
    ):
        site.follow(heading, spec)
    issue(site)
    site.run("bao write pki/revoke certificate=@leaf.crt")
    site.run("bao read -field=certificate pki/cert/crl >crl.pem")
    assert "certificate revoked" in site.refusal(f"{VERIFY} -crl_check -CRLfile crl.pem leaf.crt")


def test_an_external_key_encrypts_after_its_rotation(site, bao, transit):
    transit.write("keys/data")
    config, authority = "/sys/external-keys/configs/keystead", site.cluster.bundle.read_text()
    server = {"address": transit.address, "token": transit.token, "tls_ca_cert_bytes": authority}
    bao.write(config, plugin="transit", **server)
    bao.write(f"{config}/keys/data", name="data", version=1)
    bao.write(f"{config}/keys/data/grants/transit")
    bao.write("keys/outer", type="external-key", external_key_ref="keystead:data")
    transit.write("keys/data/rotate")
    ciphertext = bao.write("encrypt/outer", plaintext=b64(b"data"))["ciphertext"]
    assert bao.write("decrypt/outer", ciphertext=ciphertext)["plaintext"] == b64(b"data")

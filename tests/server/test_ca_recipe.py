"""The manual's recipe for a CA gives certificates that a strict client accepts."""

import contextlib
import ssl
import subprocess

import pytest
from support.pages import blocks

[RECIPE] = blocks("docs/operate/certificates.md")["Create a CA"]


def shake_hands(folder, recipe, name):
    """Runs the recipe, and lets Python's default client verify a server that has its files."""
    subprocess.run(["bash", "-euc", recipe], cwd=folder, check=True, capture_output=True)
    trusting = ssl.create_default_context(cafile=folder / "ca.pem")
    assert trusting.verify_flags & ssl.VERIFY_X509_STRICT
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = trusting.wrap_bio(to_client, to_server, server_hostname=name)
    server = serving.wrap_bio(to_server, to_client, server_side=True)
    for side in (client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()
    server.do_handshake()


@pytest.mark.parametrize("name", ["kms-0.example", "kms.example"])
def test_a_strict_client_accepts_the_certificate(tmp_path, name):
    shake_hands(tmp_path, RECIPE, name)


def test_that_client_refuses_a_ca_without_key_usage(tmp_path):
    careless = RECIPE.replace("-addext keyUsage=critical,keyCertSign,cRLSign", "")
    with pytest.raises(ssl.SSLCertVerificationError, match="key usage"):
        shake_hands(tmp_path, careless, "kms-0.example")

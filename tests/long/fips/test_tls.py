"""OpenSSL as a client that offers one cipher or one group."""

import subprocess

import pytest
from long.fips.builds import FIPS, ORDINARY
from support.sealing import unformed

APPROVED = [
    "-tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384 -groups P-256",
    "-tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256 -groups X25519:P-256",
    "-tls1_2 -cipher ECDHE+AESGCM",
]
OTHERS = [
    "-tls1_3 -ciphersuites TLS_CHACHA20_POLY1305_SHA256",
    "-tls1_2 -cipher ECDHE+CHACHA20",
    "-tls1_3 -groups X25519",
]


def agrees(node, listener, options):
    """Whether the node chooses a cipher. Members and operators need a certificate only later."""
    command = ["openssl", "s_client", "-connect", f"127.0.0.1:{node.ports[listener]}", "-msg"]
    how = {"input": "", "capture_output": True, "text": True, "timeout": 30}
    said = subprocess.run([*command, *options.split()], check=False, **how).stdout
    assert "ClientHello" in said
    return "ServerHello" in said


@pytest.mark.parametrize("listener", ["clients", "operators", "peers"])
def test_the_fips_build_refuses_what_the_ordinary_one_takes(listener):
    offers = [one for one in APPROVED + OTHERS if listener == "clients" or "-tls1_3" in one]
    with unformed(size=2) as cluster:
        fips, ordinary = cluster.nodes
        fips.program, ordinary.program = FIPS, ORDINARY
        cluster.form()
        assert [one for one in offers if not agrees(ordinary, listener, one)] == []
        taken = [one for one in offers if agrees(fips, listener, one)]
        assert taken == [one for one in offers if one in APPROVED]

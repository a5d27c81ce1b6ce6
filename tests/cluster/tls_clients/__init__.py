"""Real TLS clients try a node on each kind of day, and `prepare` must foretell the result."""

import json
import pathlib
import subprocess
import sys

from cluster.renewing_site import prepared
from support.certificates import DAY

SOURCES = pathlib.Path(__file__).parent
ADDRESS = "127.0.0.1"
# The name of the machine, and then that of the load balancer.
LAYOUTS = {
    "names": ["node-1.example", "localhost"],
    "address": [ADDRESS],
    "both": ["node-1.example", ADDRESS],
}
# Each command takes the CA's file, the name to verify, and the port.
OPENSSL = """case $1 in 127.*) kind=ip ;; *) kind=hostname ;; esac
openssl s_client -connect 127.0.0.1:$2 -CAfile "$0" -verify_return_error -verify_$kind $1"""
GNUTLS = 'gnutls-cli --x509cafile "$0" --verify-hostname $1 --port $2 127.0.0.1'
WITHOUT_COMPILER = {
    "OpenSSL": ["sh", "-c", OPENSSL],
    "GnuTLS": ["sh", "-c", GNUTLS],
    "gRPC's C core": [sys.executable, SOURCES / "grpc_client.py"],
    "Python": [sys.executable, SOURCES / "python_client.py"],
}


def compile_clients(folder):
    for command in (
        ["gcc", SOURCES / "mbedtls.c", "-o", "mbedtls", "-lmbedtls", "-lmbedx509", "-lmbedcrypto"],
        ["gcc", SOURCES / "wolfssl.c", "-o", "wolfssl", "-lwolfssl"],
        ["go", "build", "-o", "go", SOURCES / "client.go"],
        ["javac", "-d", ".", SOURCES / "Client.java"],
    ):
        subprocess.run(command, cwd=folder, check=True)
    return {
        "mbedTLS": [folder / "mbedtls"],
        "wolfSSL": [folder / "wolfssl"],
        "Go": [folder / "go"],
        "Java": ["java", "-cp", folder, "Client"],
    }


def days(site):
    """Moves the node through its life. The clients keep the real clock."""
    [node] = site.nodes
    renewed = node.data / "tls-renewed.crt"

    def renew():
        before = renewed.exists() and renewed.read_text()
        site.clock.advance(40 * DAY)
        site.wait(lambda: renewed.exists() and renewed.read_text() != before)

    yield "day 1"
    renew()
    yield "renewed"
    site.stop()
    site.clock.advance(-40 * DAY)
    site.from_kit("add", "--successor=add")
    site.bundle.write_bytes((site.newest / "admin/ca.pem").read_bytes())
    site.from_kit("use", "--successor=use")
    site.install(node)
    site.start().await_issuers()
    yield "successor"
    renew()
    yield "successor, renewed"


def connects(command, site, name):
    arguments = site.bundle, name, str(site.nodes[0].ports["clients"])
    done = subprocess.run([*command, *arguments], input=b"", capture_output=True, timeout=120)
    return done.returncode == 0


def is_named(refusals, library, name):
    return any(
        refusal["Library"].startswith(library) and (name == ADDRESS or not refusal["OnlyByAddress"])
        for refusal in refusals
    )


def check(clients, layout, options):
    """Prints a row for each name. Each client must do on all days what was foretold."""
    names = LAYOUTS[layout]
    outcomes = {(name, library): set() for name in names for library in clients}
    with prepared(names=names, options=[*options, "--json"]) as site:
        refusals = json.loads(site.first_summary)["RefusingClients"]
        for _ in days(site):
            for name, library in outcomes:
                outcomes[name, library].add(connects(clients[library], site, name))
    words = {(True,): "all days", (False,): "never", (False, True): "SOME DAYS"}
    for name in names:
        row = [f"{client}: {words[tuple(sorted(outcomes[name, client]))]}" for client in clients]
        print(f"\n{layout} {' '.join(options)} | by {name} | {' | '.join(row)}", end="")
    foretold = {(name, it): {not is_named(refusals, it, name)} for name, it in outcomes}
    assert outcomes == foretold

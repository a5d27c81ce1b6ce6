"""The console of a team under its systemd unit."""

import pytest
import trustme
from support.containers import Machine

UNIT, FOLDER = "keystead-console", "/etc/keystead-console"
OPTIONS = (
    "--url https://localhost --issuer https://localhost:8443 --client-id keystead "
    "--account 111122223333 --endpoint-url https://localhost:9470"
)
FURTHER_OPTIONS = (
    "--listen :8000 --ca ca.pem --issuer-ca issuer-ca.pem --client-secret-file client-secret"
)
# The start fails if the unit can read a node's file that other users can.
TRIAL = "[Service]\nExecStartPost=test ! -r /etc/keystead/note\n"
FETCH = """import ssl, sys, urllib.request
trust = ssl.create_default_context(cafile="/root/ca.pem")
print(urllib.request.urlopen(sys.argv[1], context=trust).read().decode())
"""


def issue_certificate(machine):
    """Returns the new CA, which is the only one that `shows_first_page` then trusts."""
    authority = trustme.CA()
    issued, ca = authority.issue_cert("localhost"), authority.cert_pem.bytes().decode()
    machine.write(f"{FOLDER}/tls.crt", issued.cert_chain_pems[0].bytes().decode())
    machine.write(f"{FOLDER}/tls.key", issued.private_key_pem.bytes().decode())
    machine.write("/root/ca.pem", ca)
    return ca


def shows_first_page(url):
    return f"python3 /root/fetch.py {url} | grep 'Sign in to Keystead'"


@pytest.fixture
def machine():
    with Machine() as machine:
        # systemd shares its mounts only outside a container, and cannot pass credentials otherwise.
        machine.run("mount --make-rshared /run")
        machine.install("deb")
        machine.write("/root/fetch.py", FETCH)
        machine.run(f"install -d -m 700 {FOLDER}")
        yield machine
        print(machine.journal())


def test_the_unit_serves_with_files_that_only_root_can_read(machine):
    issue_certificate(machine)
    machine.write(f"{FOLDER}/environment", f'OPTIONS="{OPTIONS}"\n')
    machine.run(f"systemctl enable --now {UNIT}")
    machine.until(shows_first_page("https://localhost"))
    assert machine.holds(f"systemd-analyze security --threshold=20 {UNIT}")

    renewed = issue_certificate(machine)
    files = {"ca.pem": renewed, "issuer-ca.pem": renewed, "client-secret": "known-to-the-provider"}
    for name, text in files.items():
        machine.write(f"{FOLDER}/{name}", text)
    machine.write(f"{FOLDER}/environment", f'OPTIONS="{OPTIONS} {FURTHER_OPTIONS}"\n')
    machine.run("echo open >/etc/keystead/note && sudo -u nobody cat /etc/keystead/note")
    machine.write(f"/etc/systemd/system/{UNIT}.service.d/trial.conf", TRIAL)
    machine.run(f"systemctl daemon-reload; systemctl restart {UNIT}")
    machine.until(shows_first_page("https://localhost:8000"))
    for name in "tls.key", "client-secret":
        copy = f"/run/credentials/{UNIT}.service/{name}"
        machine.run(f"cmp {FOLDER}/{name} {copy}")
        assert not machine.holds(f"sudo -u keystead cat {copy}")

    assert f"systemctl restart {UNIT}" in machine.run("dpkg --install /new/keystead_*.deb")
    machine.run("dpkg --remove keystead")
    assert not machine.holds(f"systemctl is-active {UNIT}")
    assert not machine.holds(f"test -L /etc/systemd/system/multi-user.target.wants/{UNIT}.service")

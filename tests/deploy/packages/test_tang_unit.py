"""The Tang gateway under its systemd unit."""

import re

from support.containers import Machine
from support.pages import blocks

UNIT, FOLDER = "keystead-tang", "/etc/keystead-tang"
CREDENTIALS = "[default]\naws_access_key_id = test\naws_secret_access_key = test\n"
CALLER = "AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_REGION=eu-central-1"
FETCH = "import urllib.request as r; r.urlopen('http://127.0.0.1/web1/adv')"


def test_the_unit_serves_at_the_port_of_a_tang_server():
    [settings] = blocks("docs/use/tang.md", ["ini"])["Run the gateway"]
    settings = re.sub(r'https://[^"]+', "http://127.0.0.1:9470", settings).replace(":9476", ":80")
    with Machine() as machine:
        # systemd shares its mounts only outside a container, and cannot pass credentials otherwise.
        machine.run("mount --make-rshared /run")
        machine.install("deb")
        machine.run("systemd-run keystead dev --ephemeral --region eu-central-1")
        machine.await_ready()
        machine.run(f"{CALLER} keystead tang enrol web1 --url http://127.0.0.1")
        machine.write(f"{FOLDER}/environment", settings)
        machine.write(f"{FOLDER}/credentials", CREDENTIALS)
        machine.run(f"cat /etc/ssl/certs/ca-certificates.crt >{FOLDER}/ca.pem")
        machine.run(f"chmod -R go= {FOLDER}")
        machine.run(blocks("docs/use/tang.md")["Run the gateway"][1])
        machine.until(f"journalctl --unit={UNIT} | grep 'has reached its cluster'")
        machine.run(f'python3 -c "{FETCH}"')
        assert machine.holds(f"systemd-analyze security --threshold=20 {UNIT}")
        machine.run("dpkg --remove keystead")
        assert not machine.holds(f"systemctl is-active {UNIT}")

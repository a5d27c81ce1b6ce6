"""The pages on `keystead cluster prepare`, with the Debian package and its systemd unit on each
machine. `scripts/long production` runs this, and names moto, which stands for S3.
"""

import contextlib
import os
import ssl
import subprocess
import urllib.request

import pytest
from manual.machine import eventually, typed
from manual.prepared_site import (
    CERTIFICATES,
    LOST_SITE,
    MEMBERS,
    NODES,
    PASSPHRASE,
    PRODUCTION,
    Site,
    all_commands,
    commands,
)
from support.containers import Machine, bash, run
from support.pages import blocks
from support.tools import tool

pytestmark = pytest.mark.long

USER = "useradd --create-home alice && echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice"
AS_USER = ("--user=alice", "--workdir=/home/alice")


class Containers(Site):
    def __init__(self, store_address):
        self.store_address = store_address
        self.machines = {}
        self.last_output = ""

    def replace(self, *names):
        self.remove(*names)
        for name in names:
            machine = self.machines[name] = Machine()
            machine.install("deb")
            machine.run(f"{USER} && chmod 700 /home/alice")
        known = self.machines | {"kms": self.machines["kms-1"]}
        hosts = "".join(f"{one.address} {name}.example {one.name}\n" for name, one in known.items())
        for machine in self.machines.values():
            machine.write("/etc/hosts", f"{hosts}{self.store_address} s3.example\n")

    def remove(self, *names):
        for name in set(names) & set(self.machines):
            machine = self.machines.pop(name)
            run("docker", "rm", "--force", machine.name)

    def run(self, name, script):
        shell = ("bash", "-eo", "pipefail", "-c", script)
        return run("docker", "exec", *AS_USER, self.machines[name].name, *shell)

    def install(self, name, command, answers):
        # This terminal gets no progress bar, which would be taken for a question.
        terminal = ["docker", "exec", "-it", "--env=TERM=dumb", *AS_USER, self.machines[name].name]
        self.last_output, status = typed([*terminal, *command.split()], os.environ, answers)
        print(f"$ {command}\n{self.last_output}")
        assert status == 0, self.machines[name].journal()


def create_bucket(url, ca_file):
    context = ssl.create_default_context(cafile=ca_file)
    with contextlib.suppress(OSError):
        return urllib.request.urlopen(urllib.request.Request(url, method="PUT"), context=context)


@pytest.fixture
def site(tmp_path):
    address = bash("ip -4 -brief address show docker0").split()[2].split("/")[0]
    [make_ca] = blocks(CERTIFICATES)["Create a CA"]
    bash(make_ca.replace("DNS:kms-0.example", f"DNS:s3.example,IP:{address}"), cwd=tmp_path)
    options = f"-H {address} -p 443 --ssl-cert tls.crt --ssl-key tls.key".split()
    store = subprocess.Popen(
        [tool("manual_clients") / "bin/moto_server", *options],
        cwd=tmp_path,
        env={"S3_IGNORE_SUBDOMAIN_BUCKETNAME": "true"},
        stderr=subprocess.DEVNULL,
    )
    site = Containers(address)
    try:
        site.replace("laptop", "drill", *NODES)
        site.machines["laptop"].write("/tmp/s3-ca.pem", (tmp_path / "ca.pem").read_text())
        eventually(lambda: create_bucket(f"https://{address}/backups", tmp_path / "ca.pem"))
        assert create_bucket(f"https://{address}/audit", tmp_path / "ca.pem")
        yield site
    finally:
        site.remove(*site.machines)
        store.kill()


def test_from_packages_to_production_and_back_from_a_lost_site(site):
    site.set_up()
    [shown] = blocks(PRODUCTION, ["text"])["Install"]
    assert site.last_output.replace("\r", "").endswith(shown)
    site.complete_the_report()
    assert "seal remove" not in site.last_output, "the real cluster needs that seal"
    site.remove("drill")

    process = "systemctl show --property=MainPID keystead"
    before = site.run("kms-0", process)
    site.follow(CERTIFICATES, "Renew the certificates")
    site.machines["kms-0"].until("journalctl --unit=keystead | grep 'TLS certificate replaced'")
    assert site.run("kms-0", process) == before

    site.replace("kms-2", "kms-3")
    assert "the cluster exists already" in site.refusal_to_create("kms-2")
    site.follow(MEMBERS, "Replace a machine")
    site.follow(MEMBERS, "Add a machine")
    assert len(site.voters()) == 4

    site.await_archive()
    site.remove("kms-3")
    site.replace(*NODES)
    assert "does not answer" in site.refusal_to_create("kms-2")
    for line in commands(PRODUCTION, "Install")[:-1]:
        site.enter(line)
    assert "use --restore" in site.refusal_to_create("kms-2")

    kit = site.on_laptop("cat prod/recovery-kit.txt")
    ciphertext = site.on_laptop("cat first.txt")
    site.replace("laptop", *NODES)
    site.restore(kit, ciphertext)

    # The site is lost again, and this time its disks may be stolen.
    site.replace(*NODES)
    site.on_laptop("rm -r new-site")
    prepare, copy, restore, *other_machines, check = all_commands(LOST_SITE)
    site.enter(f"{prepare} --replace seal-file")
    site.enter(copy)
    site.install("kms-0", restore.split(maxsplit=3)[3], [PASSPHRASE, PASSPHRASE, "yes"])
    for line in other_machines:
        site.enter(line)
    assert "alias/first" in site.enter(check)
    assert "keystead seal remove" in site.on_laptop("keystead cluster report")

"""Machines, and the commands that a test runs on them."""

import re
import subprocess

import pytest
from manual.machine import DOMAIN, NETWORK, Machine
from support.node import binary
from support.pages import ROOT, blocks, not_run

PROGRAM = binary().resolve()
SECRETS = ("/etc/keystead/seal.key", "/etc/keystead/join.secret")
TLS = ("/etc/keystead/ca.pem", "/etc/keystead/tls.crt", "/etc/keystead/tls.key")
SERVERS = "DNS:kms-0.example,DNS:kms-1.example,DNS:kms-2.example"
FIRST_KEY = """
export AWS_ENDPOINT_URL_KMS=https://kms-0.example:9470 AWS_CA_BUNDLE=ca.pem
export AWS_REGION=eu-central-1 AWS_DEFAULT_REGION=eu-central-1
keystead key create --alias first
"""
# All tests, also those that this run leaves out.
COLLECTED = []
# All machines so far, also those that have stopped.
MACHINES = []


def pytest_itemcollected(item):
    COLLECTED.append(item)


def certificate(names, name="tls", ca="ca"):
    """The commands of the manual that make a CA and a certificate, for these names."""
    [commands] = blocks("docs/operate/certificates.md")["Create a CA"]
    commands = commands.replace("DNS:kms-0.example,DNS:kms.example", names)
    return commands.replace("ca.", f"{ca}.").replace("tls.", f"{name}.")


@pytest.fixture
def text(request):
    """The blocks of a heading that the test says it runs."""

    def under(page, heading, *languages):
        said = any(
            mark.args[0] == page and heading in mark.args[1:]
            for mark in request.node.iter_markers("runs")
        )
        assert said or languages, f"the test is not marked with {page}, {heading}"
        if languages:
            return blocks(page, languages)[heading]
        return blocks(page, left_out=not_run())[heading]

    return under


@pytest.fixture(scope="session", autouse=True)
def bridge():
    subprocess.run("ip link add bridge0 type bridge", shell=True, check=True)
    subprocess.run(
        f"ip address add {NETWORK}.1/24 dev bridge0 && ip link set bridge0 up",
        shell=True,
        check=True,
    )


@pytest.fixture(scope="session")
def machines():
    """Makes machines by name; they stop with the test or the file that has made them."""

    def make(*names):
        new = [Machine(name, 10 + len(MACHINES) + place) for place, name in enumerate(names)]
        MACHINES.extend(new)
        hosts = "127.0.0.1 localhost\n" + "".join(
            f"{machine.address} {machine.name} {machine.name}.{DOMAIN}\n" for machine in new
        )
        for machine in new:
            machine.start([str(ROOT), str(PROGRAM.parent)])
        for machine in new:
            machine.write("/etc/hosts", hosts)
            machine.run(f"ln -sf '{PROGRAM}' /usr/local/bin/keystead")
        return new

    yield make
    for machine in MACHINES:
        machine.stop()


def stopping_new_machines():
    before = len(MACHINES)
    yield
    for machine in MACHINES[before:]:
        if not machine.is_shared:
            machine.stop()


@pytest.fixture(autouse=True)
def machines_of_test():
    yield from stopping_new_machines()


@pytest.fixture(autouse=True, scope="module")
def machines_of_file():
    yield from stopping_new_machines()


def configuration_without_buckets():
    """The manual's complete configuration, less what needs S3 or would repair a test's damage."""
    [example] = blocks("docs/start/by-hand.md", ["toml"])["Write the files"]
    left_out = r"^(\[backup\]\n(.+\n)+|(heal|drop_for_space|deliver_\w+|s3_\w+) = .*\n)"
    example = re.sub(left_out, "", example, flags=re.MULTILINE)
    return example.replace("[audit]\n", '[audit]\npath = "/var/log/keystead/audit.json"\n')


@pytest.fixture(scope="session")
def configured(machines):
    """Machines with the manual's configuration, which have no backups and no buckets."""

    def make(*names):
        new = machines(*names)
        example = configuration_without_buckets()
        new[0].run(f"mkdir /etc/keystead && cd /etc/keystead\n{certificate(SERVERS)}")
        for machine in new:
            own = example.replace('name = "kms-0"', f'name = "{machine.name}"').replace(
                'advertise = "kms-0.', f'advertise = "{machine.name}.'
            )
            machine.write("/etc/keystead/keystead.toml", own)
            if machine is not new[0]:
                new[0].copy(machine, *TLS)
            machine.folder = "/etc/keystead"
        return new

    return make


@pytest.fixture(scope="session")
def cluster(configured):
    """Three machines that were made a cluster as docs/start/by-hand.md says."""
    machines = configured("kms-0", "kms-1", "kms-2")
    for machine in machines:
        machine.is_shared = True
        # As the page about seals says, for one of its commands.
        settings = machine.read("/etc/keystead/keystead.toml")
        settings = settings.replace("[cluster]", "[cluster]\nunseal_members = true")
        machine.write("/etc/keystead/keystead.toml", settings)
    first, others = blocks("docs/start/by-hand.md")["Start three nodes"]
    machines[0].follow(first)
    for machine in machines[1:]:
        machines[0].copy(machine, *SECRETS)
        machine.follow(others)
    machines[0].environment |= machines[0].exports()
    machines[0].run(FIRST_KEY)
    endpoint = machines[0].environment["AWS_ENDPOINT_URL_KMS"]
    machines[0].environment |= {f"AWS_ENDPOINT_URL_{name}": endpoint for name in ("IAM", "STS")}
    for machine in machines[1:]:
        machine.environment = dict(machines[0].environment)
    return machines

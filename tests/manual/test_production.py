"""A prepared cluster, from its first command to a clean report, and the tasks of its recovery kit.

moto stands for S3. These machines have no systemd: deploy/packages/test_three_machines.py has that.
"""

import json
import re

import pytest
from manual.conftest import PROGRAM, certificate
from manual.machine import eventually
from manual.prepared_site import CERTIFICATES, MEMBERS, NODES, PRODUCTION, Site, commands
from support.pages import ROOT, blocks

OPERATORS = "docs/operate/operators.md"
EVIDENCE = "docs/audit/evidence.md"
S3 = "aws --endpoint-url https://s3.example --region eu-central-1 --ca-bundle ca.pem s3"
# What a package does. The service's user may be unable to enter the directory of the build.
PACKAGE = f"""
    PATH=$PATH:/usr/sbin sh '{ROOT}'/deploy/packages/before-install
    cp '{ROOT}'/deploy/packages/keystead.toml /etc/keystead/
    rm /usr/local/bin/keystead && touch /usr/local/bin/keystead
    mount --bind '{PROGRAM}' /usr/local/bin/keystead
    echo KEYSTEAD_AUDIT_DELIVER_EVERY=1s >/etc/default/keystead
    sudo() {{ "$@"; }}
"""
SERVICE = (
    "setpriv --reuid=keystead --regid=keystead --init-groups env --chdir=/etc/keystead "
    "sh -ac '. /etc/default/keystead && exec keystead server'"
)


class Namespaces(Site):
    def __init__(self, make):
        self.make = make
        self.machines = {}
        self.servers = {}
        self.last_output = ""
        [self.store] = make("s3")
        self.store.run(certificate("DNS:s3.example"))
        self.store.environment["S3_IGNORE_SUBDOMAIN_BUCKETNAME"] = "true"
        self.store.serve("moto_server -H 0.0.0.0 -p 443 --ssl-cert tls.crt --ssl-key tls.key")
        self.replace("laptop", *NODES)
        self.machines["laptop"].write("/tmp/s3-ca.pem", self.store.read("/root/ca.pem"))
        eventually(lambda: "Running on" in self.store.read("/tmp/served"))
        credentials = {"AWS_ACCESS_KEY_ID": "AKIASTORAGE", "AWS_SECRET_ACCESS_KEY": "secret"}
        self.store.run(f"{S3} mb s3://backups\n{S3} mb s3://audit", **credentials)

    def replace(self, *names):
        for machine in self.make(*names):
            if machine.name in self.servers:
                self.servers.pop(machine.name).kill()
            self.machines[machine.name] = machine
            machine.run(PACKAGE)
        known = self.machines | {"s3": self.store, "kms": self.machines["kms-1"]}
        hosts = "".join(f"{one.address} {name}.example\n" for name, one in known.items())
        for machine in self.machines.values():
            machine.write("/etc/hosts", hosts)

    def run(self, name, script):
        return self.machines[name].run(script)

    def install(self, name, command, answers):
        machine = self.machines[name]
        if len(answers) == 1:
            self.last_output = machine.run(f"{command} <<<'{answers[0]}'")
        else:
            machine.run(command, answers)
        if name not in self.servers:
            self.servers[name] = machine.serve(SERVICE)
        has_joined = "The cluster has recorded" in self.last_output
        if has_joined or command.endswith(("--create", "--restore")):
            self.await_nodes()

    def restart(self, name):
        self.servers[name].terminate()
        self.servers[name].wait()
        self.servers[name] = self.machines[name].serve(SERVICE)
        self.await_nodes()

    def await_nodes(self):
        for name, server in self.servers.items():
            self.machines[name].await_ready(server)


@pytest.fixture
def site(machines):
    site = Namespaces(machines)
    site.set_up()
    yield site
    for machine in (site.store, *site.machines.values()):
        machine.stop()


def test_five_different_commands_lead_to_the_first_encryption():
    headings = ("Prepare", "Install", "Encrypt")
    lines = [line for heading in headings for line in commands(PRODUCTION, heading)]
    kinds = {re.match(r"(?:ssh -t \S+ sudo )?(keystead \w+ \w+|\S+)", line)[1] for line in lines}
    assert len(kinds) == 5 and "openssl" not in kinds, kinds
    assert not re.search(r"[|;&]", "".join(lines))


@pytest.mark.runs(PRODUCTION, "Prepare", "Install", "Encrypt", "Operate the cluster")
@pytest.mark.runs(PRODUCTION, "The archive")
def test_the_report_is_clean_and_the_kit_brings_the_site_back(site):
    site.replace("drill")
    site.complete_the_report()
    assert "both open the backup" in site.last_output
    for event in ("AddNodeIssuer", "EnableOperatorRenewal"):
        assert event in site.on_laptop(f"keystead audit search --operation {event}")
    for name in NODES:
        site.run(name, "test ! -e /var/lib/keystead/tls-issuer.pem")
    site.servers.pop("drill").kill()
    # The variables that a user has set for S3 do not redirect the profile.
    for_s3 = "AWS_ENDPOINT_URL=https://s3.example AWS_REGION=us-west-2 AWS_CA_BUNDLE=/tmp/s3-ca.pem"
    listed = site.on_laptop(f"{for_s3} keystead key list 2>&1")
    assert "alias/first" in listed and "AWS_ENDPOINT_URL is not used" in listed
    aws = "AWS_CONFIG_FILE=prod/admin/aws-config aws --profile admin"
    key = json.loads(site.on_laptop(f"{aws} kms list-keys"))["Keys"][0]["KeyArn"]
    who_can = f"keystead access who-can --action kms:Decrypt --key {key}"
    assert "user/admin" in site.on_laptop(who_can)
    assert "user/admin" in site.run("kms-0", f"sudo {who_can}")
    asked = site.on_laptop("keystead node status --address kms-1.example:9473 | grep ^Node")
    assert asked == site.run("kms-1", "sudo keystead node status | grep ^Node")

    kit = site.on_laptop("cat prod/recovery-kit.txt")
    ciphertext = site.on_laptop("cat first.txt")
    site.replace("laptop", *NODES)
    site.restore(kit, ciphertext)


@pytest.mark.runs(OPERATORS, "Add an operator or a reader", "Exclude an operator")
@pytest.mark.runs(EVIDENCE, "The inventory", "Unused permissions", "The credential report")
@pytest.mark.runs(EVIDENCE, "Requirement 3.6: keys are protected")
@pytest.mark.runs(EVIDENCE, "Requirement 3.7: keys are managed through their life")
def test_an_auditor_needs_only_a_reader_and_security_audit(site):
    site.follow(OPERATORS, "Add an operator or a reader")
    policy = "--policy-arn arn:aws:iam::aws:policy/SecurityAudit"
    site.on_laptop(f"keystead user create carol {policy} --ca-path carol/ca.pem --out carol.env")
    [key] = json.loads(site.on_laptop("keystead key list --output json"))
    eventually(lambda: len(site.voters()) == 3)
    as_administrator = site.exports
    site.exports = f". ./carol.env; export KEYSTEAD_PROFILE=./carol KEY={key['Arn']}"
    site.on_laptop("mv prod away")
    for heading in blocks(EVIDENCE):
        site.follow(EVIDENCE, heading)
    assert "alias/first" in site.on_laptop("cat inventory.csv")
    assert "user/carol" in site.on_laptop("cat credentials.csv")
    assert "a reader's" in site.on_laptop("! keystead backup create copy 2>&1")
    site.on_laptop("mv away prod")

    site.exports = as_administrator
    exclude, *others = commands(OPERATORS, "Exclude an operator")
    site.enter(exclude)
    assert "is excluded" in site.on_laptop("! keystead node status --profile ./carol 2>&1")
    for line in others:
        site.enter(line)
    site.on_laptop("keystead node status --profile ./carol")


@pytest.mark.slow
@pytest.mark.runs(CERTIFICATES, "Renew the certificates")
@pytest.mark.runs(MEMBERS, "Add a machine", "Replace a machine")
def test_the_kit_renews_replaces_and_adds(site):
    served = "openssl s_client -connect kms-0.example:9470 </dev/null | openssl x509"
    site.follow(CERTIFICATES, "Renew the certificates")
    renewed = site.on_laptop("openssl x509 -in renewed/machines/kms-0.example/tls.crt")
    eventually(lambda: site.on_laptop(served) == renewed)
    site.on_laptop("KEYSTEAD_PROFILE=renewed/admin keystead node status")

    eventually(lambda: len(site.voters()) == 3)
    site.replace("kms-2", "kms-3")
    assert "the cluster exists already" in site.refusal_to_create("kms-2")
    site.follow(MEMBERS, "Replace a machine")
    site.follow(MEMBERS, "Add a machine")
    site.await_nodes()
    eventually(lambda: site.voters() == [f"kms-{number}.example" for number in range(4)])

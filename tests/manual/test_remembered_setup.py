"""Settings that were added by hand outlast a replaced machine, new names and a lost site."""

import json

import pytest
from manual.machine import eventually
from manual.prepared_site import MEMBERS, NODES, commands
from manual.recovery_site import RecoverySite

CONFIGURATION = "/etc/keystead/keystead.toml"
EDITS = """
[kmip]
listen = "0.0.0.0:5696"
account = "111122223333"

[proxies]
trusted = ["192.0.2.1"]
forwarded = true
"""


@pytest.fixture
def site(machines):
    site = RecoverySite(machines)
    try:
        site.set_up()
        assert "dumps that root makes" not in site.installation_output
        for name in NODES:
            site.run(name, f"echo '{EDITS}' >>{CONFIGURATION}")
            restart(site, name)
            site.await_serving(name)
        yield site
    finally:
        site.systemctl("kill", *site.machines)
        for machine in (site.store, *site.machines.values()):
            machine.stop()


def restart(site, *names):
    site.systemctl("stop", *names)
    site.systemctl("start", *names)


def recorded_names(site):
    record = json.loads(site.run("kms-0", "keystead cluster settings --output json"))
    return sorted(one["Name"] for one in record["Machines"] if "kmip.listen" in one["Settings"])


def await_kmip(site, name):
    site.await_output(name, "(: </dev/tcp/127.0.0.1/5696 && echo listens)", "listens")


def assert_adopted(site, *names):
    assert "warning: proxies.trusted is not set" in site.installation_output
    for name in names:
        await_kmip(site, name)
        assert "proxies" not in site.machines[name].read(CONFIGURATION)


def test_a_replaced_machine_and_a_restored_site_serve_kmip(site):
    eventually(lambda: len(recorded_names(site)) == 3)
    site.replace("kms-2")
    site.follow(MEMBERS, "Replace a machine")
    assert_adopted(site, "kms-2")

    site.on_laptop("keystead key create")
    site.await_archive()
    kit, ciphertext = site.on_laptop("cat prod/recovery-kit.txt"), site.on_laptop("cat first.txt")
    site.replace("laptop", *NODES)
    site.restore(kit, ciphertext)
    assert_adopted(site, *NODES)
    site.await_output("kms-0", "keystead health", "SettingsLost")


@pytest.mark.slow
@pytest.mark.runs(MEMBERS, "Rename or move machines")
def test_one_machine_and_then_all_get_new_names(site):
    def name_in_dns(names):
        hosts = {new: site.machines[old] for new, old in zip(names, NODES, strict=True)}
        site.machines |= hosts
        hosts |= {"s3": site.store, "kms": site.machines["kms-1"]}
        text = "".join(f"{one.address} {name}.example\n" for name, one in hosts.items())
        for machine in site.machines.values():
            machine.write("/etc/hosts", text)
        return sorted(f"{name}.example" for name in names)

    def await_names(hosts, directory):
        site.exports = f"export KEYSTEAD_PROFILE={directory}/admin"
        site.await_serving(*NODES)
        eventually(lambda: site.voters() == hosts)
        eventually(lambda: recorded_names(site) == hosts)
        assert site.on_laptop("keystead key decrypt <first.txt") == "still here\n"
        for host in hosts:
            site.on_laptop(f"keystead node status --address {host}:9473")

    hosts = name_in_dns(["kms-0", "kms-1", "safe-2"])
    for line in commands(MEMBERS, "Rename or move machines"):
        site.enter(line)
    restart(site, "kms-2")
    await_names(hosts, "renamed")

    hosts = name_in_dns(["new-0", "new-1", "new-2"])
    options = f"--kit renamed/recovery-kit.txt --machines {','.join(hosts)}"
    for line in site.enter(f"keystead cluster prepare all {options}").splitlines():
        if line.startswith(("  scp", "  ssh")):
            site.enter(line.strip())
    restart(site, *NODES)
    await_names(hosts, "all")

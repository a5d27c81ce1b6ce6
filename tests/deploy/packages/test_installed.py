"""Each package in clean roots: the first steps, three nodes, an upgrade and a removal."""

import contextlib

import pytest
from support.containers import (
    FORMS,
    VENV,
    Machine,
    as_released,
    await_voters,
    first_encryption,
    run,
)
from support.pages import blocks

SERVICE = blocks("docs/start/packages.md")
CONFIGURATION = "/etc/keystead/keystead.toml"
SHARE = {"deb": "/usr/share", "rpm": "/usr/share", "tar.gz": "/usr/local/share"}
STOP = "systemctl disable --now keystead"
REMOVE = {
    "deb": "apt purge --yes keystead",
    "rpm": "rpm --erase keystead",
    "tar.gz": f"{STOP}; rm /usr/local/bin/keystead",
    "whl": f"{STOP}; pip uninstall --yes keystead",
}
RUNNING = "/proc/$(systemctl show --property=MainPID --value keystead)"


@pytest.mark.parametrize("form", FORMS)
def test_the_quick_start_with_completions_and_man_pages(form):
    with Machine() as machine:
        machine.prepare_for(form)
        first_encryption(machine, form)
        share = SHARE.get(form, f"{VENV}/share")
        completed = machine.run(f"""
            . {share}/bash-completion/completions/keystead
            COMP_WORDS=(keystead cluster tra) COMP_CWORD=2
            _keystead keystead tra cluster
            echo "${{COMPREPLY[@]}}"
        """)
        assert completed == "transfer-leader\n"
        assert "twelve digits" in machine.run(f"zcat {share}/man/man1/keystead-cluster-init.1.gz")


def set_up(machine, form, seeds):
    """The first release as a service that is not started."""
    machine.prepare_for(form)
    machine.install(form, "/old")
    if form == "whl":
        # A wheel has no unit: that of the archive runs its program.
        machine.install("tar.gz", "/old")
        machine.run(f"ln -sf {VENV}/bin/keystead /usr/local/bin/")
    if form in ("tar.gz", "whl"):
        machine.run(*SERVICE["Set up the service from the tar file"])
    text = as_released(machine.run(f"cat {CONFIGURATION}")).replace("# peers", "peers")
    text += f'[cluster]\nadvertise = "{machine.address}:9471"\nseeds = {seeds}\n'
    machine.write(CONFIGURATION, text + 'join_secret = "/etc/keystead/join.secret"\n')


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMS)
def test_three_nodes_an_upgrade_and_a_removal(form, old, program):
    with contextlib.ExitStack() as stack:
        first, *others = machines = [stack.enter_context(Machine(old)) for _ in range(3)]
        for machine in machines:
            set_up(machine, form, [f"{each.address}:9471" for each in machines])
        init = f"sudo -u keystead keystead cluster init --config {CONFIGURATION}"
        exports = first.run(f"{init} --account 111122223333 | grep ^export")
        exports += "export AWS_REGION=us-east-1\n"
        secrets = first.run("tar -cP /etc/keystead/{seal.key,join.secret} | base64")
        for machine in others:
            machine.run("base64 -d | tar -xP", input=secrets)
        for machine in machines:
            machine.run("systemctl enable --now keystead")
            machine.await_ready()
        await_voters(lambda command: first.run(f"cd /etc/keystead; {command}"))
        first.run(f"{exports}keystead key create --alias first")
        secret = first.run(f"{exports}echo hello | keystead key encrypt alias/first")

        def decrypts(machine):
            machine.await_ready()
            return machine.run(f"{exports}keystead key decrypt", input=secret) == "hello\n"

        for machine in machines:
            untouched = f"echo {RUNNING}; cat {CONFIGURATION}; systemctl is-enabled keystead"
            before = machine.run(untouched)
            machine.install(form)
            assert machine.run(untouched) == before
            machine.run("systemctl restart keystead")
            assert decrypts(machine)
            assert machine.run("sha256sum $(command -v keystead)")[:64] == checksum(program)
            # The first release lacks this metric.
            assert "keystead_build_info" in machine.run("keystead diagnose")

        # On all of them, so that no other member can supply the data.
        for machine in machines:
            machine.run(f"cp {CONFIGURATION} kept.toml; {REMOVE[form]}")
            assert not machine.holds("command -v keystead")
            assert not machine.holds("systemctl is-active keystead")
            assert machine.holds("grep Decrypt /var/log/keystead/audit.json")
        for machine in others:
            machine.install(form)
            machine.run(f"cp kept.toml {CONFIGURATION}; systemctl start keystead")
        assert all(map(decrypts, others))


def checksum(program):
    return run("sha256sum", program)[:64]

"""The tutorial, typed into one terminal. Each command must print what the page shows."""

import contextlib

import pytest
from manual.conftest import PROGRAM
from manual.transcript import Terminal, fits
from support.pages import ROOT

PAGE = "docs/start/tutorial.md"
HEADINGS = (
    *("Prepare", "Start a node", "Create a key", "Encrypt a file", "Add an application"),
    *("Add a colleague", "Start three nodes", "Kill the leader", "Back up and restore", "Clean up"),
)
REPEATABLE = ("tail -n 1 dev.env", "keystead cluster status", "keystead health")


def with_either_leader(text):
    """Node 2 or node 3 wins the election after node 1 is killed."""
    lines = text.splitlines(keepends=True)
    if not any(line.startswith("node-3") and " leader " in line for line in lines):
        return text
    swapped = {"node-2": ("follower", "leader"), "node-3": ("leader", "follower")}
    return "".join(line.replace(*swapped.get(line[:6], ("", ""))) for line in lines)


@pytest.mark.runs(PAGE, *HEADINGS)
def test_the_tutorial(machines, text):
    [machine] = machines("laptop")
    # This clone has the program under test where `scripts/quickstart` leaves its build.
    machine.run(f"mkdir -p clone/target/debug && ln -s '{PROGRAM}' clone/target/debug/keystead")
    machine.run(f"ln -s '{ROOT}/scripts' '{ROOT}'/{{rust-toolchain.toml,.python-version}} clone")
    machine.run("rm /usr/local/bin/keystead")
    machine.folder = "/root/clone"
    with contextlib.closing(Terminal(machine)) as terminal:
        for heading in HEADINGS:
            for block in text(PAGE, heading):
                terminal.follow(block, REPEATABLE, with_either_leader)
    assert not machine.kill_programs(), "the tutorial leaves a process running"


def test_only_the_variable_values_may_differ():
    page = "Created access key AKIAIOSFODNN7EXAMPLE.\n...\nDone at 2027-01-10T09:41:16Z\n"
    first = "Created access key AKIAI44QH8DHBEXAMPLE.\n"
    assert fits(f"{first}a\nb\nDone at 2030-02-03T04:05:06Z\n", page)
    assert not fits(f"{first}Failed at 2030-02-03T04:05:06Z\n", page)
    assert not fits(f"warning\n{first}Done at 2030-02-03T04:05:06Z\n", page)

"""The first screens of the README."""

import pytest
from conftest import PROGRAM
from pages import ROOT

PAGE = "README.md"


@pytest.fixture
def checkout(machines):
    """A machine with the program built, in the project's folder."""
    [machine] = machines("laptop")
    machine.environment = {
        "CARGO_TARGET_DIR": str(PROGRAM.parents[1]),
        "KEYSTEAD_BIN": str(PROGRAM),
    }
    machine.folder = str(ROOT)
    return machine


@pytest.mark.runs(PAGE, "Quick start", "A production node")
def test_quick_start(configured, text):
    [machine] = configured("kms-0")
    development, other_terminal, aws = text(PAGE, "Quick start")
    node = machine.follow(development)
    machine.environment |= machine.exports()
    assert "hello\n" in machine.run(other_terminal)
    assert "CiphertextBlob" in machine.run(aws)
    node.terminate()
    node.wait()
    machine.write("/etc/keystead/keystead.toml", text(PAGE, "A production node", "toml")[0])
    machine.follow(*text(PAGE, "A production node"))


@pytest.mark.runs(PAGE, "Three nodes")
def test_three_nodes(checkout, text):
    start, lose_one = text(PAGE, "Three nodes")
    checkout.run(start)
    assert "hello\n" in checkout.run(lose_one)


@pytest.mark.runs("deploy/README.md", "The image")
def test_the_container_is_a_development_node(machines, text):
    [machine] = machines("laptop")
    machine.follow("keystead dev")
    [client] = text("deploy/README.md", "The image")
    assert "KeyId" in machine.run(client)

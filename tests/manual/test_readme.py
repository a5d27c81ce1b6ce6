"""The first use, in the README and with the image."""

import contextlib

import pytest
from manual.transcript import Terminal

PAGE = "README.md"


@pytest.mark.runs(PAGE, "Quick start")
def test_quick_start(machines, text):
    [machine] = machines("laptop")
    development, *uses = text(PAGE, "Quick start")
    machine.follow(development)
    machine.environment |= machine.exports() | {"AWS_PAGER": ""}
    with contextlib.closing(Terminal(machine)) as terminal:
        for block in uses:
            terminal.follow(block)


@pytest.mark.runs("deploy/README.md", "The image")
def test_the_container_is_a_development_node(machines, text):
    [machine] = machines("laptop")
    machine.follow("keystead dev")
    [client] = text("deploy/README.md", "The image")
    assert "KeyId" in machine.run(client)

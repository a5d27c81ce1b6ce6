"""The first use, in the README and with the image."""

import pytest

PAGE = "README.md"


@pytest.mark.runs(PAGE, "Quick start")
def test_quick_start(machines, text):
    [machine] = machines("laptop")
    development, other_terminal, aws = text(PAGE, "Quick start")
    machine.follow(development)
    machine.environment |= machine.exports()
    assert "hello\n" in machine.run(other_terminal)
    assert "CiphertextBlob" in machine.run(aws)


@pytest.mark.runs("deploy/README.md", "The image")
def test_the_container_is_a_development_node(machines, text):
    [machine] = machines("laptop")
    machine.follow("keystead dev")
    [client] = text("deploy/README.md", "The image")
    assert "KeyId" in machine.run(client)

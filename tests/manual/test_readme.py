"""The first use, in the README and with the image."""

import re

import pytest

PAGE = "README.md"


@pytest.mark.runs(PAGE, "Quick start")
def test_quick_start(machines, text):
    [machine] = machines("laptop")
    development, encrypt, disable, aws = text(PAGE, "Quick start")
    machine.follow(development)
    machine.environment |= machine.exports()
    assert "hello\n" in machine.run(encrypt)
    printed = machine.run(disable)
    assert "refused\n" in printed and "hello" not in printed
    for record in ("GenerateDataKey", "DisableKey", "Decrypt.*DisabledException"):
        assert re.search(record, printed), printed
    assert "CiphertextBlob" in machine.run(aws)


@pytest.mark.runs("deploy/README.md", "The image")
def test_the_container_is_a_development_node(machines, text):
    [machine] = machines("laptop")
    machine.follow("keystead dev")
    [client] = text("deploy/README.md", "The image")
    assert "KeyId" in machine.run(client)

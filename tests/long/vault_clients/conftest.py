"""A development node that serves the transit API."""

import pytest
from support.audit_trail import development_node
from support.vault_api import Vault


@pytest.fixture
def node():
    with development_node("--ephemeral", "--transit") as node:
        yield node


@pytest.fixture
def root(node):
    return Vault(node.exports["VAULT_ADDR"], node.exports["VAULT_TOKEN"])

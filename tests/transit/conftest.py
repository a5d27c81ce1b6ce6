"""A development node that serves the transit API."""

import uuid

import pytest
from audit_trail import development_node
from vault_api import Vault


@pytest.fixture(scope="module")
def node():
    with development_node("--ephemeral", "--transit") as node:
        yield node


@pytest.fixture(scope="module")
def root(node):
    return Vault(node.exports["VAULT_ADDR"], node.exports["VAULT_TOKEN"])


@pytest.fixture
def key(root):
    """The name of a new key for encryption."""
    return root.write(f"keys/{uuid.uuid4()}")["name"]

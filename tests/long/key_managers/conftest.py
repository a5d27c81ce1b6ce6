"""A node whose clock a test can move, and a reader who follows the page about OpenStack."""

import contextlib

import pytest
from long.key_managers.reader import Reader
from protocols.kmip.kmip_site import site
from support.node import ACCOUNT


@pytest.fixture
def start_node(clock):
    """Gives a function that starts a node with further settings of the section `transit`."""
    with contextlib.ExitStack() as stack:

        def start(**transit):
            settings = {"transit": {"account": ACCOUNT} | transit}
            environment = {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
            [node] = stack.enter_context(site(settings, environment, size=1)).nodes
            return node

        yield start


@pytest.fixture
def node(start_node):
    return start_node()


@pytest.fixture
def reader(node, tmp_path):
    return Reader(node, tmp_path)

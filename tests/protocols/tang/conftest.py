"""A node with a gateway, and a machine of the test's own."""

import uuid

import pytest
from protocols.tang.tang_site import enrol, gateway_of
from support.cluster import running


@pytest.fixture(scope="module")
def node():
    with running(size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def gateway(node, tmp_path_factory):
    """It has the rights of the account's root, so that no policy hides a missing check."""
    with gateway_of([node], tmp_path_factory.mktemp("gateway"), "--calls-per-minute=9999") as one:
        yield one


@pytest.fixture
def machine(node, gateway):
    return enrol(node, gateway, uuid.uuid4().hex)

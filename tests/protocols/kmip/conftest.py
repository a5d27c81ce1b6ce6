"""Three nodes that serve KMIP, and a client of the test's own."""

import uuid

import pytest
from protocols.kmip.kmip_site import enrol, site


@pytest.fixture(scope="module")
def cluster():
    with site() as cluster:
        yield cluster


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def client(node):
    return enrol(node, uuid.uuid4().hex)


@pytest.fixture
def wire(node, client):
    with client.connect(node) as connection:
        yield connection

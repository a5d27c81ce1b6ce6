"""What the tests of a region of three nodes share."""

import pytest
from support.cluster import running

pytest_plugins = ["needs", "share", "temporary"]

# The files that take longest, in this order: begun last, they would keep everybody waiting.
LONG = "upgrade recovery seals outages peer_wire membership succession root revocation".split()


def pytest_collection_modifyitems(items):
    names = [f"test_{name}.py" for name in LONG]
    items.sort(key=lambda item: names.index(item.path.name) if item.path.name in names else 99)


@pytest.fixture(scope="module")
def cluster():
    """A cluster that the tests of a module share; each leaves it whole."""
    with running() as cluster:
        yield cluster


@pytest.fixture
def kms(cluster):
    return cluster.nodes[0].client()


@pytest.fixture
def key(kms):
    """The id of a key of the test's own."""
    return kms.create_key()["KeyMetadata"]["KeyId"]

"""For the tests of a cluster, these replace the development node's fixtures of the same names."""

import pytest


@pytest.fixture(name="kms")
def cluster_kms(cluster):
    return cluster.nodes[0].client()


@pytest.fixture(name="key")
def cluster_key(kms):
    """The id of a key of the test's own."""
    return kms.create_key()["KeyMetadata"]["KeyId"]

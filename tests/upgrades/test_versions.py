"""A region that is upgraded node by node: what is new waits until every node knows it."""

import time

import pytest
from support.cluster import running
from support.node import eventually, features
from support.releases import CLUSTER_VERSION

pytestmark = pytest.mark.skipif(
    "test-clock" not in features(), reason="only a test build pretends to be older"
)

OLDER = {"KEYSTEAD_TEST_UNDERSTANDS": str(CLUSTER_VERSION - 1)}
# Longer than a leader takes to look again.
A_WHILE = 3


def versions(cluster):
    return {node.status()["ClusterVersion"] for node in cluster.nodes}


@pytest.mark.slow
def test_the_last_upgraded_node_brings_what_is_new():
    with running(environment=OLDER) as cluster:
        for node in cluster.nodes:
            time.sleep(A_WHILE)
            assert versions(cluster) == {CLUSTER_VERSION - 1}
            node.environment.clear()
            node.restart()
            cluster.await_leader()
        eventually(lambda: versions(cluster) == {CLUSTER_VERSION}, 30, cluster.describe)
        assert cluster.nodes[0].client().create_key()

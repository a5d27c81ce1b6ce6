"""A region that is upgraded node by node: what is new waits until every node knows it."""

import time

import pytest
from kmip.pie import objects
from kmip.pie.exceptions import KmipOperationFailure
from protocols.kmip.kmip_site import enrol, enrol_mount, site
from support.cluster import running
from support.node import eventually, features
from support.releases import CLUSTER_VERSION
from support.vault_api import Vault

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


def test_a_member_of_0_6_never_meets_a_certificate_or_a_deleted_path():
    with site(environment={"KEYSTEAD_TEST_UNDERSTANDS": "13"}, size=1) as cluster:
        [node] = cluster.nodes
        with enrol(node, "barbican").pykmip(node.kmip_port) as kmip:
            with pytest.raises(KmipOperationFailure, match="cluster version 14"):
                kmip.register(objects.X509Certificate(b"certificate"))
        vault = Vault(node.endpoint, enrol_mount(node, "csi", "--allow-destroy"), node.authority)
        vault.write("/csi/data/a", data={"key": "k" * 16_000})
        status, reply = vault.send("DELETE", "/csi/metadata/a")
        assert status == 412 and "cluster version 14" in reply["errors"][0]
        assert len(vault.read("/csi/data/a")["data"]["key"]) == 16_000

"""A firewall refuses the connections to the leader, and lets the leader's own pass."""

import contextlib

from support.cluster import running
from support.link import Link
from support.node import eventually

PATIENCE_SECONDS = 30


def test_a_leader_that_nobody_can_call_hands_over():
    with running() as cluster, contextlib.closing(Link(cluster.nodes[0].peers)) as firewall:
        leader, *followers = cluster.nodes
        cluster.stop()
        leader.own["cluster"] = {"advertise": firewall.address}
        for node in followers:
            node.own["cluster"] = {"seeds": [firewall.address]}
        for node in cluster.nodes:
            node.configure()
        cluster.start()

        def is_recorded():
            known = [member for node in followers for member in node.polled_members().values()]
            return all(member.address != leader.peers for member in known)

        eventually(is_recorded, PATIENCE_SECONDS, cluster.describe)
        leader.lead()
        firewall.cut()
        eventually(
            lambda: any(node.leads for node in followers), PATIENCE_SECONDS, cluster.describe
        )
        assert all(node.client().create_key() for node in followers)

"""A node that runs on a copy of a member's data directory does not disturb the cluster."""

import shutil

from support.cluster import Member, running
from support.node import eventually

PATIENCE_SECONDS = 60
REFUSED = "runs on a copy of the data directory"


def test_the_original_refuses_a_copy():
    with running() as cluster:
        original = cluster.followers[0]
        others, addresses = cluster.others(original), {node.peers for node in cluster.nodes}
        copy = Member(cluster, 9, {"": {"name": original.name}})
        copy.configure()
        assert original.stop() == 0
        shutil.copytree(original.data, copy.data, dirs_exist_ok=True)
        original.start()

        def is_refused():
            recorded = {member.address for member in others[0].polled_members().values()}
            assert recorded == addresses
            # It would stop if a member told it that its disk is behind.
            assert copy.is_running, copy.last_words()
            return all(REFUSED in node.output() for node in others)

        copy.launch()
        try:
            eventually(is_refused, PATIENCE_SECONDS, cluster.describe)
            # The copy does not take the place of a member that restarts.
            original.restart()
            key = original.client().create_key()["KeyMetadata"]["KeyId"]
            assert all(node.client().describe_key(KeyId=key) for node in others)
            assert is_refused() and not copy.is_ready
        finally:
            copy.kill()


def test_a_member_that_moves_is_no_copy():
    """The second time, its recorded address still leads to it."""
    with running() as cluster:
        other, moving = cluster.leader, cluster.followers[0]
        moving.ports["peers"] = Member(cluster, 9).ports["peers"]
        for address in (moving.peers, moving.peers.replace("127.0.0.1", "localhost")):
            moving.own["cluster"] = {"advertise": address}
            moving.configure().restart()

            def is_recorded(address=address):
                return address in {member.address for member in other.polled_members().values()}

            eventually(is_recorded, PATIENCE_SECONDS, cluster.describe)
        assert not any(REFUSED in node.output() for node in cluster.others(moving))

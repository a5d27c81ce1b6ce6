"""A node whose disk was set back notices it and takes no part any more."""

import shutil
import time

import pytest
from support.cluster import running
from support.node import START_SECONDS, eventually

PATIENCE_SECONDS = 30
# The leader tells once a second what was acknowledged.
TOLD_SECONDS = 2.5
SAYS = "the disk of this node was rolled back"


@pytest.fixture
def cluster(own_cluster):
    """A cluster of the test's own, for it is not the same afterwards."""
    return own_cluster


def copied(node):
    """A copy of a node's data folder; the node is stopped for it."""
    assert node.stop() == 0, node.output()
    copy = node.folder / "copy"
    shutil.copytree(node.data, copy)
    return copy


def set_back(node, copy):
    """Puts an older copy of a node's data in their place; the node is stopped for it."""
    node.kill()
    node.empty()
    copy.rename(node.data)


def write(cluster, count=20):
    kms = cluster.nodes[0].client()
    return [kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(count)]


def assert_found_out(node):
    node.launch()
    eventually(lambda: not node.is_running, START_SECONDS, node.last_words)
    assert node.process.returncode == 1
    assert SAYS in node.output()


def test_a_follower(cluster):
    follower = next(node for node in cluster.followers if node is not cluster.nodes[0])
    copy = copied(follower)
    follower.start()
    keys = write(cluster)
    time.sleep(TOLD_SECONDS)
    set_back(follower, copy)
    assert_found_out(follower)
    assert_found_out(follower)
    # Whatever it has forgotten, the region has not; and the node may come back with an empty disk.
    follower.empty()
    follower.start()
    assert follower.client().describe_key(KeyId=keys[-1])["KeyMetadata"]["KeyId"] == keys[-1]


@pytest.mark.slow
def test_the_leader_of_then_when_it_is_away(cluster):
    """What it knew, the others know."""
    leader, follower = cluster.await_leader(), cluster.followers[0]
    copy = copied(follower)
    follower.start()
    kms = leader.client()
    for _ in range(20):
        kms.create_key()
    time.sleep(TOLD_SECONDS)
    set_back(follower, copy)
    leader.kill()
    assert_found_out(follower)
    leader.start()
    follower.empty()
    follower.start()


@pytest.mark.slow
def test_the_first_node_from_before_others_joined():
    """By its disk it decides alone. It must not do so for a moment."""
    with running(size=1) as cluster:
        [first] = cluster.nodes
        copy = copied(first)
        for number in (2, 3):
            cluster.add(number)
        for node in cluster.nodes:
            node.configure()
        cluster.start()
        write(cluster)
        time.sleep(TOLD_SECONDS)
        set_back(first, copy)
        first.launch()

        def has_ended():
            assert not first.is_ready
            return not first.is_running

        eventually(has_ended, START_SECONDS, first.last_words)
        assert SAYS in first.output()
        first.empty()
        first.start()


def test_nodes_that_were_not_set_back_take_part_at_once(cluster):
    write(cluster)
    cluster.kill()
    cluster.start()
    assert len(write(cluster, 1)) == 1

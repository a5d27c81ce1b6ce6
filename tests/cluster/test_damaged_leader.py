"""A member heals although the leader cannot read what that member needs to catch up."""

import pytest
from cluster.test_healing import HEAL, await_version_13, await_voters, new_key, zero_manifest
from support import health
from support.cluster import SETTLE_SECONDS, running
from support.node import eventually

FREQUENT_SNAPSHOTS = {"KEYSTEAD_TEST_SNAPSHOT_EVERY": "25"}


def overwrite(path, position):
    with path.open("r+b") as file:
        file.seek(position)
        file.write(b"damage" * 8)


def damage_log_of(node):
    """Damages only the log's tables, because a node stops if it cannot update the state's."""
    # Each table has the name of its column family.
    tables = [table for table in node.data.glob("db/*.sst") if b"raft_log" in table.read_bytes()]
    assert tables
    for table in tables:
        overwrite(table, 200)


def move_logs_into_tables(cluster):
    """A restart flushes the log into table files, so a leader must read it from the disk."""
    cluster.stop()
    cluster.start()


def test_a_leader_with_a_damaged_log_hands_over_and_keeps_its_vote():
    with running({"cluster": HEAL}) as cluster:
        await_version_13(cluster)
        key = new_key(cluster.leader)
        move_logs_into_tables(cluster)
        leader = cluster.await_leader()
        healing = cluster.followers[0]
        damage_log_of(leader)
        zero_manifest(healing)
        healing.start()
        await_voters(cluster.nodes)
        for node in cluster.nodes:
            node.client().encrypt(KeyId=key, Plaintext=b"serves")
        cluster.kill()


@pytest.mark.slow
def test_two_members_with_damaged_logs_serve_and_stop_handing_over():
    with running({"cluster": HEAL}) as cluster:
        await_version_13(cluster)
        key = new_key(cluster.leader)
        move_logs_into_tables(cluster)
        cluster.await_leader()
        healing = cluster.followers[0]
        damaged = cluster.others(healing)
        for node in damaged:
            damage_log_of(node)
        zero_manifest(healing)
        healing.launch()

        def have_both_led():
            return len(health.findings(damaged[0], "DatabaseDamaged")) == len(damaged)

        eventually(have_both_led, SETTLE_SECONDS, cluster.last_words)
        for node in damaged:
            node.client().encrypt(KeyId=key, Plaintext=b"serves")
            new_key(node)
        assert sum(node.output().count("this log is damaged") for node in damaged) <= 1
        cluster.kill()


def damage_snapshot_of(node):
    while not list(node.data.glob("snapshots/*.snapshot")):
        new_key(node)
    [snapshot] = node.data.glob("snapshots/*.snapshot")
    overwrite(snapshot, snapshot.stat().st_size // 2)


def test_a_leader_replaces_a_damaged_snapshot_that_a_member_needs():
    with running({"cluster": HEAL}, FREQUENT_SNAPSHOTS) as cluster:
        await_version_13(cluster)
        key = new_key(cluster.leader)
        healing = cluster.followers[0]
        damage_snapshot_of(cluster.leader)
        zero_manifest(healing)
        healing.start()
        await_voters(cluster.nodes)
        healing.client().encrypt(KeyId=key, Plaintext=b"healed")


@pytest.mark.slow
def test_a_leader_that_cannot_replace_its_damaged_snapshot_goes_on_serving():
    with running({"cluster": HEAL}, FREQUENT_SNAPSHOTS) as cluster:
        await_version_13(cluster)
        leader = cluster.leader
        healing = cluster.followers[0]
        damage_snapshot_of(leader)
        obstacle = leader.data / "snapshots/draft.tmp"
        obstacle.mkdir()
        zero_manifest(healing)
        healing.launch()

        def has_tried_or_lost_the_lead():
            return "cannot replace the damaged snapshot" in leader.output() or healing.is_ready

        eventually(has_tried_or_lost_the_lead, SETTLE_SECONDS, cluster.last_words)
        key = new_key(leader)
        obstacle.rmdir()
        eventually(lambda: healing.is_ready, SETTLE_SECONDS, cluster.last_words)
        healing.client().encrypt(KeyId=key, Plaintext=b"healed")

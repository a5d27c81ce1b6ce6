"""Members with slow disks, or far apart, replace a lost leader."""

import pytest
from cluster.election_runs import replace_leader
from support.slow_machines import slow_cluster


def test_a_leader_is_elected_on_slow_disks():
    with slow_cluster(sync_ms=250) as cluster:
        replace_leader(cluster)
        for node in cluster.running:
            assert node.client().create_key()["KeyMetadata"]["Enabled"]
            quick = node.metric('keystead_raft_sync_duration_seconds_bucket{le="0.1"}')
            assert node.metric("keystead_raft_sync_duration_seconds_count") >= quick + 3


@pytest.mark.parametrize(
    "round_trip_ms, settings",
    [(150, {}), pytest.param(400, {"election_timeout": "2s"}, marks=pytest.mark.slow)],
)
def test_a_leader_is_elected_between_distant_sites(round_trip_ms, settings):
    with slow_cluster(round_trip_ms=round_trip_ms, **settings) as cluster:
        replace_leader(cluster)
        for node in cluster.running:
            assert node.client().create_key()["KeyMetadata"]["Enabled"]
            assert node.metric("keystead_raft_round_trip_seconds") >= round_trip_ms / 1000

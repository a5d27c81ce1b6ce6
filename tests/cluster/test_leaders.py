"""What nodes tell of leaders and of a lost quorum."""

import json
import time

import pytest
from support.cluster import running
from support.expect import refused
from support.node import eventually

PATIENCE_SECONDS = 60


def lines(node, text):
    return [line for line in node.output().splitlines() if text in line]


@pytest.fixture(scope="module")
def cluster():
    with running() as cluster:
        yield cluster


def test_a_new_leader_is_one_line(cluster):
    leader = cluster.await_leader()
    successor = cluster.followers[0]
    before = [len(lines(node, "the cluster has a new leader")) for node in cluster.nodes]
    leader.done("cluster", "transfer-leader", successor.name)
    eventually(lambda: successor.leads, PATIENCE_SECONDS, cluster.describe)
    for node, told in zip(cluster.nodes, before, strict=True):
        eventually(
            lambda node=node, told=told: len(lines(node, "the cluster has a new leader")) > told,
            PATIENCE_SECONDS,
            node.last_words,
        )
    # Time for a line too many.
    time.sleep(1)
    for node, told in zip(cluster.nodes, before, strict=True):
        now = lines(node, "the cluster has a new leader")
        assert len(now) == told + 1
        assert f'"name":"{successor.name}"' in now[-1]


def test_the_status_names_the_version_and_the_build_of_each_member(cluster):
    node = cluster.followers[0]
    own = json.loads(node.done("status", "--output", "json"))
    wanted = [(own["Version"], own["Commit"])] * len(cluster.nodes)

    def shown():
        return [(one.get("Version"), one.get("Commit")) for one in node.members().values()]

    eventually(lambda: shown() == wanted, PATIENCE_SECONDS, cluster.describe)


def test_without_a_quorum_nothing_is_changed(cluster):
    node, *others = cluster.nodes
    for other in others:
        other.pause()
    try:
        text = "The request was not carried out: the cluster has no leader with a quorum."
        with refused("KMSInternalException", text, status=500):
            node.client().create_key()
    finally:
        for other in others:
            other.resume()


def test_an_orderly_stop_logs_no_error(cluster):
    # Members that join at the same time make openraft log an error, and try again.
    before = {node.name: lines(node, '"level":"ERROR"') for node in cluster.nodes}
    for node in [cluster.await_leader(), *cluster.followers]:
        assert node.stop() == 0
    for node in cluster.nodes:
        assert lines(node, '"level":"ERROR"') == before[node.name]

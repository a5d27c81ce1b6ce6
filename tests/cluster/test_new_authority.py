"""The authority of the members' certificates is replaced while the cluster serves."""

import shutil
import subprocess

import pytest
from cluster.peers import context, is_served, said
from support.cluster import running
from support.node import binary, clean_environment, eventually
from support.writers import await_more, check_opens, writing

PATIENCE_SECONDS = 30


def authority(node):
    return (node.data / "peer" / "authority.crt").read_text()


def rotation(node):
    return subprocess.Popen(
        [binary(), "cluster", "rotate-authority", "--config", node.configuration],
        env=clean_environment(**node.environment),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


@pytest.fixture(scope="module")
def cluster():
    with running() as cluster:
        yield cluster


@pytest.mark.slow
def test_while_the_cluster_serves(cluster, tmp_path):
    node, away = cluster.await_leader(), cluster.followers[0]
    before = authority(node)
    stolen = shutil.copytree(away.data / "peer", tmp_path / "stolen")
    with writing(node) as written:
        assert away.stop() == 0
        command = rotation(node)
        # Whoever is away must not be left behind.
        assert command.stderr.readline() == f"Waiting for: {away.name}\n"
        assert command.poll() is None and before in authority(node)
        away.start()
        printed, errors = command.communicate(timeout=PATIENCE_SECONDS)
        assert command.returncode == 0, errors
        assert "new authority" in printed
        await_more(written)
    after = authority(node)
    assert after != before and after.count("BEGIN") == 1
    for each in cluster.nodes:
        eventually(lambda each=each: authority(each) == after, PATIENCE_SECONDS, each.last_words)

    # What was signed before opens no door any more.
    own = context()
    own.load_cert_chain(stolen / "node.crt", stolen / "node.key")
    assert not is_served(said(node, own))
    fresh = context()
    fresh.load_cert_chain(away.data / "peer" / "node.crt", away.data / "peer" / "node.key")
    assert is_served(said(node, fresh))

    for each in cluster.nodes:
        each.restart()
        cluster.settle()
    for each in cluster.nodes:
        check_opens(each, written[:20])


def test_a_new_member_joins_afterwards(cluster):
    newcomer = cluster.add(len(cluster.nodes) + 1).configure()
    newcomer.start()
    eventually(
        lambda: newcomer.node_id in cluster.await_leader().polled_members(),
        PATIENCE_SECONDS,
        cluster.describe,
    )

"""Two of three disks return from snapshots. No node serves the older history in silence."""

import json
import shutil
import time
from functools import partial

import pytest
from support import health
from support.cluster import Member, running
from support.expect import refused
from support.node import START_SECONDS, eventually

pytestmark = pytest.mark.core

PATIENCE_SECONDS = 30
# The leader tells all members once a second what each has acknowledged.
BROADCAST_SECONDS = 2.5
ROLLED_BACK = "the disk of this node was rolled back"


class Disaster:
    """All nodes are stopped. Only the intact one knows of a new, a rotated and a disabled key."""

    def __init__(self, cluster):
        self.cluster, (self.intact, *self.rolled_back) = cluster, cluster.nodes
        self.disabled, _ = new_ciphertext(self.intact)
        self.shared, _ = new_ciphertext(self.intact)
        cluster.stop()
        for node in self.rolled_back:
            shutil.copytree(node.data, node.folder / "snapshot")
        cluster.start()
        self.intact.client().disable_key(KeyId=self.disabled)
        self.key, self.blob = new_ciphertext(self.intact)
        kms = self.intact.client()
        kms.rotate_key_on_demand(KeyId=self.shared)
        self.rotated_blob = kms.encrypt(KeyId=self.shared, Plaintext=b"secret")["CiphertextBlob"]
        time.sleep(BROADCAST_SECONDS)
        cluster.stop()
        for node in self.rolled_back:
            node.empty()
            (node.folder / "snapshot").rename(node.data)

    def assert_recovered(self):
        kms = self.intact.start().client()
        assert kms.decrypt(CiphertextBlob=self.blob)["Plaintext"] == b"secret"
        with refused("DisabledException"):
            kms.encrypt(KeyId=self.disabled, Plaintext=b"secret")


@pytest.fixture
def disaster(own_cluster):
    return Disaster(own_cluster)


def new_ciphertext(node):
    kms = node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return key, kms.encrypt(KeyId=key, Plaintext=b"secret")["CiphertextBlob"]


def await_refusal_of_disk(node):
    def has_ended():
        assert not node.is_ready
        return not node.is_running

    eventually(has_ended, START_SECONDS, node.last_words)
    assert node.process.returncode == 1 and ROLLED_BACK in node.last_words()


def await_fork(node):
    def knows():
        done = node.run("status", "--output", "json")
        regions = json.loads(done.stdout)["Regions"] if done.returncode == 0 else []
        return any(region.get("ForkWitness") for region in regions)

    eventually(knows, PATIENCE_SECONDS, node.last_words)
    assert node.get("readyz") == 503 and node.status()["DivergedIndex"] is None
    assert node.metric(f'keystead_history_forked{{region="{node.cluster.region}"}}') == 1
    with refused("ServiceUnavailableException", status=503):
        node.client().list_keys()


def test_a_rolled_back_disk_stays_refused_when_its_witness_is_gone(disaster):
    intact, nodes = disaster.intact, disaster.rolled_back
    intact.launch()
    for node in nodes:
        node.launch()
        await_refusal_of_disk(node)
    assert intact.stop() == 0
    for node in nodes:
        node.launch()
    for node in nodes:
        await_refusal_of_disk(node)

    files = {file: file.stat().st_mtime_ns for file in nodes[0].data.rglob("*")}
    health.see_stopped(nodes[0], "RolledBack")
    health.see_stopped(intact, "NoAnswer")
    assert files == {file: file.stat().st_mtime_ns for file in nodes[0].data.rglob("*")}
    done = nodes[0].run("cluster", "recover", "--yes")
    assert done.returncode == 1 and "was rolled back from log entry" in done.stderr
    intact.done("cluster", "recover", "--yes")
    disaster.assert_recovered()
    nodes[0].done("recover", "--yes")
    health.see_stopped_end(nodes[0].start(), "RolledBack")
    disaster.cluster.nodes[:] = [intact, nodes[0]]


@pytest.mark.parametrize("writes", [0, 20])
def test_all_members_stop_at_a_fork_and_both_histories_survive(disaster, writes):
    cluster, intact, (first, second) = disaster.cluster, disaster.intact, disaster.rolled_back
    for node in first, second:
        node.launch()
    cluster.settle()
    forked_keys = [new_ciphertext(first)[0] for _ in range(writes)]
    intact.launch()
    for node in cluster.nodes:
        await_fork(node)
    assert intact.situations() == ["Forked"]
    health.see(intact, "Forked")
    for choice in [], ["--from", first.name, "--yes"]:
        done = intact.run("cluster", "repair", *choice)
        assert done.returncode == 1 and "different histories" in done.stderr

    # The majority does not go on when the witness is gone.
    cluster.stop()
    for node in first, second:
        node.launch()
    for node in first, second:
        await_fork(node)
    cluster.stop()

    assert first.situations() == ["Forked"]
    [ours], [theirs] = (node.data.glob("diverged-*.backup") for node in (intact, first))
    differences = intact.done("backup", "compare", ours, theirs)
    assert all(key in differences for key in (disaster.key, *forked_keys))
    done = intact.run("cluster", "recover", "--yes")
    assert done.returncode == 1 and "--choose-this-state" in done.stderr
    intact.done("cluster", "recover", "--choose-this-state", "--yes")
    disaster.assert_recovered()
    for node in first, second:
        node.data.rename(node.folder / "kept")
    assert intact.situations() == ["Serving"]
    health.see_stopped(first, "Empty")
    health.see_end(intact, "Forked")
    cluster.start()
    assert first.client().decrypt(CiphertextBlob=disaster.blob)["Plaintext"] == b"secret"


def test_both_sides_name_the_other_incarnation():
    with running() as cluster:
        recovered, *old = cluster.nodes
        cluster.stop()
        recovered.done("cluster", "recover", "--yes")
        recovered.start()
        for node in old:
            node.launch()

        def knows(node, other):
            return node.status()["OtherIncarnations"] == [other.status()["Incarnation"]]

        eventually(lambda: all(node.is_ready for node in old), PATIENCE_SECONDS, cluster.describe)
        for node, other in (recovered, old[0]), (old[0], recovered), (old[1], recovered):
            eventually(partial(knows, node, other), PATIENCE_SECONDS, node.last_words)
            assert node.metric(f'keystead_other_incarnations{{region="{cluster.region}"}}') == 1
            assert node.situations() == ["OtherIncarnation"]
        health.see(recovered, "OtherIncarnation")


@pytest.mark.parametrize(("replaced", "moves"), [(1, False), (3, False), (1, True)])
def test_a_fork_is_found_although_the_snapshots_are_older_than_members(replaced, moves):
    """The two sides do not know each other's node ids, or take them for removed."""
    with running() as cluster:
        intact, *rolled_back = cluster.nodes
        cluster.stop()
        for node in rolled_back:
            shutil.copytree(node.data, node.folder / "snapshot")
        cluster.start()
        for node in cluster.nodes[:replaced]:
            assert node.stop() == 0
            node.empty()
            if moves:
                node.ports["peers"] = Member(cluster, 9).ports["peers"]
                node.configure()
            cluster.start()
        new_ciphertext(intact)
        cluster.stop()
        for node in rolled_back:
            node.empty()
            (node.folder / "snapshot").rename(node.data)
            node.launch()
        cluster.settle()
        new_ciphertext(rolled_back[0])
        intact.launch()
        for node in cluster.nodes:
            await_fork(node)

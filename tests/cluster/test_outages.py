"""Nodes that are paused, killed and restarted: requests wait, are refused in time, or go on."""

import importlib
import threading
import time

import boto3
import pytest
from botocore.exceptions import ClientError
from support.cluster import SETTLE_SECONDS, running
from support.filler import fill
from cluster.load import Load
from support.node import ACCOUNT, REGION, eventually
from support.protos import PACKAGE, generated, message
from cluster.service import Service
from cluster.snapshots import SNAPSHOT_EVERY, SNAPSHOTS
from support.cluster_fixtures import cluster_key  # noqa: F401

# For so long a request waits for a leader; a node that had none for longer says so at once.
PATIENCE_SECONDS = 3
OUTAGE_SECONDS = 10
# A call that takes so long has waited for a leader.
WAITED_SECONDS = PATIENCE_SECONDS - 0.5
# Shorter than the patience, with time for an election.
HICCUP_SECONDS = 1.5
EXPLANATION = "the cluster has no leader with a quorum"
WRITERS = 64
INSTALLED = "keystead_raft_snapshots_installed_total"


@pytest.fixture
def kms(cluster):
    """Of a cluster that has got over the test before."""
    return cluster.settle().nodes[0].client()


def paused(nodes):
    for node in nodes:
        node.pause()


def killed(nodes):
    for node in nodes:
        node.kill()


def healed(cluster):
    for node in cluster.nodes:
        if node.is_running:
            node.resume()
        else:
            node.launch()


def timed(call):
    """How long a call took, and its error; None for a call that succeeded."""
    began = time.monotonic()
    try:
        call()
        error = None
    except ClientError as caught:
        error = caught.response
    return time.monotonic() - began, error


def check_unavailable(error):
    assert error["ResponseMetadata"]["HTTPStatusCode"] == 500
    assert error["Error"]["Code"] == "KMSInternalException"
    assert EXPLANATION in error["Error"]["Message"]


class TestQuorumLost:
    @pytest.mark.matrix
    @pytest.mark.parametrize(
        "lose, survivor",
        [(paused, "leader"), (killed, "follower"), (paused, "follower"), (killed, "leader")],
    )
    def test_is_told_in_time_and_heals_by_itself(self, cluster, kms, lose, survivor):
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        leader = cluster.await_leader()
        left = leader if survivor == "leader" else cluster.followers[0]
        client, process = left.client(), left.process
        calls = {
            "read": lambda: client.describe_key(KeyId=key),
            "mutation": lambda: client.update_key_description(KeyId=key, Description="x"),
        }
        began = time.monotonic()
        lose(cluster.others(left))
        try:
            seconds, error = timed(calls["read"])
            check_unavailable(error)
            assert time.monotonic() - began >= WAITED_SECONDS and seconds < 2 * PATIENCE_SECONDS
            took = []
            while not took or time.monotonic() - began < OUTAGE_SECONDS:
                for call in calls.values():
                    seconds, error = timed(call)
                    check_unavailable(error)
                    took.append(seconds)
            # Only the first call waits for a leader.
            took.sort()
            median = took[len(took) // 2]
            print(f"{len(took)} refused: median {median:.3f} s, at most {took[-1]:.3f} s")
            assert median < PATIENCE_SECONDS / 4 and took[-1] < WAITED_SECONDS, took
            assert left.get("healthz") == 200 and left.get("readyz") == 503
        finally:
            healed(cluster)
        eventually(lambda: timed(calls["mutation"])[1] is None, SETTLE_SECONDS, cluster.describe)
        cluster.settle()
        for node in cluster.nodes:
            assert node.client().describe_key(KeyId=key)["KeyMetadata"]["Description"] == "x"
        assert left.process is process and left.is_running

    def test_a_short_loss_is_waited_for(self, cluster, kms, key):
        for _ in range(5):
            left = cluster.settle().await_leader()
            change = left.client().update_key_description
            paused(cluster.others(left))
            began = time.monotonic()
            threading.Timer(HICCUP_SECONDS, healed, [cluster]).start()
            seconds, error = timed(lambda: change(KeyId=key, Description="y"))
            # On a busy machine, the election may take longer than a call waits.
            if error is None or seconds < WAITED_SECONDS:
                break
        assert error is None and time.monotonic() - began >= HICCUP_SECONDS, (seconds, error)


class TestRestarts:
    @pytest.mark.core
    def test_all_together_after_a_power_cut(self, cluster, kms, key):
        blob = kms.encrypt(KeyId=key, Plaintext=b"before")["CiphertextBlob"]
        cluster.kill()
        began = time.monotonic()
        cluster.start()
        for node in cluster.nodes:
            assert node.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"before"
            node.client().tag_resource(KeyId=key, Tags=[{"TagKey": "a", "TagValue": node.name}])
        print(f"all serve after {time.monotonic() - began:.1f} s")

    @pytest.mark.slow
    def test_one_after_the_other_under_load(self, cluster):
        """Through one address, with the retries that boto3 has by itself: nobody notices."""
        with Service("127.0.0.1", 0, ready(cluster)) as service:
            load = Load(lambda: default_client(cluster, service.port))
            with load.running():
                for node in cluster.nodes:
                    assert node.stop() == 0, node.output()
                    load.advance()
                    node.start()
                    load.advance()
                    cluster.await_leader()


def ready(cluster):
    """Gives the addresses of the nodes that say that they are ready, as a balancer hears it."""
    return lambda: [("localhost", node.port) for node in cluster.nodes if node.is_ready]


def default_client(cluster, port):
    """A boto3 client as it is, at one address for all nodes."""
    key, secret = cluster.accounts[ACCOUNT]
    return boto3.session.Session().client(
        "kms",
        region_name=REGION,
        endpoint_url=f"https://localhost:{port}",
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        verify=str(cluster.bundle),
    )


@pytest.fixture
def forgetful():
    """A cluster that makes snapshots often."""
    with running(environment=SNAPSHOTS) as cluster:
        yield cluster


def test_a_node_that_missed_much_gets_a_snapshot(forgetful, generated):
    cluster = forgetful
    leader, away = cluster.await_leader(), cluster.followers[0]
    kms, missed = leader.client(), SNAPSHOT_EVERY * 6 // 5
    keys = [kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(WRITERS)]
    tag = {"tags": [{"tag_key": "a", "tag_value": "b"}]}
    importlib.import_module(f"{PACKAGE}.tags_pb2")
    messages = [message("TagResourceRequest")(key_id=key, **tag) for key in keys]
    messages = [message.SerializeToString() for message in messages]
    away.kill()
    before = leader.status()["AppliedIndex"]
    fill(leader, "TagResource", messages, missed)
    assert leader.status()["AppliedIndex"] - before >= missed
    # The leader makes its snapshot, and then purges its log, in the background.
    eventually(
        lambda: (leader.status()["PurgedIndex"] or 0) > before, SETTLE_SECONDS, leader.status
    )
    late = leader.client().create_key()["KeyMetadata"]["KeyId"]
    away.start()
    assert away.metric(INSTALLED) >= 1
    assert away.client().list_resource_tags(KeyId=keys[-1])["Tags"]
    assert away.client().describe_key(KeyId=late)
    cluster.settle()

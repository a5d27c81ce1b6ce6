"""After a loss or a restore, an operator acknowledges the gap, and scripts work again."""

import collections
import json
import shutil

from audit.coverage_runs import PATIENCE_SECONDS, trail_of
from support.audit_answers import console
from support.audit_trail import exported, in_file, keystead, lookup, records_in
from support.bucket import bucket
from support.cluster import running
from support.node import eventually

REASON = "the disk failed, ticket 4711"


def open_gaps(node):
    """Returns the ids of the gaps that nobody has acknowledged."""
    command = "audit", "gaps", "--output", "json"
    eventually(
        lambda: node.run(*command).returncode != 1, PATIENCE_SECONDS, lambda: node.run(*command)
    )
    gaps = json.loads(node.done(*command))["Gaps"]
    return [gap["Id"] for gap in gaps if "Acknowledged" not in gap["Parts"][0]]


def acknowledge_all(node):
    assert node.run("audit", "verify").returncode == 1
    for gap in open_gaps(node):
        node.done("audit", "acknowledge", gap, "--reason", REASON)
    node.done("audit", "verify")


def answers(node, key):
    return [
        node.run("audit", "search"),
        node.run("audit", "export", "--since", "1h"),
        node.run("audit", "verify"),
        keystead("key", "usage", key, env=node.shell()),
    ]


def lose(node, key):
    node.client().encrypt(KeyId=key, Plaintext=b"x")
    node.kill()
    shutil.rmtree(node.folder)
    node.configure().start()
    eventually(lambda: len(node.polled_members()) == 3, PATIENCE_SECONDS, node.last_words)


def test_an_acknowledgement_covers_one_loss_of_a_member():
    with running() as cluster:
        leader = cluster.await_leader()
        lost, other = cluster.others(leader)
        key = leader.client().create_key()["KeyMetadata"]["KeyId"]
        lose(lost, key)
        [gap] = open_gaps(leader)
        assert {done.returncode for done in answers(other, key)} == {1}
        assert lost.name in other.done("audit", "acknowledge", gap, "--reason", REASON)

        [record] = exported(leader, "--operation", "AcknowledgeAuditGap")
        assert record["requestParameters"] == {"gapId": gap, "reason": REASON}
        assert lost.name in record["responseElements"]["gaps"][0]
        assert record["additionalEventData"]["keysteadChange"]
        operator = record["userIdentity"]["principalId"]
        [named] = json.loads(leader.done("audit", "search", "--output", "json"))["Gaps"]
        words = f"acknowledged by {operator} at {named['Acknowledged']['Time']}: {REASON}"
        for done in answers(lost, key):
            assert done.returncode == 0 and words in done.stderr, done
        assert words in leader.done("report")
        with console(leader.shell()) as get:
            assert words in get(f"audit?key={key}") and words in get(f"key?id={key}")
        [event] = records_in(lookup(leader.client("cloudtrail"), "EventName", "Decrypt"))
        assert event["serviceEventDetails"]["reason"] == REASON

        lose(lost, key)
        [later] = open_gaps(leader)
        assert later != gap
        assert {done.returncode for done in answers(other, key)} == {1}


def test_a_member_that_lost_only_its_audit_directory():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        node.client().create_key()
        trace = "audit", "trace", "AKIA" + "X" * 16
        assert "check its spelling" in node.run(*trace).stderr
        assert node.stop() == 0
        shutil.rmtree(trail_of(node))
        node.start().client().list_keys()
        acknowledge_all(node)
        done = node.run(*trace)
        assert done.returncode == 1 and "its calls may be in the gaps" in done.stderr


def test_a_restore_that_keeps_the_trail_repeats_no_change():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        backup = cluster.folder / "backup"
        node.client().create_key()
        node.done("backup", "create", backup)
        assert node.stop() == 0
        shutil.rmtree(node.data)
        node.done("backup", "restore", backup, "--yes")
        node.start()
        eventually(lambda: node.metric("keystead_audit_waiting_changes") == 0, 60, node.last_words)
        names = collections.Counter(record["eventName"] for record in in_file(node))
        assert (names["CreateKey"], names["RestoreBackup"]) == (1, 1)
        acknowledge_all(node)


def test_a_lost_audit_directory_whose_records_are_in_s3(tmp_path):
    credentials = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    with bucket(tmp_path) as store:
        audit = {"deliver_to": "s3://kept/trail", "deliver_every": "1s"}
        audit |= {"s3_endpoint": store.endpoint, "s3_region": "us-east-1"}
        with running({"audit": audit}, credentials, size=1) as cluster:
            [node] = cluster.nodes
            node.client().create_key()
            node.client().list_keys()
            eventually(
                lambda: any(tmp_path.rglob("*Digest*.gz")), PATIENCE_SECONDS, node.last_words
            )
            assert node.stop() == 0
            shutil.rmtree(trail_of(node))
            node.start().client().list_keys()
            acknowledge_all(node)

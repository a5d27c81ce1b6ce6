"""Records and counts outlive members, or the answers name what is missing."""

import json
import shutil
import time

import grpc
import pytest
from audit import coverage_runs
from audit.coverage_runs import PATIENCE_SECONDS, trail_of
from support.audit_answers import FAKETIME, in_text, key_usage, tailing
from support.audit_trail import (
    exported,
    keystead,
    make_noise,
    output,
    record_of,
    request_id,
    request_ids,
)
from support.cluster import running
from support.cluster_fixtures import cluster_key, cluster_kms  # noqa: F401
from support.expect import refused
from support.node import eventually
from support.people import new_user
from support.releases import WITH_SIGNED_TRAIL
from support.sealing import unformed

needs_faketime = pytest.mark.skipif(FAKETIME is None, reason="libfaketime is not installed")


def use_new_key(node):
    kms = node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return key, request_id(kms.encrypt(KeyId=key, Plaintext=b"x"))


def replace(node):
    shutil.rmtree(node.folder)
    node.configure().start()
    eventually(lambda: len(node.polled_members()) == 3, PATIENCE_SECONDS, node.last_words)


@needs_faketime
def test_each_call_is_in_every_answer_or_in_a_gap():
    steps = ["crash", "remove", "flood", "replace_stopped", "recover", "restore"]
    tally = coverage_runs.run(1, steps)
    assert tally["shown"] and tally["in_gaps"]


@needs_faketime
@pytest.mark.release
@pytest.mark.matrix
@pytest.mark.parametrize("release", WITH_SIGNED_TRAIL, ids=str)
def test_an_upgrade_counts_the_earlier_uses_and_leaves_no_gap(release):
    assert coverage_runs.run(2, ["rotate_root", "remove"], release)["in_gaps"] == 0


@pytest.mark.release
@pytest.mark.matrix
@pytest.mark.parametrize("release", WITH_SIGNED_TRAIL, ids=str)
def test_a_release_reads_the_trail_after_a_rollback(release):
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = release.program()
        node, old, _ = cluster.form().nodes
        requests = []
        for program in None, None, release.program():
            node.program = program
            requests.append(use_new_key(node.restart())[1])
            for asked in node, old:
                assert request_ids(exported(asked, "--operation", "Encrypt")) == requests
            eventually(
                lambda: old.run("audit", "verify").returncode == 0,
                PATIENCE_SECONDS,
                lambda: old.run("audit", "verify"),
            )


def test_changes_and_counts_outlive_all_members():
    with running() as cluster:
        key, _ = use_new_key(first := cluster.nodes[0])
        time.sleep(2)
        eventually(lambda: not first.metric("keystead_audit_waiting_changes"), 60, first.last_words)
        for node in cluster.nodes:
            assert node.stop() == 0
            replace(node)
            own = ["audit", "export", "--directory", trail_of(node), "--operation", "CreateKey"]
            eventually(lambda own=own: key in keystead(*own).stdout, 60, node.last_words)
        assert key_usage(first.shell(), key) == (1, [])
        done = first.run("audit", "verify")
        assert done.returncode == 1 and done.stderr.count("has left the cluster") == 3
        time.sleep(3)
        first.done("audit", "verify", "--since", "1s")


def take_step(asked, member, step):
    """One call of `cluster remove`. The JSON is field 2 of the admin API's request."""
    text = json.dumps({"handOver": {"member": member.name, "step": step}}).encode()
    options = [("grpc.default_authority", "admin")]
    with grpc.insecure_channel(f"unix://{asked.data}/admin.sock", options) as channel:
        call = channel.unary_unary("/keystead.admin.v1.Admin/Audit")
        assert b'"failure":null' in call(bytes([0x12, len(text)]) + text)


def test_a_member_serves_again_if_its_removal_does_not_follow(cluster):
    leader, node = cluster.await_leader(), cluster.followers[0]
    key, request = use_new_key(node)
    leader.lead()
    for step in "copy", "close", "finish":
        take_step(leader, node, step)
    with refused("KMSInternalException", status=500):
        node.client().encrypt(KeyId=key, Plaintext=b"x")
    eventually(lambda: not node.is_ready, 20, node.last_words)
    take_step(leader, node, "cancel")
    later = request_id(node.client().encrypt(KeyId=key, Plaintext=b"x"))
    assert request_ids(exported(leader, "--key", key, "--operation", "Encrypt")) == [request, later]
    assert key_usage(leader.shell(), key) == (2, [])


def test_a_record_names_the_host_the_member_and_the_grant(cluster, kms, key):
    node, user = cluster.nodes[1], new_user(cluster.nodes[1])
    grant = kms.create_grant(KeyId=key, GranteePrincipal=user.arn, Operations=["Decrypt"])
    blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    record = record_of(node, user.client().decrypt(CiphertextBlob=blob))
    assert record["tlsDetails"]["clientProvidedHostHeader"] == f"localhost:{node.port}"
    data = record["additionalEventData"]
    assert (data["keysteadNode"], data["keysteadGrants"]) == (node.name, [grant["GrantId"]])


def test_tail_and_proofs_follow_a_trail_through_removals():
    with running() as cluster:
        leader, requests = cluster.await_leader(), set()
        with tailing(leader, "--operation", "Encrypt") as printed:
            for node in [*cluster.followers, cluster.add(4).configure().start()]:
                leader.lead()
                requests.add(use_new_key(node)[1])
                assert (
                    "now has the audit trail"
                    in leader.answer("cluster", "remove", node.name).stderr
                )
                node.kill()
            eventually(lambda: in_text(printed()) == (requests, []), 30, printed)
        records = exported(leader, "--operation", "Encrypt")
        assert set(request_ids(records)) == requests
        assert all(leader.done("audit", "prove", record["eventID"]) for record in records)
        assert len(json.loads(leader.done("audit", "verify", "--output", "json"))["Trails"]) == 4
        max(trail_of(leader).glob("inherited/*/requests/*.jsonl*")).write_text("{}\n")
        assert leader.run("audit", "verify").returncode == 1


def test_a_removal_without_room_says_what_is_lost_and_a_copy_brings_it_back():
    with running({"audit": {"max_size": "1MiB"}}) as cluster:
        leader, node = cluster.await_leader(), cluster.followers[0]
        key, request = use_new_key(node)
        for one in cluster.nodes:
            make_noise(one.client(), key, 560)
        leader.lead()
        said = leader.answer("cluster", "remove", node.name).stderr
        assert "it has room for" in said and "records that it has written since" in said
        assert node.stop() == 0
        assert "Encrypt 1" in output(keystead("key", "usage", key, env=leader.shell()))
        assert leader.run("audit", "export", "--id", request).returncode == 1
        leader.own = {"audit": {"max_size": "9MiB"}}
        leader.configure().restart()
        (trail_of(leader) / "inherited").mkdir()
        trail_of(node).rename(trail_of(leader) / "inherited/old")
        eventually(
            lambda: leader.run("audit", "verify").returncode == 0,
            30,
            lambda: leader.run("audit", "verify"),
        )
        assert request_ids(exported(leader, "--operation", "Encrypt")) == [request]


def test_after_a_restore_the_old_directory_brings_records_and_hides_no_new_change():
    with running(size=1) as cluster:
        [node], backup = cluster.nodes, cluster.folder / "backup"
        key, _ = use_new_key(node)
        node.done("backup", "create", backup)
        for _ in range(10):
            node.client().create_key()
        node.client().encrypt(KeyId=key, Plaintext=b"x")
        node.kill()
        old = trail_of(node).rename(cluster.folder / "old")
        shutil.rmtree(node.folder)
        node.configure().done("backup", "restore", backup, "--yes")
        new_key, _ = use_new_key(node.start())
        (trail_of(node) / "inherited").mkdir()
        old.rename(trail_of(node) / "inherited/old")
        eventually(lambda: key_usage(node.shell(), key)[0] == 2, 30, node.last_words)
        time.sleep(3)
        node.done("audit", "verify", "--since", "1s")
        eventually(lambda: not node.metric("keystead_audit_waiting_changes"), 60, node.last_words)
        joined = cluster.add(2).configure().start()
        own = ["audit", "export", "--directory", trail_of(joined), "--operation", "CreateKey"]
        eventually(lambda: new_key in keystead(*own).stdout, 60, joined.last_words)
        assert len(keystead(*own).stdout.splitlines()) == 2

"""`keystead health`. The tests of each feature provoke most of its conditions."""

import concurrent.futures
import contextlib
import json
import os
import threading

import pytest
from support import health, sealing
from support.certificates import DAY
from support.cluster import running
from support.node import Server, serving


@contextlib.contextmanager
def load(cluster):
    stop = threading.Event()

    def work(kms):
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        while not stop.wait(0.01):
            kms.generate_data_key(KeyId=key, KeySpec="AES_256")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [node.client(retries={"total_max_attempts": 5}) for node in cluster.nodes]
        workers = [pool.submit(work, kms) for kms in clients]
        try:
            yield
        finally:
            stop.set()
    for worker in workers:
        worker.result()


def problems_begun(node):
    """Leaves out what an election on a busy machine may cause for a moment."""
    lines = [line for line in node.output().splitlines() if "health condition began" in line]
    fields = [json.loads(line)["fields"] for line in lines]
    begun = {one["condition"] for one in fields if one["severity"] != "advice"}
    return begun - {"NoQuorum", "NotReady"}


def test_a_follower_answers_for_a_busy_cluster_and_for_a_sealed_member():
    with running() as cluster:
        asked, sealed = cluster.followers
        health.see_none(asked)
        before = {node.name: problems_begun(node) for node in cluster.nodes}
        with load(cluster):
            for node in cluster.nodes:
                health.see_none(node)
        for node in cluster.nodes:
            assert problems_begun(node) == before[node.name]
        assert health.ask(asked)["Asked"] == [node.name for node in cluster.nodes]
        printed = asked.done("health")
        assert printed.startswith("KEYSTEAD OK: ")
        assert "HealingOff on node-1, node-2, node-3 (advice)" in printed

        sealed.done("seal", "now")
        finding = health.see(sealed, "Sealed")
        assert asked.peers in health.ask(sealed)["NotAsked"][0]["Member"]
        assert health.see(asked, "MemberUnreachable")["Member"] == sealed.name
        assert [one["Member"] for one in health.ask(asked)["NotAsked"]] == [sealed.name]
        [situation] = health.diagnosis(asked)["Situations"]
        assert f"MemberUnreachable on {sealed.name}" in situation["Meaning"]
        assert "MemberUnreachable" in asked.run("cluster", "status").stderr
        page = health.console_page(asked)
        assert "needs attention" in page and "Does not answer" in page

        health.follow(sealed, finding)
        health.see_end(sealed, "Sealed")
        health.see_end(asked, "MemberUnreachable")
        health.see_none(asked)


def test_a_command_that_fails_exits_as_unknown(tmp_path):
    node = Server(tmp_path).configure()
    done = node.run("health")
    assert done.returncode == 3 and done.stdout.startswith("KEYSTEAD UNKNOWN: could not ask")
    assert "cannot connect" in health.ask(node)["NotAsked"][0]["Reason"]
    assert node.run("health", "--no-such-option").returncode == 3


@pytest.mark.slow
def test_advice_ends_with_each_precaution(tmp_path):
    with serving(tmp_path) as node:
        health.see(node, "DrillOverdue")
        assert node.run("health").returncode == 0
        assert node.run("backup", "record-drill").returncode == 0
        health.see_end(node, "DrillOverdue")

        health.see(node, "NoSpareSeal")
        sealing.add(node, "--shares", "2/3")
        health.see_end(node, "NoSpareSeal")

        health.see(node, "NoBackupCopy")
        health.see(node, "NoArchive")
        (tmp_path / "copies").mkdir()
        places = {"folder": str(tmp_path / "backups"), "copy_to": [str(tmp_path / "copies")]}
        node.settings["backup"] = places | {"archive": True}
        assert node.stop() == 0
        node.configure().start()
        health.see_end(node, "NoBackupCopy")
        health.see_end(node, "NoArchive")


@pytest.mark.slow
def test_a_cluster_grows_and_a_removed_member_says_why_it_is_not_ready():
    with running(size=2) as cluster:
        first = cluster.nodes[0]
        health.see(first, "TooFewVoters")
        third = cluster.add(3).configure().start()
        health.see_end(first, "TooFewVoters")
        first.done("cluster", "remove", third.name)
        assert "removed" in health.see(third, "NotReady")["Cause"]
        assert not health.findings(first, "NotReady")

        assert third.stop() == 0
        third.data.rename(third.folder / "kept")
        health.see_end(third.start(), "NotReady")


@pytest.mark.slow
def test_a_short_certificate_counts_only_when_its_renewal_is_overdue():
    with running(size=1) as cluster:
        [node] = cluster.nodes

        def install(left):
            issued = cluster.authority.issue(dns=["localhost"], begins=left - DAY, ends=left)
            issued.write(cluster.folder / "tls.crt", cluster.folder / "tls.key")

        install(DAY / 5)
        assert health.see(node, "CertificateExpires")["Severity"] == "Critical"
        install(DAY / 3)
        health.see_end(node, "CertificateExpires")


@pytest.mark.slow
def test_diagnose_ends_although_the_disk_does_not_answer(tmp_path):
    node = Server(tmp_path).initialise()
    [current] = (tmp_path / "data").rglob("CURRENT")
    current.unlink()
    os.mkfifo(current)
    health.see_stopped(node, "Unknown")


def test_a_stopped_node_with_files_that_cannot_be_read(tmp_path):
    node = Server(tmp_path).initialise()
    data = tmp_path / "data"
    with sealing.away(data):
        data.write_text("")
        health.see_stopped(node, "Unknown")
        data.unlink()
    health.see_stopped(node, "NoAnswer")
    health.see_stopped_end(node.start(), "Unknown")
    health.see_stopped_end(node, "NoAnswer")
    assert node.stop() == 0

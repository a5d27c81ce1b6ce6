"""The health conditions that a node finds in its own metrics, most of them after many minutes."""

import concurrent.futures
import contextlib
import os
import shutil

import pytest
from audit.coverage_runs import trail_of
from botocore.exceptions import ClientError
from support import health
from support.archive_sites import new_key
from support.bucket import NAME, bucket
from support.certificates import DAY
from support.cluster import running
from support.node import ACCOUNT, eventually
from support.sealing import away, seal_file
from support.slow_machines import slow_cluster

pytestmark = pytest.mark.slow

CREDENTIALS = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage"}


def await_metric(node, name, above):
    eventually(lambda: node.metric(f"keystead_{name}") > above, health.SECONDS, node.last_words)


def test_throttling(pass_minutes):
    with running({"request_quota": [{"account": ACCOUNT, "lists": 1}]}, size=1) as cluster:
        [node] = cluster.nodes
        kms = node.client()

        def flood():
            for _ in range(100):
                with contextlib.suppress(ClientError):
                    kms.list_keys()

        pass_minutes(node, 15, flood)
        assert health.see(node, "Throttling")["Subject"] == "quota"
        cluster.settings = {}
        pass_minutes(node.configure().restart(), 15, flood)
        health.see_end(node, "Throttling")


def test_frequent_elections(pass_minutes):
    with running(size=2) as cluster:
        node, other = cluster.nodes
        pass_minutes(node, 6, lambda: cluster.followers[0].lead())
        health.see(node, "FrequentElections")
        # Each member counts the elections, and must notice that the minutes pass.
        pass_minutes(node, 20, lambda: other.get("metrics"))
        health.see_end(node, "FrequentElections")


def test_a_slow_disk(pass_minutes):
    with slow_cluster(sync_ms=120, size=1) as cluster:
        [node] = cluster.nodes
        pass_minutes(node, 11, node.client().create_key)
        health.see(node, "SlowDisk")
        (cluster.folder / "sync-delay").write_bytes(b"")
        pass_minutes(node, 10, node.client().create_key)
        health.see_end(node, "SlowDisk")


@pytest.mark.slow
def test_old_backups_and_copies(pass_minutes, tmp_path):
    place = tmp_path / "copies"
    place.mkdir()
    backup = {"folder": str(tmp_path / "backups"), "copy_to": [str(place)], "every": "15s"}
    with running({"backup": backup}, size=1) as cluster:
        [node] = cluster.nodes
        node.await_logged("backup copied")
        with away(seal_file(node)), away(place):
            await_metric(node, "backup_restored_age_seconds", 30)
            await_metric(node, f'backup_copied_age_seconds{{place="{place}"}}', 30)
            pass_minutes(node, 16)
            health.see(node, "BackupOld")
            assert health.see(node, "BackupCopyOld")["Subject"] == str(place)
        health.see_end(node, "BackupOld")
        health.see_end(node, "BackupCopyOld")


@pytest.mark.long
def test_records_of_changes_wait_for_a_member(pass_minutes):
    with running() as cluster:
        node, absent = cluster.followers
        kms = node.client(retries={"total_max_attempts": 5})
        key = new_key(kms)
        assert absent.stop() == 0

        def change(number):
            kms.update_key_description(KeyId=key, Description=str(number))

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(change, range(10_001)))
        await_metric(node, "audit_waiting_changes", 10_000)
        pass_minutes(node, 11)
        health.see(node, "AuditChangesWait")
        absent.start()
        health.see_end(node, "AuditChangesWait", seconds=300)


@pytest.mark.slow
def test_records_are_dropped_before_their_delivery(clock, tmp_path):
    environment = CREDENTIALS | {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
    with bucket(tmp_path / "bucket") as storage, running({}, environment, size=1) as cluster:
        [node] = cluster.nodes
        health.see(node, "NoAuditDelivery")
        node.own["audit"] = {
            "deliver_to": f"s3://{NAME}/trail",
            "s3_endpoint": storage.endpoint,
            "deliver_every": "1s",
            "max_size": "1MiB",
        }
        kms = node.configure().restart().client()
        health.see_end(node, "NoAuditDelivery")
        eventually(storage.folder.exists, health.SECONDS, node.last_words)

        storage.writable = False
        key = new_key(kms)
        for _ in range(400):
            context = {"random": os.urandom(3000).hex()}
            kms.encrypt(KeyId=key, Plaintext=b"x", EncryptionContext=context)
        health.see(node, "AuditRecordsDropped")
        node.own["audit"]["max_size"] = "64MiB"
        assert node.stop() == 0
        storage.writable = True
        node.configure().start()
        health.see(node, "AuditDeliveryGap")
        health.see_end(node, "AuditRecordsDropped")
        clock.set(1.1 * DAY)
        health.see_end(node, "AuditDeliveryGap")


@pytest.mark.slow
def test_a_foreign_audit_file_and_a_lost_audit_volume(clock):
    with running({}, {"KEYSTEAD_TEST_CLOCK": str(clock.file)}, size=1) as cluster:
        [node] = cluster.nodes
        node.done("audit", "verify")
        foreign = trail_of(node) / "requests/000000000001.jsonl"
        foreign.write_text("This is no record.\n")
        health.see(node.restart(), "AuditDamaged")
        foreign.rename(node.folder / "kept")
        await_metric(node.restart(), "audit_bytes", 0)
        health.see_end(node, "AuditDamaged")

        assert node.stop() == 0
        shutil.rmtree(trail_of(node))
        health.see(node.start(), "AuditTreeRestarted")
        assert node.run("audit", "verify").returncode == 1
        # Each log has a tree. This reading dates both restarts before the jump.
        node.get("metrics")
        clock.set(1.1 * DAY)
        health.see_end(node, "AuditTreeRestarted")

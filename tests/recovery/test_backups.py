"""Backups that a node makes by itself, and restores on trial."""

import json
import os

import pytest
from support import health
from support.cluster import running
from support.importing import import_material, make_material, new_external_key
from support.node import eventually
from support.sealing import away, seal_file

PATIENCE_SECONDS = 60
KEPT = 2
MADE = "scheduled backup verified by a test restore"
# In seconds since 1970.
FUTURE = 1 << 32
SPECS = ["SYMMETRIC_DEFAULT", "HMAC_256", "ECC_NIST_P256", "ML_DSA_44", "RSA_2048"]
USAGES = {"HMAC_256": "GENERATE_VERIFY_MAC", "ECC_NIST_P256": "SIGN_VERIFY"}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("backups")


@pytest.fixture(scope="module")
def node(folder):
    settings = {"backup": {"folder": str(folder), "every": "1s", "keep": KEPT}}
    settings |= {"keys": {"erase_within": "4s"}}
    with running(settings, size=1) as cluster:
        [node] = cluster.nodes
        for spec in SPECS:
            usage = USAGES.get(spec, "SIGN_VERIFY" if "DSA" in spec else "ENCRYPT_DECRYPT")
            node.client().create_key(KeySpec=spec, KeyUsage=usage)
        yield node


def schedule(node):
    return json.loads(node.done("backup", "schedule", "--output", "json"))


def test_are_restored_on_trial_and_the_old_ones_go(node, folder):
    def several_were_made():
        return node.output().count(MADE) > KEPT

    eventually(several_were_made, PATIENCE_SECONDS, node.output)
    assert len(list(folder.glob("*.backup"))) <= KEPT + 1
    found = schedule(node)
    assert found["Folder"] == str(folder) and found["RestoredAgeSeconds"] < PATIENCE_SECONDS
    metric = "keystead_backup_restored_age_seconds"
    eventually(lambda: 0 < node.metric(metric) < PATIENCE_SECONDS, PATIENCE_SECONDS, node.output)


@pytest.mark.slow
def test_they_may_have_what_was_lost_since(node, folder):
    def status():
        return json.loads(node.done("key", "erasure-status", "--key-id", key, "--output", "json"))

    kms, made = node.client(), node.output().count(MADE)
    external = new_external_key(kms)
    import_material(kms, external, make_material("SYMMETRIC_DEFAULT"))
    key = external["KeyId"]
    eventually(lambda: node.output().count(MADE) > made + 1, PATIENCE_SECONDS, node.output)
    kms.delete_imported_key_material(KeyId=key)
    first = status()
    assert first["Copies"] and not first["Erased"]
    assert all(copy.startswith(str(folder)) for copy in first["Copies"])
    eventually(lambda: status()["Erased"], PATIENCE_SECONDS, status)
    assert status()["Copies"] == []


@pytest.mark.slow
def test_a_wrong_clock_does_not_end_them(node, folder):
    newest = max(folder.glob("*.backup"))
    _, region = newest.name.split("Z-")
    from_the_future = newest.rename(newest.with_name(f"9999-12-31T235959Z-{region}"))
    os.utime(from_the_future, (FUTURE, FUTURE))
    made = node.output().count(MADE)
    eventually(lambda: node.output().count(MADE) > made + 1, PATIENCE_SECONDS, node.output)


@pytest.mark.slow
def test_one_that_no_seal_opens_is_an_alarm(node, folder):
    failures = "keystead_backup_failures_total"
    with away(seal_file(node)):
        before = node.metric(failures)
        # One may have been on trial when the seal went.
        eventually(lambda: node.metric(failures) > before + 1, PATIENCE_SECONDS, node.output)
        assert "its test restore failed" in schedule(node)["Failure"]
        health.see(node, "BackupFails")
    assert list(folder.glob("*.samples"))
    eventually(lambda: schedule(node)["Failure"] is None, PATIENCE_SECONDS, node.output)
    health.see_end(node, "BackupFails")

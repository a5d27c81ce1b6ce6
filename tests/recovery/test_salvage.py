"""One cluster takes the keys that only a backup or the other side of a fork has."""

import json
import os
import shutil

import pytest
from recovery.test_forks import await_fork, disaster, new_ciphertext  # noqa: F401
from support.cluster import running
from support.expect import refused
from support.importing import import_material, make_material, new_external_key
from support.node import ACCOUNT
from support.sealing import seal_file


def salvage(node, source, *choice):
    return json.loads(node.done("cluster", "salvage", source, "--output", "json", *choice))


def work(node, shared):
    """Creates and rotates keys. Returns a ciphertext of each material."""
    kms, (own, first) = node.client(), new_ciphertext(node)
    blobs = [first]
    for key in own, shared:
        kms.rotate_key_on_demand(KeyId=key)
        blobs.append(kms.encrypt(KeyId=key, Plaintext=b"secret")["CiphertextBlob"])
    return own, blobs


@pytest.mark.parametrize("source", ["data directory", "backup"])
def test_after_a_fork_one_cluster_decrypts_for_both_sides(disaster, source):  # noqa: F811
    cluster, intact, (first, second) = disaster.cluster, disaster.intact, disaster.rolled_back
    for node in first, second:
        node.launch()
    cluster.settle()
    # Both sides get a second domain key, and the two differ.
    first.done("root", "rotate-domain-key")
    theirs, blobs = work(first, disaster.shared)
    first.client().disable_key(KeyId=disaster.shared)
    intact.launch()
    for node in cluster.nodes:
        await_fork(node)
    cluster.stop()
    intact.done("cluster", "recover", "--choose-this-state", "--yes")
    for node in first, second:
        node.data.rename(node.folder / "kept")
    cluster.start()
    intact.done("root", "rotate-domain-key")

    kept = first.folder / "kept"
    [file] = [kept] if source == "data directory" else kept.glob("diverged-*.backup")
    found = salvage(second, file)
    missing = {one["KeyId"]: (one["Missing"], one["Materials"]) for one in found["Missing"]}
    assert missing == {theirs: ("key", 2), disaster.shared: ("material", 1)}
    assert found["Revocations"] == [
        {"Kind": "key", "InSource": "disabled", "Name": disaster.shared}
    ]
    assert second.run("cluster", "salvage", file, "--all").returncode == 1
    salvage(second, file, "--all", "--yes")
    assert salvage(second, file)["Missing"] == []

    kms = intact.client()
    with refused("DisabledException"):
        kms.decrypt(CiphertextBlob=blobs[0])
    kms.enable_key(KeyId=theirs)
    for blob in *blobs, disaster.blob, disaster.rotated_blob:
        assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"secret"
    records = intact.done("audit", "export", "--operation", "SalvageKey")
    assert theirs in records and disaster.shared in records and ACCOUNT in records


@pytest.fixture
def node():
    with running(size=1) as cluster:
        yield cluster.nodes[0]


def test_what_was_deleted_on_purpose_must_be_named(node, tmp_path):
    kms, file = node.client(), tmp_path / "backup"
    metadata = new_external_key(kms)
    import_material(kms, metadata, make_material("SYMMETRIC_DEFAULT"))
    key = metadata["KeyId"]
    blob = kms.encrypt(KeyId=key, Plaintext=b"secret")["CiphertextBlob"]
    node.done("backup", "create", file)
    kms.delete_imported_key_material(KeyId=key)

    [loss] = salvage(node, file, "--all", "--yes")["Missing"]
    assert not loss["Chosen"] and "deleted on purpose" in loss["Note"]
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "PendingImport"
    salvage(node, file, "--key-id", key, "--yes")
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "Disabled"
    kms.enable_key(KeyId=key)
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"secret"


def test_a_source_stays_as_it_is_and_its_gaps_are_named(node, tmp_path):
    key, _ = new_ciphertext(node)
    node.restart()
    new_ciphertext(node)
    node.kill()
    source = shutil.copytree(
        node.data, tmp_path / "source", ignore=shutil.ignore_patterns("*.sock")
    )
    node.start().client().schedule_key_deletion(KeyId=key)

    def warnings():
        files = {file: file.stat().st_mtime_ns for file in source.rglob("*")}
        done = node.run("cluster", "salvage", source)
        assert done.returncode == 0, done.stderr
        assert files == {file: file.stat().st_mtime_ns for file in source.rglob("*")}
        return done.stderr

    said = warnings()
    assert f"{key} is pending deletion here" in said and "gaps" not in said
    os.truncate(max(source.glob("db/*.log")), 100)
    assert "the lists may be incomplete" in warnings()


def test_bad_sources_and_a_missing_seal_are_refused(node, tmp_path):
    own, foreign = tmp_path / "own", tmp_path / "foreign"
    key, _ = new_ciphertext(node)
    node.done("backup", "create", own)
    with running(size=1) as other:
        other.nodes[0].done("backup", "create", foreign)

    def refusal(*arguments):
        done = node.run("cluster", "salvage", *arguments, "--yes")
        assert done.returncode == 1
        return done.stderr

    assert "and this is cluster" in refusal(foreign, "--all")
    assert "not the data directory of a node" in refusal(tmp_path, "--all")
    assert "stop it first" in refusal(node.data, "--all")
    assert "nothing of key" in refusal(own, "--key-id", key)
    seal_file(node).rename(tmp_path / "seal")
    assert "No seal of this configuration" in refusal(own, "--all")

"""A restore brings back what was archived, and names what it cannot."""

import datetime
import shutil
import time

import pytest
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    encrypt,
    lose_site,
    new_key,
    opens,
    refusal,
    restore,
    segments,
)
from support.audit_trail import exported_with_gaps
from support.cluster_fixtures import cluster_key, cluster_kms  # noqa: F401
from support.expect import refused
from support.node import eventually
from support.sealing import PASSPHRASE, add, seal_file, tell


@pytest.fixture
def cluster(tmp_path):
    with archiving(tmp_path) as cluster:
        yield cluster


def test_keys_revocations_and_their_records_survive_the_site(cluster, kms):
    [node] = cluster.nodes
    iam, rotated, disabled = node.client("iam"), new_key(kms), new_key(kms)
    iam.create_user(UserName="left")
    access = iam.create_access_key(UserName="left")["AccessKey"]
    iam.delete_access_key(UserName="left", AccessKeyId=access["AccessKeyId"])
    # These records leave the state, and the later ones are still in it.
    time.sleep(1.5)
    waiting = "keystead_audit_waiting_changes"
    eventually(lambda: node.metric(waiting) == 0, PATIENCE_SECONDS, node.last_words)
    kms.rotate_key_on_demand(KeyId=rotated)
    blob = encrypt(kms, rotated)
    kms.disable_key(KeyId=disabled)
    await_archived(node)

    kms = restore(lose_site(cluster), cluster.place)
    assert opens(kms, blob)
    with refused("DisabledException"):
        encrypt(kms, disabled)
    with refused("UnrecognizedClientException"):
        node.client(credentials=(access["AccessKeyId"], access["SecretAccessKey"])).list_keys()
    new_key(kms)
    names = [record["eventName"] for record in exported_with_gaps(node)]
    counts = [names.count(name) for name in ("CreateKey", "DeleteAccessKey", "DisableKey")]
    assert counts == [3, 1, 1]

    # The place now has two archives, and the second continues the first.
    later = encrypt(kms, new_key(kms))
    await_archived(node)
    kms = restore(lose_site(cluster), cluster.place)
    assert opens(kms, blob) and opens(kms, later)
    assert access["AccessKeyId"] in str(exported_with_gaps(node, "--operation", "DeleteAccessKey"))


def test_until_lists_what_it_leaves_out_and_salvage_adds_it(cluster, kms, key):
    [node], [archive] = cluster.nodes, cluster.place.glob("archive-*")
    spared = new_key(kms)
    kms.schedule_key_deletion(KeyId=spared)
    time.sleep(0.1)
    moment = datetime.datetime.now(datetime.UTC).isoformat()
    time.sleep(0.1)
    later = new_key(kms)
    kms.cancel_key_deletion(KeyId=spared)
    kms.rotate_key_on_demand(KeyId=key)
    material = kms.describe_key(KeyId=key)["KeyMetadata"]["CurrentKeyMaterialId"]
    blob = encrypt(kms, key)
    kms.disable_key(KeyId=key)
    await_archived(node)
    lose_site(cluster)
    assert "begins after" in refusal(node, cluster.place, "--until", "2020-01-01T00:00:00Z")

    asked = tell(node, "no", "backup", "restore", cluster.place, "--until", moment)
    keys, revocations = asked.stdout.split("Revocations")
    assert asked.returncode == 1 and later in keys and material in keys
    assert ["key", "disabled", key] in [line.split() for line in revocations.splitlines()]
    assert f"{spared} is pending deletion again" in asked.stderr

    kms = restore(node, cluster.place, "--until", moment)
    assert {one["KeyId"] for one in kms.list_keys()["Keys"]} == {key, spared}
    node.done("cluster", "salvage", archive, "--all", "--yes")
    assert opens(kms, blob) and len(kms.list_keys()["Keys"]) == 3

    # The next restore knows that the first archive's end, with its revocation, was given up.
    await_archived(node)
    assert encrypt(restore(lose_site(cluster), cluster.place), key)


def test_until_does_not_fall_back_to_an_earlier_incarnation(cluster):
    [node], [first] = cluster.nodes, cluster.place.glob("archive-*")
    new_key(restore(lose_site(cluster), cluster.place))
    await_archived(node)
    moment = datetime.datetime.now(datetime.UTC).isoformat()
    # The second incarnation's archive begins anew, as if retention had removed its start.
    node.stop()
    [second] = set(cluster.place.glob("archive-*")) - {first}
    away = cluster.place.rename(cluster.place.with_name("away"))
    shutil.rmtree(away / second.name)
    new_key(node.start().client())
    away.rename(cluster.place)
    await_archived(node)
    assert "begins after" in refusal(lose_site(cluster), cluster.place, "--until", moment)


def test_nothing_is_skipped_without_the_operators_word(cluster, kms):
    [node], keys, files = cluster.nodes, [], []
    for _ in range(3):
        keys.append(new_key(kms))
        await_archived(node)
        files.append(segments(cluster.place)[-1])
    lose_site(cluster)
    files[1].unlink()
    assert f"{files[1].name} is missing" in refusal(node, cluster.place)
    assert node.run("backup", "verify", cluster.place).returncode == 1
    kms = restore(node, cluster.place, "--skip-damaged")
    assert {one["KeyId"] for one in kms.list_keys()["Keys"]} == {keys[0], keys[2]}


def test_a_backup_takes_the_place_of_a_lost_base(cluster, kms, key, tmp_path):
    [node], [base] = cluster.nodes, cluster.place.glob("archive-*/bases/*")
    new_key(kms)
    node.done("backup", "create", tmp_path / "backup")
    kms.rotate_key_on_demand(KeyId=key)
    blob = encrypt(kms, key)
    await_archived(node)
    lose_site(cluster)
    base.write_bytes(b"")
    assert "--base" in refusal(node, cluster.place, "--skip-damaged")
    kms = restore(node, cluster.place, "--skip-damaged", "--base", tmp_path / "backup")
    assert opens(kms, blob)


def test_a_renamed_archive_is_not_overlooked_and_a_link_is_followed(cluster, kms, key):
    [node], [archive], blob = cluster.nodes, cluster.place.glob("archive-*"), encrypt(kms, key)
    await_archived(node)
    lose_site(cluster)
    renamed = archive.rename(archive.with_name("kept"))
    assert "kept looks like an archive" in refusal(node, cluster.place)
    archive.symlink_to(renamed)
    assert opens(restore(node, cluster.place), blob)


def test_a_broken_link_stops_a_restore_only_if_it_could_hide_an_archive(cluster, kms, key):
    [node], [archive], blob = cluster.nodes, cluster.place.glob("archive-*"), encrypt(kms, key)
    await_archived(node)
    eventually(lambda: list(cluster.place.glob("*.backup")), PATIENCE_SECONDS, node.last_words)
    lose_site(cluster)
    for link, source in [
        (archive / "segments/0000000000000001", cluster.place),
        (archive.with_name(archive.name[:-1] + "f"), cluster.place),
        (cluster.place.with_name("node-2"), cluster.place.parent),
    ]:
        link.symlink_to("unmounted/disk")
        assert "broken symbolic link" in refusal(node, source, "--drill")
        link.unlink()

    backups = cluster.place.with_name("backups-alone")
    shutil.copytree(cluster.place, backups, ignore=shutil.ignore_patterns("archive-*"))
    (backups / "log").symlink_to("unmounted/disk")
    assert "broken symbolic link" in refusal(node, backups, "--drill")
    shutil.rmtree(backups)

    for folder in cluster.place, archive, archive / "bases":
        (folder / "latest").symlink_to("elsewhere/removed")
    (cluster.place.parent / "latest").symlink_to("place/removed.backup")
    for source in cluster.place.parent, cluster.place, archive:
        node.done("backup", "verify", source)
    assert opens(restore(node, cluster.place), blob)


def test_only_the_new_seal_opens_the_segments_after_root_rotate(cluster, kms, tmp_path):
    [node], old, new = cluster.nodes, tmp_path / "old", tmp_path / "new"
    old.write_text(PASSPHRASE)
    new.write_text("another passphrase, as long")
    add(node, "--passphrase", secret=PASSPHRASE)
    blobs = [encrypt(kms, new_key(kms))]
    await_archived(node)
    assert tell(node, new.read_text(), "root", "rotate", "--passphrase", "--yes").returncode == 0
    blobs.append(encrypt(kms, new_key(kms)))
    await_archived(node)
    lose_site(cluster)
    seal_file(node).unlink()
    said = refusal(node, cluster.place, "--secret-file", old)
    assert "needs a seal from after" in said and "passphrase" in said and "damaged" not in said
    kms = restore(node, cluster.place, "--secret-file", new)
    assert all(opens(kms, blob) for blob in blobs)


def test_a_drill_writes_nothing_and_replaces_nothing(cluster, kms):
    [node], [archive] = cluster.nodes, cluster.place.glob("archive-*")
    drill = cluster.add(2, {"cluster": {"seeds": []}}).configure()
    new_key(restore(drill, cluster.place, "--drill"))
    own = new_key(node.restart().client())
    await_archived(node)
    incarnation = drill.status()["Incarnation"]
    assert drill.stop() == 0
    assert list(cluster.place.glob("archive-*")) == [archive]
    assert not list(cluster.place.parent.rglob(f"*{incarnation}*"))
    restored = restore(lose_site(cluster), cluster.place)
    assert [one["KeyId"] for one in restored.list_keys()["Keys"]] == [own]


def test_a_restore_beside_the_original_is_not_taken_for_it(cluster, kms):
    [node], [archive] = cluster.nodes, cluster.place.glob("archive-*")
    other = cluster.add(2, {"cluster": {"seeds": []}}).configure()
    theirs = new_key(restore(other, cluster.place))
    own = new_key(kms)
    await_archived(node)
    await_archived(other)
    lose_site(cluster)
    assert own in refusal(node, cluster.place)
    assert theirs in refusal(node, archive)
    restored = restore(node, archive, "--choose-this-state")
    assert [one["KeyId"] for one in restored.list_keys()["Keys"]] == [own]


def test_a_newer_backup_is_preferred_to_an_archive_that_was_turned_off(cluster):
    [node] = cluster.nodes
    node.own = {"backup": {"archive": False}}
    kms = node.configure().restart().client()
    blob = encrypt(kms, new_key(kms))
    node.stop()
    copies = set(cluster.place.glob("*.backup"))
    shutil.rmtree(cluster.settings["backup"]["folder"])
    node.start()
    eventually(lambda: set(cluster.place.glob("*.backup")) - copies, 60, node.last_words)
    assert opens(restore(lose_site(cluster), cluster.place), blob)

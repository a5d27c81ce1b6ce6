"""The archive as a witness, its retention, its outages and its test."""

import json
import shutil

import pytest
from support import health
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    encrypt,
    lose_site,
    new_key,
    opens,
    outage,
    refusal,
    restore,
    schedule,
    segments,
    until,
)
from support.expect import refused
from support.importing import import_material, make_material, new_external_key
from support.node import Server, eventually
from support.sealing import NO_FILE, PASSPHRASE, add, away, page, seals, start_sealed, unseal


def copy_disks(cluster):
    cluster.stop()
    for node in cluster.nodes:
        shutil.copytree(node.data, node.folder / "snapshot", ignore=lambda *_: ["reserve"])
    cluster.start()


def roll_back(cluster):
    cluster.stop()
    for node in cluster.nodes:
        node.empty()
        (node.folder / "snapshot").rename(node.data)


def await_verdict(node):
    def is_stopped():
        status, text = page(node, "readyz") or (None, "")
        assert status != 200
        return "rolled back" in text

    eventually(is_stopped, PATIENCE_SECONDS, node.last_words)
    with refused("ServiceUnavailableException", status=503):
        node.client().list_keys()


def test_a_cluster_behind_its_archive_does_not_serve(tmp_path):
    with archiving(tmp_path, size=3) as cluster:
        first = cluster.nodes[0]
        copy_disks(cluster)
        first.done("root", "rotate", "--yes")
        blob = encrypt(first.client(), new_key(first.client()))
        await_archived(first)
        roll_back(cluster)
        before = segments(cluster.place)
        for node in cluster.nodes:
            node.launch()
        for node in cluster.nodes:
            await_verdict(node)
        assert any("BehindArchive" in node.situations() for node in cluster.nodes)
        cluster.stop()
        assert segments(cluster.place) == before
        with away(cluster.place):
            first.launch()
            await_verdict(first)
        assert opens(restore(lose_site(cluster), cluster.place), blob)


@pytest.mark.parametrize("place", ["absent", "empty"])
def test_a_witness_that_returns_late_raises_an_alert(tmp_path, place):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        copy_disks(cluster)
        lost = new_key(node.client())
        roll_back(cluster)
        with away(cluster.place):
            if place == "empty":
                cluster.place.mkdir()
            kms = node.start().client()
            for _ in range(20):
                new_key(kms)
            if place == "empty":
                await_archived(node)
                cluster.place.rename(tmp_path / "hidden")
                new_key(kms)
            else:
                assert schedule(node)["LostWithSite"].startswith("unknown")
        until(node, lambda place: "another history" in str(place["Failures"]))
        assert "keystead recover" in schedule(node)["LostWithSite"]
        metric = f'keystead_archive_other_histories{{place="{cluster.place}"}}'
        eventually(lambda: node.metric(metric) == 1, PATIENCE_SECONDS, node.last_words)
        health.see(node, "ArchiveHasOtherHistory")
        assert opens(kms, encrypt(kms, new_key(kms)))
        assert lost not in {one["KeyId"] for one in kms.list_keys()["Keys"]}


def test_a_file_without_a_proof_stops_no_cluster(tmp_path):
    with archiving(tmp_path) as cluster:
        last = segments(cluster.place)[-1]
        name = f"{9999:020}{last.name[20:]}"
        last.with_name(name).write_bytes(
            last.read_bytes().replace(last.name.encode(), name.encode())
        )
        node = cluster.nodes[0].restart()
        assert name in str(schedule(node)["Archives"][0]["Failures"])
        blob = encrypt(node.client(), new_key(node.client()))
        await_archived(node)
        assert opens(restore(lose_site(cluster), cluster.place, "--skip-damaged"), blob)


def test_the_segments_of_a_copy_do_not_stop_the_original_or_replace_its_keys(tmp_path):
    with archiving(tmp_path) as cluster:
        [node], of_copy = cluster.nodes, tmp_path / "of-copy"
        node.stop()
        shutil.copytree(cluster.place, tmp_path / "before")
        copy_disks(cluster)
        for _ in range(30):
            new_key(node.client())
        roll_back(cluster)
        cluster.place.rename(of_copy)
        (tmp_path / "before").rename(cluster.place)
        kms = node.start().client()
        shutil.copytree(of_copy, cluster.place, dirs_exist_ok=True)
        keys = {new_key(kms)}
        until(node, lambda place: "another history" in str(place["Failures"]))
        keys |= {new_key(kms) for _ in range(60)}
        await_archived(node)
        assert "keystead recover" in refusal(lose_site(cluster), cluster.place)
        kms = restore(node, cluster.place, "--skip-damaged", "--choose-this-state")
        assert {one["KeyId"] for one in kms.list_keys()["Keys"]} == keys


def test_retention_ends_what_erasure_status_counts(tmp_path):
    with archiving(tmp_path, every="2s", keep=2) as cluster:
        [node], [archive] = cluster.nodes, cluster.place.glob("archive-*")
        kms, note = node.client(), archive / "bases" / "note.txt"
        note.write_text("not ours")
        key = new_external_key(kms)
        import_material(kms, key, make_material("SYMMETRIC_DEFAULT"))
        kms.delete_imported_key_material(KeyId=key["KeyId"])
        await_archived(node)
        early = {*segments(cluster.place), min(archive.glob("bases/*.backup"))}

        def is_counted():
            return str(archive) in node.done("key", "erasure-status", "--key-id", key["KeyId"])

        assert is_counted()
        eventually(lambda: new_key(kms) and not is_counted(), PATIENCE_SECONDS, node.last_words)
        assert [file for file in early if file.exists()] == [] and note.exists()
        blob = encrypt(kms, new_key(kms))
        await_archived(node)
        assert opens(restore(lose_site(cluster), cluster.place), blob)


def test_a_place_catches_up_after_the_log_was_purged(tmp_path):
    with archiving(tmp_path, environment={"KEYSTEAD_TEST_SNAPSHOT_EVERY": "20"}) as cluster:
        [node] = cluster.nodes
        kms, blobs = node.client(), []
        with outage(cluster):

            def is_long(place):
                blobs.extend(encrypt(kms, new_key(kms)) for _ in range(5))
                return place["LagSeconds"] >= 4 and len(blobs) > 100

            until(node, is_long)
            assert node.metric(f'keystead_archive_failing{{place="{cluster.place}"}}') == 1
            assert node.metric(f'keystead_archive_lag_seconds{{place="{cluster.place}"}}') > 0
            health.see(node, "ArchiveFails")
        assert schedule(node)["LostWithSite"] == "no change"
        verified = json.loads(node.done("backup", "verify", cluster.place, "--output", "json"))
        assert len(verified["Gaps"]) == 1
        kms = restore(lose_site(cluster), cluster.place)
        assert all(opens(kms, blob) for blob in blobs)


@pytest.mark.slow
def test_a_place_that_lacks_a_change_for_a_minute_is_critical(tmp_path):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        with outage(cluster):
            new_key(node.client())
            assert health.see(node, "ArchiveBehind", seconds=120)["Severity"] == "Critical"
        health.see_end(node, "ArchiveBehind")
        health.see_end(node, "ArchiveFails", seconds=120)


def test_a_place_that_was_unmounted_gets_what_it_missed(tmp_path):
    with archiving(tmp_path, archive_before_use=True) as cluster:
        kms = cluster.nodes[0].client(retries={"total_max_attempts": 5})
        blobs = [encrypt(kms, new_key(kms))]
        with away(cluster.place):
            cluster.place.mkdir()
            blobs.append(encrypt(kms, new_key(kms)))
            cluster.place.rename(tmp_path / "hidden")
        blobs.append(encrypt(kms, new_key(kms)))
        kms = restore(lose_site(cluster), cluster.place)
        assert all(opens(kms, blob) for blob in blobs)


def test_a_missing_base_is_replaced_and_costs_no_segment(tmp_path):
    with archiving(tmp_path) as cluster:
        [node], [base] = cluster.nodes, cluster.place.glob("archive-*/bases/*")
        new_key(node.client())
        node.stop()
        with away(base):
            kms = node.start().client()
            until(node, lambda place: new_key(kms) and place["Since"])
        node.done("backup", "verify", cluster.place)
        assert "all base backups are missing" in node.output()


@pytest.mark.parametrize("seal", ["file", "passphrase"])
def test_the_scheduled_test_finds_damage(tmp_path, seal):
    with archiving(tmp_path, every="3s") as cluster:
        [node] = cluster.nodes
        if seal == "passphrase":
            [file] = seals(node)
            add(node, "--passphrase", secret=PASSPHRASE)
            node.done("seal", "remove", file)
            node.own = NO_FILE
            unseal(start_sealed(node.configure()), PASSPHRASE)
        until(node, lambda place: place["RestoredAgeSeconds"] is not None)
        last = segments(cluster.place)[-1]
        last.write_bytes(last.read_bytes()[:-1])
        until(node, lambda place: last.name in str(place["Failures"]))
        until(node, lambda place: new_key(node.client()) and not place["Failures"])


@pytest.mark.parametrize(
    ("backup", "words"),
    [
        ({"folder": "/b", "archive": True}, "needs a storage location"),
        ({"archive": True, "archive_to": ["/a"]}, "needs backup.folder"),
        ({"folder": "/b", "copy_to": ["/a"], "archive_before_use": True}, "archive = true"),
        ({"folder": "/b", "archive_to": ["/a"]}, "archive = true"),
    ],
)
def test_a_setting_without_effect_is_refused(tmp_path, backup, words):
    done = Server(tmp_path, {"backup": backup}).configure().run("config", "check")
    assert done.returncode == 1 and words in done.stderr

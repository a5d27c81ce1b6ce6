"""Stored keys outlast a lost site, and come back from another history."""

import contextlib
import json
import threading

import pytest
from protocols.kmip.kmip_site import enrol, key_id, site
from protocols.kmip.ttlv import Refusal, identifier, name
from support.archive_sites import await_archived, lose_site, restore, settings
from support.node import eventually
from support.sealing import away


def test_every_identifier_that_a_client_received_outlasts_the_site(tmp_path):
    (place := tmp_path / "place").mkdir()
    with site(settings(tmp_path, place, archive_before_use=True)) as cluster:
        await_archived(cluster.nodes[0])
        client, received = enrol(cluster.nodes[0], "array"), {}

        def create_until_the_end(node):
            with contextlib.suppress(OSError), client.connect(node) as wire:
                while True:
                    with contextlib.suppress(Refusal):
                        received[uid := wire.create()] = None
                        received[uid] = wire.get(uid)

        writers = [
            threading.Thread(target=create_until_the_end, args=[one]) for one in cluster.nodes * 2
        ]
        for writer in writers:
            writer.start()
        try:
            eventually(lambda: len(received) > 60, 120, cluster.describe)
        finally:
            node = lose_site(cluster)
            for writer in writers:
                writer.join()
        restore(node, place)
        with client.connect(node) as wire:
            for uid, value in received.items():
                assert wire.get(uid) == value or value is None


def test_no_client_learns_of_a_key_that_the_archive_lacks(tmp_path):
    (place := tmp_path / "place").mkdir()
    with site(settings(tmp_path, place, archive_before_use=True)) as cluster:
        strict, _, plain = cluster.nodes
        await_archived(strict)
        client = enrol(strict, "array")
        plain.own["backup"] = {"archive": False, "archive_before_use": False}
        plain.configure().restart()
        with client.connect(plain) as wire, client.connect(strict) as of_strict:
            old = wire.create()
            with away(place):
                with pytest.raises(Refusal, match="The change was made"):
                    wire.create(name("waits"))
                with pytest.raises(Refusal, match="changed nothing"):
                    of_strict.create(name("refused"))
                with pytest.raises(Refusal, match=r"GENERAL_FAILURE.*not in the archive"):
                    of_strict.locate(name("waits"))
                assert wire.get(old) and wire.locate(name("refused")) == []
            await_archived(strict)
            assert len(wire.locate(name("waits"))) == 1


def test_a_salvage_adds_lost_keys_but_no_destroyed_ones(tmp_path):
    with site({"backup": {"folder": str(tmp_path / "backups")}}, size=1) as cluster:
        [node] = cluster.nodes
        client = enrol(node, "array")
        with client.connect(node) as wire:
            kept, destroyed = wire.create(), wire.create()
            node.done("backup", "create", tmp_path / "early")
            # These need several commands.
            lost = {
                wire.register(secret): secret for secret in (bytes([n]) * 16_000 for n in range(20))
            }
            wire.call("DESTROY", identifier(wire.create()))
            node.done("backup", "create", tmp_path / "late")
        restore(lose_site(cluster), tmp_path / "early")
        with client.connect(node) as wire:
            wire.call("DESTROY", identifier(destroyed))
            salvage = ["cluster", "salvage", tmp_path / "late", "--source-only", "--output", "json"]
            [loss] = json.loads(node.done(*salvage, "--all", "--yes"))["Missing"]
            assert (loss["KeyId"], loss["StoredKeys"]) == (key_id(node, client.alias), 20)
            assert set(wire.locate()) == {kept, *lost}
            assert {uid: wire.get(uid) for uid in lost} == lost
            assert json.loads(node.done(*salvage))["Missing"] == []

"""`backup verify` and `backup rehearse` tell damage from other failures, in fields."""

import json

from support.archive_sites import archiving, await_archived, new_key, segments
from support.sealing import PASSPHRASE, add, tell


def report(node, *command):
    done = node.run("backup", *command, "--output", "json")
    return done.returncode, json.loads(done.stdout)


def test_rehearse_reports_its_outcome(tmp_path):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        [archive] = cluster.place.glob("archive-*")
        earlier = segments(cluster.place)[-1].relative_to(archive)
        new_key(node.client())
        await_archived(node)
        node.stop()
        segments(cluster.place)[-1].write_bytes(b"")
        assert report(node, "rehearse", archive) == (1, {"Outcome": "damaged"})
        assert report(node, "rehearse", archive, "--through", earlier) == (0, {"Outcome": "passed"})
        assert report(node, "rehearse", tmp_path / "absent") == (1, {"Outcome": "failed"})


def test_verify_names_the_seal_that_is_needed_after_root_rotate(tmp_path):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        old = tmp_path / "old"
        old.write_text(PASSPHRASE)
        add(node, "--passphrase", secret=PASSPHRASE)
        await_archived(node)
        rotation = tell(node, "another long passphrase", "root", "rotate", "--passphrase", "--yes")
        assert rotation.returncode == 0
        await_archived(node)
        node.stop()
        status, whole = report(node, "verify", cluster.place)
        assert (status, whole["Complete"]) == (0, True)
        status, found = report(node, "verify", cluster.place, "--secret-file", old)
        assert (status, found["Complete"], found["Damage"]) == (1, False, [])
        assert whole["OpenedBy"] in found["NeededSeals"]

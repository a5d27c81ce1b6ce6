"""A job that restarts goes on where it was, and does no harm."""

import time

import pytest
from support.archive_sites import (
    archiving,
    await_archived,
    encrypt,
    new_key,
    opens,
    spare_machine,
    until,
)
from support.node import Server, eventually
from tasks.faults import SECONDS, await_restart, needs_hooks

pytestmark = needs_hooks
# After a gap of this length in its quorum, a node counts as starting cold for a while.
COLD_SECONDS = 33


def test_the_lag_of_the_archive_grows_while_its_job_fails(tmp_path, faults):
    with archiving(tmp_path, environment=faults.environment) as cluster:
        [node] = cluster.nodes
        with faults.panicking("Archive"):
            await_restart(node, "Archive")
            new_key(node.client())
            until(node, lambda place: place["LagSeconds"] >= 1)
        await_archived(node)


def test_a_backup_whose_test_was_interrupted_is_tested_later(tmp_path):
    folder = tmp_path / "backups"
    node = Server(tmp_path, {"backup": {"folder": str(folder)}}).initialise()

    def is_interrupted():
        for backup in folder.glob("*.backup"):
            backup.unlink()
        node.launch()
        while not any(folder.glob("*.backup")):
            assert node.process.poll() is None, node.output()
            time.sleep(0.002)
        node.process.kill()
        node.process.wait()
        # The samples stay until the backup has passed its test.
        return any(folder.glob("*.samples"))

    eventually(is_interrupted, SECONDS, node.output)
    written = list(folder.glob("*.backup"))
    node.start()
    eventually(lambda: not any(folder.glob("*.samples")), SECONDS, node.output)
    assert list(folder.glob("*.backup")) == written and node.stop() == 0


@pytest.mark.slow
def test_a_restart_does_not_let_the_archive_stop_a_node_that_serves(tmp_path, faults):
    with archiving(tmp_path, environment=faults.environment) as cluster:
        [node] = cluster.nodes
        kms = node.client()
        blob = encrypt(kms, new_key(kms))
        await_archived(node)
        # The node must have been serving for a moment before the gap.
        time.sleep(3)
        node.pause()
        cold_at = time.monotonic() + COLD_SECONDS
        successor = spare_machine(cluster)
        successor.done("backup", "restore", cluster.place, "--yes", "--replace-original")
        new_key(successor.start().client())
        await_archived(successor)
        successor.stop()
        time.sleep(max(0, cold_at - time.monotonic()))
        node.resume()
        with faults.panicking("Archive"):
            await_restart(node, "Archive")
        # This outlasts the pause before the next restart.
        time.sleep(6)
        assert opens(kms, blob) and node.is_ready

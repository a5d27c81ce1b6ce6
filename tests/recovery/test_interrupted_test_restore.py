"""A test restore ends with its node, leaves nothing for good, and is repeated after a power cut."""

import contextlib
import functools
import os
import pathlib
import signal
import subprocess
import time

import pytest
from long.ten_years.disk import Disk
from support.node import Server, eventually

SECONDS = 60


def children(process):
    found = []
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if f"\nPPid:\t{process.pid}\n".encode() in (folder / "status").read_bytes():
                found.append(int(folder.name))
    return found


def pause_a_test_restore(node, folder):
    """Stops a test restore that has begun to write. Returns the id of its process."""
    deadline = time.monotonic() + SECONDS
    while time.monotonic() < deadline:
        for child in children(node.process):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if any(folder.glob("*.rehearsal")):
                    os.kill(child, signal.SIGSTOP)
                    if not has_ended(child, 0.2) and any(folder.glob("*.rehearsal")):
                        return child
                    os.kill(child, signal.SIGCONT)
        time.sleep(0.002)
    raise AssertionError(f"no test restore has begun:\n{node.output()}")


def has_ended(pid, within_seconds):
    deadline = time.monotonic() + within_seconds
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        while b"\nState:\tZ" not in pathlib.Path(f"/proc/{pid}/status").read_bytes():
            if time.monotonic() > deadline:
                return False
            time.sleep(0.01)
    return True


@pytest.mark.parametrize(
    ("ending", "keep"), [(signal.SIGTERM, 1), (signal.SIGKILL, 1000)], ids=["SIGTERM", "SIGKILL"]
)
def test_it_ends_with_its_node_and_leaves_nothing_for_good(tmp_path, ending, keep):
    folder = tmp_path / "backups"
    settings = {"backup": {"folder": str(folder), "every": "1s", "keep": keep}}
    node = Server(tmp_path, settings).initialise().start()
    test_restore = pause_a_test_restore(node, folder)
    try:
        node.process.send_signal(ending)
        node.process.wait(SECONDS)
        assert has_ended(test_restore, 10), "the test restore has outlasted its node"
    finally:
        if not has_ended(test_restore, 0):
            os.kill(test_restore, signal.SIGKILL)

    [left] = folder.glob("*.rehearsal")
    # Now a new backup is due, so the node does not repeat the interrupted test.
    time.sleep(1)
    node.start()
    eventually(lambda: not left.exists(), SECONDS, node.output)
    assert node.stop() == 0


@pytest.mark.root
def test_a_backup_keeps_its_samples_in_a_power_cut(tmp_path):
    run = functools.partial(subprocess.run, shell=True, check=True)
    with contextlib.ExitStack() as stack:
        disk = Disk(run, "", str(tmp_path), str(tmp_path / "backups"), 128 << 20)
        stack.callback(run, f"umount --lazy {disk.folder}")
        node = Server(tmp_path).initialise().start()
        stack.callback(lambda: node.process.kill())
        node.client().create_key()
        assert node.stop() == 0
        node.settings = {"backup": {"folder": disk.folder}}
        node.configure().start()
        eventually(lambda: "verified by a test restore" in node.output(), SECONDS, node.output)
        assert node.stop() == 0
        disk.cut_power()
        disk.restore_power()
        # The removal of the samples was not synced, so the node would repeat the test with them.
        [samples] = disk.path.glob("*.samples")
        assert samples.read_bytes()

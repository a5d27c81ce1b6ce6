"""A test restore ends with its node, leaves nothing for good, and is repeated after a power cut."""

import contextlib
import functools
import os
import pathlib
import select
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
    """Stops a test restore that has begun to write. Returns a descriptor of its process."""
    deadline = time.monotonic() + SECONDS
    while time.monotonic() < deadline:
        for child in children(node.process):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                descriptor = os.pidfd_open(child)
                if any(folder.glob("*.rehearsal")):
                    signal.pidfd_send_signal(descriptor, signal.SIGSTOP)
                    if not has_ended(descriptor, 0.2) and any(folder.glob("*.rehearsal")):
                        return descriptor
                    signal.pidfd_send_signal(descriptor, signal.SIGCONT)
                os.close(descriptor)
        time.sleep(0.002)
    raise AssertionError(f"no test restore has begun:\n{node.output()}")


def has_ended(descriptor, within_seconds):
    return bool(select.select([descriptor], [], [], within_seconds)[0])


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
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(test_restore, signal.SIGKILL)
        os.close(test_restore)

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

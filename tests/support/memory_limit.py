"""A memory limit for a node, and its peak of resident memory."""

import contextlib
import os
import pathlib
import re

MEBIBYTE = 1024 * 1024
CGROUPS = pathlib.Path("/sys/fs/cgroup")


def peak(node):
    """The most resident memory that a running node has had, in MiB."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+) kB", status)[1]) // 1024


@contextlib.contextmanager
def cgroup(mebibytes):
    """A new cgroup below that of this process, with this much memory and no swap. Gives its
    folder, or None if the machine allows none."""
    own = pathlib.Path("/proc/self/cgroup").read_text()
    size = str(mebibytes * MEBIBYTE)
    if found := re.search(r"^\d+:memory:/(.*)$", own, re.M):
        parent, limit = CGROUPS / "memory" / found[1], "memory.limit_in_bytes"
        swap = "memory.memsw.limit_in_bytes", size
    else:
        parent, limit = CGROUPS / own.rpartition("::/")[2].strip(), "memory.max"
        swap = "memory.swap.max", "0"
    folder = parent / f"keystead-check-{os.getpid()}"
    with contextlib.ExitStack() as stack:
        try:
            folder.mkdir()
            stack.callback(folder.rmdir)
            (folder / limit).write_text(size)
            if (folder / swap[0]).exists():
                (folder / swap[0]).write_text(swap[1])
        except OSError:
            folder = None
        yield folder


def confine(node, folder):
    """Makes a node that has not started yet run in a cgroup."""
    command = node.command()
    enter = 'echo $$ > "$0/cgroup.procs" && exec "$@"'
    node.command = lambda: ["sh", "-c", enter, folder, *command]

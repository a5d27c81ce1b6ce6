"""What the meter needs of the system: commands, ports, waiting and processor time."""

import ctypes
import os
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path

HOST = "127.0.0.1"
# A node under callgrind is slow.
PATIENCE_SECONDS = 180
# No setting of the user may reach a node or a client.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith(("KEYSTEAD", "AWS_")) and "proxy" not in name.lower()
} | {"AWS_EC2_METADATA_DISABLED": "true"}


class MeterError(Exception):
    """A measurement could not be made."""


FAILURES = (MeterError, OSError, subprocess.TimeoutExpired)


def run(
    *command: str | Path, folder: Path | None = None, variables: Mapping[str, str] | None = None
) -> str:
    """Runs a command, and returns what it printed."""
    done = subprocess.run(
        command,
        capture_output=True,
        text=True,
        env={**ENVIRONMENT, **(variables or {})},
        cwd=folder,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    if done.returncode != 0:
        raise MeterError(f"`{command[0]} {command[1]}` failed: {done.stderr[-300:]}")
    return done.stdout


def wait_for(what: str, has_happened: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE_SECONDS
    while not has_happened():
        if time.monotonic() > end:
            raise MeterError(f"timed out waiting for {what}")
        time.sleep(0.1)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [server.getsockname()[1] for server in servers]


def processor_seconds(pid: int) -> float:
    """Returns the time of a process, with that in the kernel and that of threads that ended."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)

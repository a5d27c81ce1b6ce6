"""Runs a command, and then kills all processes that it has left: reaper.py COMMAND...

The same happens when the caller dies. A process group cannot do this: Ctrl-C and sudo need that of
the terminal, and some servers start their own."""

import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import time

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
# After Ctrl-C, the scripts that have started containers get this time to remove them.
GRACE_SECONDS = 20


def await_children(seconds: float) -> None:
    deadline = time.monotonic() + seconds
    with contextlib.suppress(ChildProcessError):
        while time.monotonic() < deadline:
            if os.waitpid(-1, os.WNOHANG)[0] == 0:
                time.sleep(0.1)


def kill_children() -> bool:
    """Returns whether it has killed any. Their children then belong to this process."""
    listed = subprocess.run(["pgrep", "-P", str(os.getpid())], capture_output=True, check=False)
    has_killed = False
    for pid in map(int, listed.stdout.split()):
        # What runs through sudo is out of reach.
        with contextlib.suppress(PermissionError):
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            has_killed = True
    return has_killed


def main(command: list[str]) -> int:
    interrupts: list[int] = []
    # The command gets Ctrl-C from the terminal too.
    signal.signal(signal.SIGINT, lambda number, _: interrupts.append(number))
    for ending in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(ending) != signal.SIG_IGN:
            signal.signal(ending, lambda number, _: sys.exit(128 + number))
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
    prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGTERM))
    try:
        process = subprocess.Popen(command)
        while (ended := os.wait())[0] != process.pid:
            pass
        if interrupts:
            await_children(GRACE_SECONDS)
        status = os.waitstatus_to_exitcode(ended[1])
        return status if status >= 0 else 128 - status
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        while kill_children():
            pass


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

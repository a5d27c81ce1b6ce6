"""Runs a command at a terminal, and tells whether it asks a question there.

The command is a background job of that terminal. The kernel stops such a job when it reads from
the terminal, or turns off the echo for a secret. So neither the wording of a question nor the speed
of the machine matters."""

import contextlib
import os
import pty
import select
import signal
import subprocess
import time
import tty

# In place of the exit status of a command that waits for an answer.
ASKS = "asks"
SECONDS = 120
# $0 is the job's standard input. The shell kills a job that is stopped, or that still runs.
JOB = """trap 'kill -KILL %1; wait -f %1' EXIT; "$@" <"$0" & wait $!"""
STOPPED = {128 + signal.SIGTTIN, 128 + signal.SIGTTOU}


def run(command, folder, environment, input_file=None, until=None):
    """Returns the status, standard output and standard error. A command that never ends counts as
    a success once its output matches the pattern `until`."""
    with contextlib.ExitStack() as stack:
        # Standard output has a terminal of its own, so that no warning gets into it.
        screen, output_terminal = open_terminal(stack)
        console, controlling_terminal = open_terminal(stack)
        tty.setraw(output_terminal)
        shell = subprocess.Popen(
            ["setsid", "--ctty", "bash", "-mc", JOB, input_file or "/dev/tty", *command],
            cwd=folder,
            env=environment,
            stdin=controlling_terminal,
            stdout=output_terminal,
            stderr=controlling_terminal,
        )
        stack.callback(shell.wait)
        stack.callback(shell.terminate)
        output_terminal.close()
        controlling_terminal.close()

        printed = {screen: b"", console: b""}
        for _ in read_until_closed(printed):
            whole_lines = printed[screen].rpartition(b"\n")[0].decode()
            if until and (started := until.search(whole_lines)):
                return 0, started[0], ""
        status = ASKS if shell.wait() in STOPPED else shell.returncode
        return status, printed[screen].decode(), printed[console].decode()


def open_terminal(stack):
    """Returns the end for the test, and the end for the command."""
    return [stack.enter_context(os.fdopen(end, "r+b", buffering=0)) for end in pty.openpty()]


def read_until_closed(printed):
    """Appends to the text of each terminal in `printed`, and yields after each piece."""
    deadline = time.monotonic() + SECONDS
    remaining = set(printed)
    while remaining:
        ready, _, _ = select.select(remaining, [], [], max(0, deadline - time.monotonic()))
        assert ready, f"the command neither ends nor asks: {list(printed.values())}"
        for terminal in ready:
            try:
                printed[terminal] += terminal.read(65536)
            except OSError:
                # No process has the other end any more.
                remaining.remove(terminal)
            yield

"""A terminal: it keeps exported variables from one command to the next."""

import contextlib
import os
import signal
import subprocess
import tempfile
import time

# Go compiles a whole SDK within this.
COMMAND_SECONDS = 900
WAIT_SECONDS = 120
BASH = ("bash", "-euo", "pipefail", "-c")


def wait_until(condition, explain):
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, explain()
        time.sleep(0.2)


class Shell:
    def __init__(self, folder, environment):
        self.folder = folder
        self.log = folder / "server.log"
        self.environment = dict(environment)

    def attempt(self, commands, seconds=COMMAND_SECONDS):
        """Gives the exit status and all output."""
        with tempfile.NamedTemporaryFile("r") as exports, tempfile.TemporaryFile("w+") as output:
            with self._process(f"{commands}\nenv -0 >{exports.name}", output) as process:
                status = process.wait(seconds)
            if status == 0:
                pairs = exports.read().split("\0")[:-1]
                self.environment = dict(pair.split("=", 1) for pair in pairs)
            output.seek(0)
            return status, output.read()

    def run(self, commands):
        status, output = self.attempt(commands)
        assert status == 0, f"{commands}\n{output}"
        return output

    @contextlib.contextmanager
    def serving(self, command, ready):
        """Runs a server, and waits until the command `ready` succeeds."""
        with self.log.open("w") as output, self._process(command, output) as process:

            def answers():
                assert process.poll() is None, f"{command} ended:\n{self.log.read_text()}"
                return self.attempt(ready, WAIT_SECONDS)[0] == 0

            wait_until(answers, self.log.read_text)
            yield

    @contextlib.contextmanager
    def _process(self, commands, output):
        process = subprocess.Popen(
            [*BASH, commands.strip()],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

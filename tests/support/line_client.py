"""A running example for gRPC clients, which answers each line of its input with the same line."""

import contextlib
import select
import subprocess
import tempfile

from support.node import clean_environment

ANSWER_SECONDS = 60


class LineClient:
    """The process of a shell command. It ends with the `with` block."""

    def __init__(self, command, folder, variables):
        self.command = command
        self.errors = tempfile.TemporaryFile("w+")  # noqa: SIM115 (closed with the process)
        self.process = subprocess.Popen(
            ["bash", "-c", f"exec {command}"],
            cwd=folder,
            env=clean_environment(**variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.errors,
            bufsize=0,
        )

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        with self.process, self.errors:
            self.process.kill()

    def send(self, text):
        # If the process has ended, `expect` reports why.
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"{text}\n".encode())

    def receive(self):
        """Returns the next line of the output, or None if the process has ended."""
        is_ready, _, _ = select.select([self.process.stdout], [], [], ANSWER_SECONDS)
        assert is_ready, f"`{self.command}` does not answer:\n{self.error_text()}"
        return self.process.stdout.readline().decode().removesuffix("\n") or None

    def expect(self, text):
        assert self.receive() == text, f"`{self.command}` has failed:\n{self.error_text()}"

    def echo(self, text):
        self.send(text)
        self.expect(text)

    def failure(self):
        """Sends a line that must end the process with an error, and returns that error."""
        self.send("refused")
        assert self.receive() is None, f"`{self.command}` still works"
        assert self.process.wait(ANSWER_SECONDS) > 0, self.error_text()
        return self.error_text()

    def error_text(self):
        self.errors.seek(0)
        return self.errors.read()

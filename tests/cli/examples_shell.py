"""Reads the examples in the help of all commands, and runs them in a shell."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from support.node import EXPORT, START_SECONDS, binary, clean_environment, eventually

# The host of a URL or of HOST:PORT.
HOST = re.compile(r"(?<=://)[\w.-]+|(?<= )[\w.-]+(?=:\d+(?: |$))")


def help_page(*words):
    return subprocess.check_output([binary(), *words], env=clean_environment(), text=True)


def examples_by_page():
    """Returns the examples of the program, of each group and of each command."""
    listed = help_page("help", "--all").split("\n\n")[0].splitlines()[1:]
    commands = [line.strip().split("  ")[0].split() for line in listed]
    paths = {tuple(words[:end]): None for words in commands for end in range(len(words) + 1)}

    def examples_of(path):
        section = help_page(*path, "--help").partition("\nExamples:\n")[2]
        lines = (line.strip() for line in section.splitlines())
        return [line for line in lines if line and not line.startswith("#")]

    with ThreadPoolExecutor(2) as pool:
        return dict(zip(map(" ".join, paths), pool.map(examples_of, paths), strict=True))


def calls(example, command):
    """Whether the arguments of `keystead` in an example begin with these words."""
    return bool(re.search(rf"\bkeystead {re.escape(command)}(?![\w-])", example))


class Shell:
    """Runs examples in a folder, and takes them off the list `waiting`.

    `samples` has the real value for each sample value in the examples.
    """

    def __init__(self, waiting, folder, environment):
        self.waiting, self.folder, self.samples = waiting, folder, {"sudo ": ""}
        programs = folder / "bin"
        programs.mkdir()
        (programs / "keystead").symlink_to(binary().resolve())
        own = {"PATH": f"{programs}:{environment['PATH']}", "HOME": str(folder), "BROWSER": "true"}
        self.environment = environment | own
        del self.environment["AWS_SHARED_CREDENTIALS_FILE"]

    def take_exports(self, printed):
        exports = filter(None, map(EXPORT.match, printed.splitlines()))
        self.environment |= dict(export.groups() for export in exports)
        self.samples["https://kms.example:9470"] = self.environment["AWS_ENDPOINT_URL_KMS"]

    def write(self, name, content):
        file = self.folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        file.chmod(0o600)

    def prepare(self, line, typed="", status=0):
        """Runs any line, and returns all that it has printed."""
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", line],
            cwd=self.folder,
            env=self.environment,
            input=typed,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=START_SECONDS,
        )
        assert done.returncode == status, f"{line}\n{done.stdout}"
        return done.stdout

    def run(self, *commands, adding="", **how):
        """Runs all waiting examples of these commands, and returns what the last has printed."""
        for command in commands:
            for line in self._take(command):
                printed = self.prepare(f"{line} {adding}", **how)
        return printed

    def confirm(self, *commands):
        return self.run(*commands, adding="--yes")

    @contextlib.contextmanager
    def serving(self, command, until, adding=""):
        """Runs the one waiting example of a server around a block.

        The server is ready when it has printed the text `until`, or when that function holds.
        """
        [line] = self._take(command)
        with tempfile.NamedTemporaryFile() as log:

            def printed():
                return os.pread(log.fileno(), 1 << 20, 0).decode(errors="replace")

            def is_ready():
                assert process.poll() is None, f"{line}\n{printed()}"
                return until() if callable(until) else until in printed()

            process = subprocess.Popen(
                ["bash", "-c", f"exec {line} {adding}"],
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
            try:
                eventually(is_ready, START_SECONDS, printed)
                yield printed()
                process.terminate()
                # A command that has nothing to finish leaves the signal to the system.
                assert process.wait(START_SECONDS) in (0, -signal.SIGTERM), printed()
            finally:
                process.kill()
                process.wait()

    def start_and_stop(self, command, until, adding=""):
        with self.serving(command, until, adding):
            pass

    def _take(self, command):
        examples = [example for example in self.waiting if calls(example, command)]
        assert examples, f"no example of `{command}` is left"
        for example in examples:
            self.waiting.remove(example)
            samples = "|".join(map(re.escape, self.samples))
            line = re.sub(samples, lambda sample: str(self.samples[sample[0]]), example)
            hosts = set(HOST.findall(line))
            assert hosts <= {"localhost", "127.0.0.1"}, f"{line} names another host"
            yield line

"""Reads the list of supervised tasks, and makes tasks of a development build panic or hang."""

import contextlib
import dataclasses
import pathlib
import re

import pytest
from botocore.exceptions import BotoCoreError, ClientError
from support.node import ROOT, eventually, features

SECONDS = 60
# Each panic that a test causes has this in its message.
SECRET = "a-secret-in-the-message-of-a-panic"
SOURCE = (ROOT / "crates/base/background/src/supervisor/list.rs").read_text()
ENTRY = re.compile(r"^ +(\w+): (?:Endless|Finite)(, periodic)?", re.MULTILINE)

needs_hooks = pytest.mark.skipif(
    "test-clock" not in features(), reason="only a test build lets its tasks fail"
)


def names_in(text):
    return [name for name, _ in ENTRY.findall(text)]


ESSENTIAL, JOBS = map(names_in, SOURCE.split("pub enum Job"))
RAFT = names_in(SOURCE.partition("// Raft.")[2].partition("// The audit trail")[0])
PERIODIC = [name for name, is_periodic in ENTRY.findall(SOURCE) if is_periodic]
assert len(ESSENTIAL) + len(JOBS) == SOURCE.count("        /// ") and RAFT and PERIODIC

# These do not run on every node. `test_gateways.py` and `test_development_node.py` have them.
OF_GATEWAYS = ["GatewayProbe", "EndpointChoice"]
OF_DEVELOPMENT = ["AuditEcho", "DevelopmentConsole", "DevelopmentGreeting"]


def of_nodes(tasks):
    return [task for task in tasks if task not in OF_GATEWAYS + OF_DEVELOPMENT]


@dataclasses.dataclass
class Faults:
    """The folder that all processes with `environment` watch."""

    folder: pathlib.Path

    @property
    def environment(self):
        return {"KEYSTEAD_TEST_TASK_FAULTS": str(self.folder), "RUST_BACKTRACE": "0"}

    def panicking(self, *tasks):
        return self._files([f"{task}.panic" for task in tasks], SECRET)

    def hanging(self, *tasks):
        return self._files([f"{task}.hang" for task in tasks], "")

    def late_after(self, seconds):
        return self._files(["late.seconds"], str(seconds))

    def recovered_after(self, seconds):
        return self._files(["recovered.seconds"], str(seconds))

    @contextlib.contextmanager
    def _files(self, names, text):
        for name in names:
            # A process must never read a file that is still empty.
            (self.folder / "draft").write_text(text)
            (self.folder / "draft").rename(self.folder / name)
        try:
            yield
        finally:
            for name in names:
                (self.folder / name).unlink()


def logged(process, message):
    """The lines of the log that have this message. Those of a development node are no JSON."""
    return [line for line in process.output().splitlines() if message in line]


def task_of(label):
    """Drops the subject from a label such as `TlsReload (tls.crt)`."""
    return label.partition(" ")[0]


def await_restart(process, task):
    """Waits until a job has failed again after a restart, and has got a longer pause."""

    def pauses():
        failures = "\n".join(logged(process, "a background task has failed"))
        return set(map(int, re.findall(rf'task\W+{task}[ "].*pause_seconds\W+(\d+)', failures)))

    eventually(lambda: {1, 2} <= pauses(), SECONDS, process.output)
    assert process.process.poll() is None
    assert "panicked at" in process.output() and SECRET not in process.output()


def await_stop(process, task, kms=None):
    """Waits until the panic of an essential task has stopped the process.

    The client `kms` makes changes meanwhile, because the threads of the log and of the audit trail
    run only when they get work.
    """

    def has_stopped():
        if kms:
            with contextlib.suppress(BotoCoreError, ClientError):
                kms.create_key()
        return process.process.poll() is not None

    eventually(has_stopped, SECONDS, process.output)
    log = process.output()
    assert process.process.returncode == 1, log
    [error] = [line for line in log.splitlines() if line.startswith("keystead: ")]
    assert f"the task {task} has panicked" in error
    assert SECRET not in log

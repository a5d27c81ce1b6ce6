"""Runs files of a release's tests, each in a pytest of its own."""

import collections
import contextlib
import json
import os
import signal
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.plugins.skips import reason_for_skip
from upgrades.released_tests.layouts import LONG, Layout
from upgrades.released_tests.verdict import Result, is_within

FILE_SECONDS = 3600
STOP_SECONDS = 30
VARIABLES = [
    f"PYTHONPATH={Path(__file__).with_name('plugin')}",
    # With another seed, other generated tests could fail than those that are listed.
    "KEYSTEAD_SEED=1",
    "AWS_EC2_METADATA_DISABLED=true",
    # The test builds of the releases honoured SSLKEYLOGFILE without this variable.
    "KEYSTEAD_TEST_TLS_KEYS=1",
]
NOT_INHERITED = ("PYTEST_", "KEYSTEAD_STRICT_TESTS")


class Runner:
    def __init__(self, layout: Layout, folder: Path) -> None:
        self.layout, self.folder = layout, folder
        self.left_out = {path: why for why, paths in layout.left_out.items() for path in paths}
        self.stopping = threading.Event()

    def run(self, chosen: dict[str, list[str]], jobs: int) -> list[Result]:
        alone = list(filter(self.layout.runs_alone, chosen))
        results = []
        for files, workers in (alone, 1), ([file for file in chosen if file not in alone], jobs):
            with ThreadPoolExecutor(workers) as pool:
                try:
                    for of_file in pool.map(self.run_file, files, map(chosen.get, files)):
                        results += of_file
                except BaseException:
                    self.stopping.set()
                    raise
        return results

    def why_left_out(self, test: str) -> str | None:
        return next((why for path, why in self.left_out.items() if is_within(test, path)), None)

    def run_file(self, file: str, tests: list[str]) -> list[Result]:
        if why := self.why_left_out(file):
            return [Result(file, "skipped", why)]
        try:
            command = self.layout.command(file, VARIABLES)
        except pytest.skip.Exception as skip:
            return [Result(file, "skipped", skip.msg)]
        except AssertionError as error:
            return [Result(file, "failed", f"a tool could not be installed: {error}")]

        log = (self.folder / "output" / file).with_suffix(".log")
        log.parent.mkdir(parents=True, exist_ok=True)
        written = log.with_suffix(".jsonl")
        written.touch()
        project = self.layout.project_of(file)
        unwanted = [test for test in self.left_out if is_within(test, file)]
        command += [
            # A short traceback has only the failed statements, which the expected failures quote.
            *("-p", "released_results", f"--results={written}", "--tb=short"),
            f"--basetemp={tempfile.mkdtemp(prefix='', dir=self.folder)}",
            *(f"--deselect={test.removeprefix(project)}" for test in unwanted),
            *(test.removeprefix(project) for test in tests),
        ]
        status = self.execute(command, self.layout.tests / project, log)

        results = []
        for name, outcome, text in map(json.loads, written.read_text().split("\n")[:-1]):
            if outcome == "deselected":
                outcome, text = "skipped", self.why_left_out(project + name) or LONG
            results.append(Result(project + name, outcome, text))
        results += results_of_exit(file, status, results, log.read_text(errors="replace"))
        counts = collections.Counter(result.outcome for result in results)
        summary = ", ".join(f"{count} {outcome}" for outcome, count in counts.items())
        print(f"{file}: {summary}\n", end="", flush=True)
        return results

    def execute(self, command: list[str | Path], folder: Path, log: Path) -> int:
        """Returns the exit status. A failed test may leave nodes running, which end here."""
        with log.open("w") as output:
            process = subprocess.Popen(
                command,
                cwd=folder,
                env={k: v for k, v in os.environ.items() if not k.startswith(NOT_INHERITED)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        deadline = time.monotonic() + FILE_SECONDS
        while process.poll() is None and not self.stopping.wait(0.2):
            if time.monotonic() > deadline:
                print(f"stopping a file after {FILE_SECONDS} s; see {log}", flush=True)
                break
        for number in signal.SIGINT, signal.SIGKILL:
            with contextlib.suppress(OSError, subprocess.TimeoutExpired):
                os.killpg(process.pid, number)
                process.wait(STOP_SECONDS)
        return process.wait()


def results_of_exit(file: str, status: int, results: list[Result], printed: str) -> list[Result]:
    """Returns a result for the whole file, unless those of its tests explain the exit status."""
    if why := reason_for_skip(status, printed):
        return [Result(file, "skipped", why)]
    if any(result.outcome == "failed" for result in results):
        explained = [pytest.ExitCode.TESTS_FAILED]
    else:
        explained = [pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED]
    if results and status in explained:
        return []
    return [Result(file, "failed", f"{printed}\npytest ended with status {status}")]

"""Counts the reasons for skipped tests, and skips the tests that would begin after a deadline."""

import collections
import math
import os
import time

import pytest

ALLOWED = "allowed-skips.txt"
TOO_LATE = "the deadline had passed"
# A script that cannot run here ends with this status, after a line "skipped: REASON".
SCRIPT_SKIPPED = 3


def pytest_addoption(parser):
    parser.addoption(
        "--deadline",
        type=float,
        default=math.inf,
        metavar="UNIX_TIME",
        help="begin no test after this time, and name the files that are left",
    )


def pytest_configure(config):
    if not hasattr(config, "workerinput") and not config.option.exchange:
        config.pluginmanager.register(Skips(config.rootpath))


def is_late(config):
    return time.time() > config.option.deadline


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if is_late(item.config):
        pytest.skip(TOO_LATE)


def reason_for_skip(status, printed):
    """Returns why a script has skipped its work. A crash of pytest has the same status."""
    last_line = printed.rstrip().rpartition("\n")[2]
    if status == SCRIPT_SKIPPED and last_line.startswith("skipped: "):
        return last_line.removeprefix("skipped: ")
    return None


class Skips:
    def __init__(self, root):
        self.allowed = {TOO_LATE, *(root / ALLOWED).read_text().splitlines()}
        self.files = collections.defaultdict(list)

    def is_refused(self, reason):
        return bool(os.environ.get("KEYSTEAD_STRICT_TESTS")) and reason not in self.allowed

    def pytest_runtest_logreport(self, report):
        if report.skipped:
            reason = report.wasxfail if hasattr(report, "wasxfail") else report.longrepr[2]
            self.files[reason.removeprefix("Skipped: ")].append(report.nodeid.partition("::")[0])

    pytest_collectreport = pytest_runtest_logreport

    def pytest_sessionfinish(self, session):
        if any(map(self.is_refused, self.files)):
            session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter):
        for reason, files in self.files.items():
            verdict = f"  NOT ALLOWED by {ALLOWED}" if self.is_refused(reason) else ""
            terminalreporter.write_line(f"skipped {len(files)}: {reason}{verdict}")
        if left_out := " ".join(sorted(set(self.files.get(TOO_LATE, [])))):
            terminalreporter.write_line(f"LEFT OUT; this runs them: scripts/test {left_out}")

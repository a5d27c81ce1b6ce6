"""Runs the tests that need root or namespaces in a second pytest, and reports them in the first.

A folder asks for that with a script `within`, which prepares what the tests need and then runs its
arguments. A test marked `root` gets the script `support/as-root`, unless pytest is root already."""

import collections
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import pytest
from support.plugins.hangs import limit_seconds
from support.plugins.queue import ProcessorClock, entry_of
from support.plugins.skips import is_late, reason_for_skip

# By the id of a test, the reports that the second pytest has made and this one has yet to log.
REPORTS = {}
# A script with all its tests may take this many times as long as one test.
LIMITS_PER_SCRIPT = 4


def pytest_addoption(parser):
    parser.addoption(
        "--exchange",
        type=pathlib.Path,
        help="for the second pytest: the folder with the ids of its tests, and for its reports",
    )


def pytest_configure(config):
    if config.option.exchange:
        config.pluginmanager.register(SecondPytest(config))


class SecondPytest:
    def __init__(self, config):
        self.config, self.folder = config, config.option.exchange

    def pytest_collection_modifyitems(self, items):
        wanted = set(json.loads((self.folder / "ids").read_text()))
        items[:] = [item for item in items if item.nodeid in wanted]

    def pytest_runtest_logreport(self, report):
        data = self.config.hook.pytest_report_to_serializable(config=self.config, report=report)
        with (self.folder / "reports").open("a") as reports:
            print(json.dumps(data), file=reports)


def surroundings_of(item):
    """Returns the script within which a test runs, and its entry of the queue; or None."""
    root = item.config.rootpath
    entry = entry_of(root, item.nodeid)
    if not entry.endswith(".py"):
        return root / entry / "within", entry
    if item.get_closest_marker("root") and os.geteuid() != 0:
        return root / "support/as-root", entry
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    surroundings = surroundings_of(item)
    if item.config.option.exchange or not surroundings:
        return None
    if item.nodeid not in REPORTS:
        if is_late(item.config):
            return None
        together = [other for other in item.session.items if surroundings_of(other) == surroundings]
        REPORTS.update(run_second_pytest(item.config, *surroundings, together))
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    for report in REPORTS.pop(item.nodeid):
        report.processor_seconds = ProcessorClock.lap()
        item.ihook.pytest_runtest_logreport(report=report)
    # Earlier tests of this file may have left fixtures that the next test does not share.
    fixtures = item.session._setupstate
    call = pytest.CallInfo.from_call(lambda: fixtures.teardown_exact(nextitem), "teardown")
    if call.excinfo:
        item.ihook.pytest_runtest_logreport(report=pytest.TestReport.from_item_and_call(item, call))
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def run_second_pytest(config, script, entry, items):
    """Returns the reports of each test."""
    environment = {
        name: value
        for name, value in os.environ.items()
        if name != "TMPDIR" and not name.startswith("PYTEST_")
    }
    with tempfile.TemporaryDirectory(prefix="exchange-") as name:
        folder = pathlib.Path(name)
        (folder / "ids").write_text(json.dumps([item.nodeid for item in items]))
        (folder / "reports").touch()
        options = ["--full", "--long", f"--exchange={name}", f"--deadline={config.option.deadline}"]
        seconds = LIMITS_PER_SCRIPT * limit_seconds()
        limited = ["timeout", "--foreground", "--verbose", "--kill-after=30", str(seconds), script]
        # A server that outlives the script would keep a pipe open, so the output goes to a file.
        with (folder / "output").open("w") as output:
            status = subprocess.call(
                [*limited, sys.executable, "-m", "pytest", *options, config.rootpath / entry],
                cwd=config.rootpath,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        printed = (folder / "output").read_text(errors="replace")
        lines = (folder / "reports").read_text().split("\n")[:-1]

    reports, has_failure = collections.defaultdict(list), False
    for data in map(json.loads, lines):
        if isinstance(data["longrepr"], list):
            data["longrepr"] = tuple(data["longrepr"])
        report = config.hook.pytest_report_from_serializable(config=config, data=data)
        reports[report.nodeid].append(report)
        has_failure |= report.failed
    unfinished = [
        item for item in items if all(report.when != "teardown" for report in reports[item.nodeid])
    ]
    if status != 0 and not has_failure and not unfinished:
        unfinished = items[-1:]
    for item in unfinished:
        reports[item.nodeid] = [report_of_script(item, script, status, printed)]
    return reports


def report_of_script(item, script, status, printed):
    """Returns the report of a test for which the script or the second pytest gave no result."""
    if reason := reason_for_skip(status, printed):
        outcome, text = "skipped", (str(script), 0, reason)
    else:
        outcome, text = "failed", f"{script} ended with status {status}:\n{printed[-10000:]}"
    return pytest.TestReport(item.nodeid, item.location, {}, outcome, text, "call")

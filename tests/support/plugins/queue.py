"""One queue for all workers. An entry is a file, or a folder that has a script `within`.

The files marked `alone` come first, one at a time. The rest follows with the longest entries first,
so that no long one begins when the other workers are nearly done."""

import collections
import fcntl
import functools
import math
import os
import pathlib

import pytest

DURATIONS = "durations.txt"
HEADING = """\
# The seconds and processor seconds of each entry of the queue, which runs the longest first.
# `scripts/test all --record-durations` writes this file. A missing entry counts as the longest.
"""


def pytest_addoption(parser):
    parser.addoption("--record-durations", action="store_true", help=f"update {DURATIONS}")


def pytest_configure(config):
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(Turns(pathlib.Path(config.option.basetemp).parent))
    elif config.option.record_durations:
        config.pluginmanager.register(Recorder(config.rootpath))


@functools.cache
def entry_of(root, test_id):
    file = test_id.partition("::")[0]
    folder = os.path.dirname(file)
    return folder if (root / folder / "within").exists() else file


def read_durations(root):
    lines = (root / DURATIONS).read_text().splitlines()
    rows = (line.split() for line in lines if line and not line.startswith("#"))
    return {entry: (float(seconds), float(processor)) for seconds, processor, entry in rows}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    durations = read_durations(config.rootpath)

    def place(item):
        entry = entry_of(config.rootpath, item.nodeid)
        return not item.get_closest_marker("alone"), -durations.get(entry, [math.inf])[0], entry

    items.sort(key=place)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    from xdist.scheduler import LoadScopeScheduling

    class ByEntry(LoadScopeScheduling):
        def _split_scope(self, nodeid):
            return entry_of(config.rootpath, nodeid)

    config.option.loadscopereorder = False
    return ByEntry(config, log) if config.option.dist == "load" else None


class Turns:
    """Keeps a worker from running a test beside one that is marked `alone`."""

    def __init__(self, folder):
        self.turn = folder / "alone.lock"
        # A worker holds this lock for as long as it may still get such a test.
        self.gate = (folder / "gate.lock").open("w")
        fcntl.flock(self.gate, fcntl.LOCK_SH)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item):
        if item.get_closest_marker("alone"):
            with self.turn.open("w") as turn:
                fcntl.flock(turn, fcntl.LOCK_EX)
                return (yield)
        if not self.gate.closed:
            fcntl.flock(self.gate, fcntl.LOCK_UN)
            fcntl.flock(self.gate, fcntl.LOCK_EX)
            self.gate.close()
        return (yield)

    def pytest_sessionfinish(self):
        self.gate.close()


class ProcessorClock:
    """Counts the time of this process, and of its children once they have ended."""

    last = 0.0

    @classmethod
    def lap(cls):
        before, cls.last = cls.last, sum(os.times()[:4])
        return cls.last - before


def pytest_collection_finish():
    ProcessorClock.lap()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    report.processor_seconds = ProcessorClock.lap()
    return report


class Recorder:
    def __init__(self, root):
        self.root, self.measured = root, collections.defaultdict(lambda: [0, 0])

    def pytest_runtest_logreport(self, report):
        times = self.measured[entry_of(self.root, report.nodeid)]
        times[0] += report.duration
        times[1] += getattr(report, "processor_seconds", 0)

    def pytest_sessionfinish(self):
        durations = read_durations(self.root) | self.measured
        lines = [
            f"{seconds:5.0f} {processor:5.0f}  {entry}\n"
            for entry, (seconds, processor) in sorted(durations.items())
            if (self.root / entry).exists()
        ]
        (self.root / DURATIONS).write_text(HEADING + "".join(lines))

"""Ends pytest with the stacks of all threads if a test, its setup or its teardown hangs.

pytest's `faulthandler_timeout` and pytest-timeout stop their timers at a failure, so they miss a
teardown that then waits for a thread. They also count a folder with `within` as one test."""

import faulthandler
import os

import pytest

STDERR = pytest.StashKey[int]()


def limit_seconds():
    """Returns the limit, or 0 if there is none. The scripts give the variable its default."""
    return int(os.environ.get("KEYSTEAD_HANG_SECONDS", "0"))


def pytest_configure(config):
    # While a test runs, pytest captures the original.
    config.stash[STDERR] = os.dup(2)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    if seconds := limit_seconds():
        faulthandler.dump_traceback_later(seconds, file=item.config.stash[STDERR], exit=True)
    try:
        return (yield)
    finally:
        faulthandler.cancel_dump_traceback_later()


pytest_runtest_setup = pytest_runtest_teardown = pytest_runtest_call

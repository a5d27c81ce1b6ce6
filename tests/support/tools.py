"""The programs that tests need and pip does not install. `scripts/tool` lists and installs them."""

import functools
import pathlib
import subprocess

import pytest
from support.node import ROOT
from support.plugins.skips import reason_for_skip


@functools.cache
def tool(name):
    """Returns the path of a tool. Skips the test if this machine cannot install it."""
    return pathlib.Path(run_script("tool", name).strip())


def check_with_harness(*arguments):
    """Runs a check of `keystead-harness`, and fails the test if that finds a violation."""
    print(run_script("harness", *arguments))


def run_script(name, *arguments):
    done = subprocess.run([ROOT / "scripts" / name, *arguments], capture_output=True, text=True)
    if reason := reason_for_skip(done.returncode, done.stderr):
        pytest.skip(reason)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout

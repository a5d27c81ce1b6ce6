"""The reference pages of the manual are those of this program."""

import pathlib
import subprocess

import pytest
from support.node import binary

REFERENCE = pathlib.Path(__file__).parents[2] / "scripts/reference"


@pytest.mark.dev("it starts no node")
def test_the_pages_are_current():
    run = [REFERENCE, binary(), "--check"]
    done = subprocess.run(run, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr

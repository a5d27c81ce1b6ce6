"""The patches that plant faults for `scripts/long` still fit the code."""

import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]


def test_each_patch_applies():
    patches = sorted(ROOT.glob("tests/long/*/*.patch"))
    assert patches
    for patch in patches:
        subprocess.run(["git", "apply", "--check", patch], cwd=ROOT, check=True)

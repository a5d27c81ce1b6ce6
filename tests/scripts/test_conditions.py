"""Each health condition has a test that provokes it, and sees it end."""

import pathlib
import re

ROOT = pathlib.Path(__file__).parents[2]
LISTED = re.compile(r"^ +(\w+): (?:Critical|Warning|Advice),", re.MULTILINE)
SEEN = re.compile(r'health\.see(?:_stopped)?\(\s*[^"\n]+,\s*"(\w+)"')
ENDED = re.compile(r'health\.see(?:_stopped)?_end\(\s*[^"\n]+,\s*"(\w+)"')


def found(pattern, files):
    return {name for file in ROOT.glob(files) for name in pattern.findall(file.read_text())}


def test_each_condition_is_provoked_and_ends():
    listed = found(LISTED, "crates/base/health/src/list.rs")
    assert listed and found(SEEN, "tests/**/test_*.py") == listed
    assert found(ENDED, "tests/**/test_*.py") == listed

"""Each health condition has a test that provokes it."""

import pathlib
import re

ROOT = pathlib.Path(__file__).parents[2]
LISTED = re.compile(r"^ +(\w+): (?:Critical|Warning|Advice),", re.MULTILINE)
SEEN = re.compile(r'health\.see(?:_stopped)?\(\s*[^"\n]+,\s*"(\w+)"')
# A condition that needs many minutes to begin, or lasts only a moment, is provoked in Rust.
PROVOKED = re.compile(r"provoke\(\s*Condition::(\w+)")


def found(pattern, files):
    return {name for file in ROOT.glob(files) for name in pattern.findall(file.read_text())}


def test_each_condition_is_provoked():
    tested = found(SEEN, "tests/**/test_*.py") | found(PROVOKED, "crates/*/src/**/*.rs")
    assert tested and tested == found(LISTED, "crates/health/src/list.rs")

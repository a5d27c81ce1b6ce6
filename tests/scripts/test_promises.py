"""Each promise about keys, and each threat, has a test that every commit runs."""

import re
from pathlib import Path

import pytest
from scripts.functions import ROOT, functions_of

NAMED = re.compile(r"`((?:crates|tests|scripts|fuzz)/[^`:\s]+)(?:::(\w+))?`")
ONLY_IN_LONG_CHECKS = ("scripts/long", "fuzz/", "tests/long/")


def rows(text):
    """The rows of all tables, without their headings."""
    return re.findall(r"^\| .*\|$(?!\n\|-)", text, re.MULTILINE)


def always_runs(path, name):
    if path.startswith(ONLY_IN_LONG_CHECKS) or not (ROOT / path).exists():
        return False
    if not Path(path).match("test_*.py"):
        return not name or re.search(rf"\b{name}\b", (ROOT / path).read_text())
    named = (one for one in functions_of(Path(path)) if name in ("", one.name, *one.classes))
    return any(not one.is_slow for one in named)


def test_each_promise_names_only_tests_that_always_run():
    section = (
        (ROOT / "contributing/testing.md").read_text().split("## The promises")[1].split("\n## ")[0]
    )
    assert rows(section)
    for row in rows(section):
        tests = NAMED.findall(row)
        assert tests and all(always_runs(*test) for test in tests), row


def test_each_threat_names_a_test_that_always_runs():
    threats = [
        row
        for row in rows((ROOT / "docs/guarantees/threat-model.md").read_text())
        if "`tests/" in row
    ]
    assert threats
    assert [row for row in threats if not any(always_runs(*t) for t in NAMED.findall(row))] == []


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("tests/deploy/helm/test_losses.py", ""),
        ("tests/recovery/test_drill.py", "test_by_the_book"),
        ("tests/seals/test_root.py", "test_that_does_not_exist"),
    ],
)
def test_a_slow_or_absent_test_does_not_count(path, name):
    assert not always_runs(path, name)

"""`bench/record-figure` keeps only figures of one committed release build on its page."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGE = "docs/reference/performance.md"
ROWS = """\
**The build** is an old one.

| measurement | figure |
|---|---|
| lag | 9 ms |
| lag of two | 8 ms |

| measurement | rate | p99 |
|---|--:|--:|
| load | 7 | 6 |

| command | measures |
|---|---|
| other | stays |
"""
# What the scripts record: `record 'MEASUREMENT' ...`.
RECORDED = re.compile(r"\brecord(?:_sides)? '([^']+)'")


class Clone:
    def __init__(self, folder):
        self.folder, self.page = folder, folder / PAGE
        self.write(PAGE, ROWS)
        self.write("Cargo.toml", "")
        shutil.copy(ROOT / "bench/record-figure", self.write("bench/record-figure", ""))
        git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.com"]
        for words in "init -q", "add .", "commit -q --no-gpg-sign -m a", "rev-parse HEAD":
            printed = subprocess.check_output([*git, *words.split()], cwd=folder, text=True)
        self.commit = printed[:12]
        self.build("release/keystead", self.commit)

    def write(self, name, text):
        file = self.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def build(self, name, commit):
        self.write(name, f"#!/bin/sh\necho '{name} 1.0.0 (commit {commit})'\n").chmod(0o755)

    def record(self, *arguments, program="release/keystead"):
        command = ["bench/record-figure", "--program", program, *arguments]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)

    def refuses(self, status, reason, *arguments, **options):
        before = self.page.read_text()
        done = self.record(*arguments, **options)
        assert (done.returncode, self.page.read_text()) == (status, before)
        assert reason in done.stderr


@pytest.fixture
def clone(tmp_path):
    made = Clone(tmp_path)
    done = made.record("--begin")
    assert done.returncode == 0, done.stderr
    return made


def test_a_new_build_empties_all_figures(clone):
    build, tables = clone.page.read_text().split("\n", 1)
    assert clone.commit in build
    assert tables == re.sub(r"\b\d\b( ms)?", "not measured", ROWS.split("\n", 1)[1])


def test_only_a_committed_release_build_begins_a_page(clone):
    clone.build("debug/keystead", clone.commit)
    clone.refuses(1, "needs that profile", "--begin", program="debug/keystead")
    clone.write("Cargo.toml", "changed")
    clone.refuses(1, "the sources differ", "--begin")
    clone.build("release/keystead", "unknown")
    clone.refuses(1, "names no commit", "--begin")


def test_a_figure_of_another_build_stays_out(clone):
    clone.build("release/keystead", "ffffffffffff")
    clone.refuses(0, "the page is of another program", "lag", "5 ms")


@pytest.mark.parametrize(
    "name, value, cells",
    [
        ("lag", "a\n| b |\nc", r"a \| b \| c"),
        ("lag", r"a\| b", r"a\\\| b"),
        ("lag", "ends with \\", r"ends with \\"),
        ("lag", "<b> *x* `y`", r"\<b\> \*x\* \`y\`"),
        ("lag", "-5 µs. The release: 6 µs", "-5 µs"),
        ("load", "12345/s, p99 0.1234 ms", "12,345 | 0.1234"),
        ("load", "4/s, 3 ms. The release: 2/s, 1 ms", "4 | 3"),
        ("load", "4 (3 to 5); 1.5 (1 to 2)", "4 (3 to 5) | 1.5 (1 to 2)"),
    ],
)
def test_a_value_fills_one_row(clone, name, value, cells):
    before = set(clone.page.read_text().splitlines())
    for _ in range(2):
        assert clone.record("--", name, value).returncode == 0
        assert set(clone.page.read_text().splitlines()) - before == {f"| {name} | {cells} |"}


def test_too_few_numbers_fill_no_cell(clone):
    clone.refuses(0, "needs 2 numbers", "load", "5/s")
    clone.refuses(0, "needs 2 numbers", "load", "1,200/s. The release: 900/s")


@pytest.mark.parametrize("name", ["la", "Lag", "other", "measurement"])
def test_a_missing_row_fails_no_benchmark(clone, name):
    clone.refuses(0, f"no row is named '{name}'", name, "5 ms")


def test_two_rows_of_one_name(clone):
    clone.page.write_text(clone.page.read_text() + ROWS)
    clone.refuses(1, "2 rows are named 'lag'", "lag", "5 ms")


def test_the_scripts_record_exactly_the_rows_of_the_page():
    scripts = [ROOT / "scripts/bench", *(ROOT / "scripts/long.d").iterdir()]
    names = [name for script in scripts for name in RECORDED.findall(script.read_text())]
    parts = (ROOT / PAGE).read_text().split("\n\n")
    tables = [part for part in parts if part.startswith("| measurement")]
    rows = [row.split("|")[1].strip() for table in tables for row in table.splitlines()[2:]]
    assert sorted(rows) == sorted(set(names))


def test_the_page_has_all_its_figures():
    assert not re.findall(r".*\| not measured \|", (ROOT / PAGE).read_text())

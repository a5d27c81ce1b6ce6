"""`scripts/record-figure` changes one row of a page, whatever the value is made of."""

import datetime
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = ROOT / "scripts/record-figure"
PAGE = ROOT / "docs/performance.md"
ROWS = """\
# Figures

| measurement | latest figure | measured | how |
|---|---|---|---|
| lag | 9 ms | 2001-02-03, 0123456789ab, debug build | `measure x \\| y` |
| lag of two | 8 ms | 2001-02-03, 0123456789ab, debug build | `measure` |

After it.
"""
# What the scripts record: `record 'MEASUREMENT' ...`.
RECORDED = re.compile(r"\brecord '([^']+)'")


@pytest.fixture
def page(tmp_path: Path) -> Path:
    file = tmp_path / "page.md"
    file.write_text(ROWS)
    return file


def record(page: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [PROGRAM, "--page", page, *arguments], capture_output=True, text=True, check=False
    )


def test_one_row_changes_and_keeps_its_method(page: Path) -> None:
    before = datetime.datetime.now(datetime.UTC).date()
    done = record(page, "lag", "5 ms")
    assert done.returncode == 0, done.stderr
    old, new = ROWS.splitlines(), page.read_text().splitlines()
    [(was, now)] = [pair for pair in zip(old, new, strict=True) if pair[0] != pair[1]]
    assert was.startswith("| lag |")
    row = re.fullmatch(r"\| lag \| 5 ms \| (\S+), (.+), release build \| (.+) \|", now)
    assert row, now
    assert before <= datetime.date.fromisoformat(row[1]) <= before + datetime.timedelta(days=1)
    assert re.fullmatch(r"[0-9a-f]{12}(\+changes)?|unknown commit", row[2])
    assert row[3] == r"`measure x \| y`"


def test_the_build_is_named(page: Path) -> None:
    assert record(page, "--build", "debug", "lag", "5 ms").returncode == 0
    assert re.search(r"^\| lag \| 5 ms \| .*, debug build \|", page.read_text(), re.MULTILINE)


@pytest.mark.parametrize(
    "value, cell",
    [
        ("a | b", r"a \| b"),
        ("a\n| b |\nc", r"a \| b \| c"),
        (r"a\| b", r"a\\\| b"),
        ("ends with \\", r"ends with \\"),
        ("<b> *x* `y`", r"\<b\> \*x\* \`y\`"),
        ("-5 µs", "-5 µs"),
    ],
)
def test_a_value_stays_one_cell(page: Path, value: str, cell: str) -> None:
    assert record(page, "--", "lag", value).returncode == 0
    assert f"| lag | {cell} | " in page.read_text()
    # The row is still found, and nothing is left of the value before.
    assert record(page, "lag", "5 ms").returncode == 0
    text = page.read_text()
    assert "| lag | 5 ms | " in text
    assert len(text.splitlines()) == len(ROWS.splitlines())
    assert cell not in text


@pytest.mark.parametrize("name", ["la", "Lag", "9 ms", "no such"])
def test_a_row_that_is_not_there(page: Path, name: str) -> None:
    done = record(page, name, "5 ms")
    assert done.returncode == 1
    assert f"no rows are named '{name}'" in done.stderr
    assert page.read_text() == ROWS


def test_two_rows_of_one_name(page: Path) -> None:
    twice = ROWS + ROWS
    page.write_text(twice)
    done = record(page, "lag", "5 ms")
    assert done.returncode == 1
    assert "2 rows are named 'lag'" in done.stderr
    assert page.read_text() == twice


def test_each_measurement_of_the_scripts_has_its_row(tmp_path: Path) -> None:
    scripts = [ROOT / "scripts/bench", *(ROOT / "scripts/long.d").iterdir()]
    names = [name for script in scripts for name in RECORDED.findall(script.read_text())]
    assert names
    copy = Path(shutil.copy(PAGE, tmp_path))
    for name in names:
        done = record(copy, name, "1")
        assert done.returncode == 0, done.stderr
    tables = [part for part in copy.read_text().split("\n\n") if part.startswith("| measurement")]
    rows = [row for table in tables for row in table.splitlines()[2:]]
    assert len(rows) >= len(set(names))
    others = [row for row in rows if not re.match(r"\| [^|]+ \| 1 \| ", row)]
    assert not others, "nothing measures these"

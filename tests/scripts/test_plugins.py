"""The sample, the queue, the second pytest and the skips, through `scripts/test`."""

import re

import pytest

TABLES = """
import pytest
def test_always(): pass
@pytest.mark.slow
@pytest.mark.parametrize("number", range(40))
def test_slow(number): pass
@pytest.mark.matrix
@pytest.mark.parametrize("row", range(25))
@pytest.mark.parametrize("column", "abcd")
def test_cell(row, column): pass
class TestTwin:
    @pytest.mark.matrix
    @pytest.mark.parametrize("row", range(3))
    def test_cell(self, row): pass
"""
NOTING = """
import pytest, time
def note(event):
    with open("events", "a") as events: print(__name__, event, file=events)
def test_it():
    note("begins"); time.sleep(0.3); note("ends")
"""
WRITING = """
import pytest
@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shared")
    yield
    (folder / f"{__name__}.shared.data").touch()
def test_it(shared, tmp_path):
    (tmp_path / f"{__name__}.own.data").touch()
    assert __name__ == "test_passes"
"""
INSIDE = """
import os, pytest
def test_passes(): assert os.environ["PLACE"] == "inside"
def test_skips(): pytest.skip("there is no frobnicator")
def test_fails(): assert "it broke" == ""
"""


def test_twenty_seeds_together_have_every_test(clone):
    clone.write("tests/test_tables.py", TABLES)

    def collected(*options, **variables):
        done = clone.run("scripts/test", "test_tables.py", "--collect-only", *options, **variables)
        return set(re.findall(r"\.py::(\S+)", done.stdout))

    samples = [collected(KEYSTEAD_SEED=str(seed)) for seed in range(1, 21)]
    everything = collected("--full")
    assert len(everything) == 144
    assert set.union(*samples) == everything
    for sample in samples:
        assert len(sample) < 15
        for start in "test_always", "test_slow", "TestTwin", *(f"test_cell[{c}" for c in "abcd"):
            assert any(name.startswith(start) for name in sample), start


def events(clone, *options):
    done = clone.run("scripts/test", ".", *options)
    assert done.returncode == 0, done.stdout
    return (clone.root / "tests/events").read_text().splitlines()


def test_the_longest_file_begins_first(clone):
    for name in "abc":
        clone.write(f"tests/test_{name}.py", NOTING)
    clone.write("tests/durations.txt", "1 0 test_a.py\n9 0 test_b.py\n5 0 test_c.py\n")
    assert events(clone, "-n1")[::2] == ["test_b begins", "test_c begins", "test_a begins"]


def test_nothing_runs_beside_a_file_that_is_marked_alone(clone):
    for name in "abyz":
        marker = "pytestmark = pytest.mark.alone" if name in "yz" else ""
        clone.write(f"tests/test_{name}.py", NOTING + marker)
    first = events(clone, "-n3")[:4]
    expected = [[f"test_{name} begins", f"test_{name} ends"] for name in "yz"]
    assert sorted([first[:2], first[2:]]) == expected


@pytest.mark.parametrize(
    ("script", "options", "status", "text"),
    [
        ('PLACE=inside "$@"', [], 1, "1 failed, 1 passed, 1 skipped"),
        ('PLACE=inside "$@"', ["-n0", "-k", "passes"], 0, "1 passed"),
        ('PLACE=inside "$@"; exit 7', ["-n0", "-k", "passes"], 1, "status 7"),
        ("skip there is no engine", ["-n0"], 0, "skipped 3: there is no engine"),
        ("skipped one check; echo INTERNALERROR; exit 3", ["-n0"], 1, "INTERNALERROR"),
        ("true", ["-n0"], 1, "3 failed"),
    ],
    ids=["results", "selection", "late failure", "skip", "crash", "nothing ran"],
)
def test_a_folder_runs_within_its_script(clone, script, options, status, text):
    clone.write("tests/inner/test_inside.py", INSIDE)
    clone.script("tests/inner/within", script)
    done = clone.run("scripts/test", "inner", *options)
    assert done.returncode == status and text in done.stdout, done.stdout


def test_skips_are_counted_and_a_strict_run_needs_them_listed(clone):
    clone.write("tests/test_inside.py", INSIDE)
    command = "scripts/test", ".", "-k", "skips", "-n1"
    strict = clone.run(*command, KEYSTEAD_STRICT_TESTS="1")
    assert strict.returncode == 1
    assert "skipped 1: there is no frobnicator  NOT ALLOWED" in strict.stdout
    clone.write("tests/allowed-skips.txt", "there is no frobnicator\n")
    assert clone.run(*command, KEYSTEAD_STRICT_TESTS="1").returncode == 0


def test_only_a_failed_test_keeps_its_files(clone):
    for name in "test_fails.py", "test_passes.py":
        clone.write(f"tests/{name}", WRITING)
    done = clone.run("scripts/test", ".", "-n0")
    [kept] = clone.temporary.iterdir()
    assert f"the files of the failed tests are in {kept}" in done.stdout
    names = {file.name for file in kept.rglob("*.data")}
    assert names == {"test_fails.shared.data", "test_fails.own.data"}

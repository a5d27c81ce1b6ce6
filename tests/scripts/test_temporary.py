"""What `scripts/test` keeps in the temporary directory."""

import shutil

from scripts.clones import PYTEST, ROOT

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


def test_only_a_failed_test_keeps_its_files(clone):
    folder = clone.root / "tests/conformance"
    shutil.copy(ROOT / "tests/conformance/pytest.ini", folder)
    for name in "test_fails.py", "test_passes.py":
        (folder / name).write_text(WRITING)
    clone.part("conformance", f"cd tests/conformance; {PYTEST} -p temporary")
    done = clone.run("scripts/test", "conformance")
    assert "ERROR" not in done.stdout
    [kept] = clone.temporary.iterdir()
    assert f"the files of the failed tests are in {kept}" in done.stdout
    names = {file.name for file in kept.rglob("*.data")}
    assert names == {"test_fails.shared.data", "test_fails.own.data"}


def test_a_part_that_passes_leaves_nothing_and_its_peak_is_shown(clone):
    clone.part("unit", 'head -c 3000000 /dev/urandom >"$(mktemp)"')
    done = clone.run("scripts/test", "lint", "unit")
    assert "held at most 3 MB, in the part unit" in done.stdout
    assert not list(clone.temporary.iterdir())


def test_a_strict_run_fails_beyond_two_gigabytes(clone):
    clone.program("du", "echo 2000000001")
    assert clone.run("scripts/test", "unit").returncode == 0
    done = clone.run(".ci/run", "unit")
    assert done.returncode == 1
    assert "FAILED: the temporary directory" in done.stdout

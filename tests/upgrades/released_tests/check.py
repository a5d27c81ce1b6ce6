"""Takes the tests of a release from its commit, runs them, and prints the verdict."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from support.node import ROOT
from support.releases import RELEASES
from upgrades.released_tests.layouts import layout_of
from upgrades.released_tests.runner import Runner
from upgrades.released_tests.verdict import InputError, Verdict, is_within, judge, read_expected

EXPECTED = Path(__file__).with_name("expected-failures.toml")


def has_commit(commit: str) -> bool:
    command = ["git", "-C", ROOT, "cat-file", "-e", f"{commit}^{{commit}}"]
    return subprocess.run(command, capture_output=True).returncode == 0


def check(name: str, paths: list[str], jobs: int) -> Verdict:
    """Checks a release, or a commit that may become one. Without paths, all its tests run."""
    release = next((one for one in RELEASES if name in (one.version, one.commit)), None)
    version, commit = (release.version, release.commit) if release else (name, name)
    if not has_commit(commit):
        raise InputError(
            f"this clone lacks commit {commit} of release {version}: run git fetch --unshallow"
            if release
            else f"'{name}' is no commit, and none of the releases {', '.join(map(str, RELEASES))}"
        )
    expected = [entry for entry in read_expected(EXPECTED) if version in entry.releases]
    paths = [path.removeprefix("tests/").rstrip("/") for path in paths]
    if paths:
        expected = [one for one in expected if any(is_within(one.test, path) for path in paths)]

    # The name is short, because the path of a Unix socket has at most 107 bytes.
    folder = Path(tempfile.mkdtemp(prefix="r"))
    # Some tests start a node as another account.
    folder.chmod(0o711)
    verdict = None
    try:
        # The tests also read the release's manual, protos and chart.
        archive = subprocess.check_output(["git", "archive", "--prefix=source/", commit], cwd=ROOT)
        subprocess.run(["tar", "--extract"], input=archive, cwd=folder, check=True)
        layout = layout_of(folder / "source/tests")
        verdict = judge(Runner(layout, folder).run(select(layout.tests, paths), jobs), expected)
        print(verdict.describe(version), flush=True)
        return verdict
    finally:
        if verdict and verdict.problems:
            print(f"The output of each file is in {folder / 'output'}.", flush=True)
        else:
            shutil.rmtree(folder, ignore_errors=True)


def select(tests: Path, paths: list[str]) -> dict[str, list[str]]:
    """Returns the chosen files, each with what pytest is to run: the file, or some of its tests."""
    files = sorted(str(file.relative_to(tests)) for file in tests.rglob("test_*.py"))
    chosen: dict[str, list[str]] = {}
    for path in paths or files:
        place, separator, test = path.partition("::")
        found = [file for file in files if is_within(file, place)]
        if not found:
            raise InputError(f"the release has no tests in 'tests/{place}'")
        for file in found:
            chosen.setdefault(file, []).append(file + separator + test)
    return chosen

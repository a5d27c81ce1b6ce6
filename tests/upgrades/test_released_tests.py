"""A sample of the last release's own tests passes with this program, and the check can fail.
`scripts/long released-tests` runs all tests of the releases."""

import dataclasses
import json

import pytest
from support.releases import LAST
from upgrades.released_tests.check import check, has_commit, select
from upgrades.released_tests.layouts import PACKAGED, layout_of
from upgrades.released_tests.runner import Runner
from upgrades.released_tests.verdict import Expected, InputError, judge, read_expected

# These quick files cover each interface, and need only Python. The paths are those of the release.
SAMPLE = [
    "api/test_story_boto3.py",
    "audit/test_cloudtrail.py",
    "cli/test_cli_key.py",
    "identity/test_iam_roles.py",
    "identity/test_oidc_claims.py",
    "protocols/grpc/test_grpc.py",
    "protocols/kmip/test_kv.py",
    "protocols/transit/test_vault_versions.py",
    "protocols/xks/test_xks.py",
    "recovery/test_after_restore.py",
    "recovery/test_archive_verify.py",
]
OUTCOMES = """
import pytest
@pytest.fixture
def node():
    yield
    raise RuntimeError("the node has crashed")
def test_passes(): pass
def test_fails(): assert "old words" in "new words"
def test_crashes(node): pass
def test_skips(): pytest.skip("it needs root")
"""
FILES = {
    "api/test_a.py": OUTCOMES,
    "api/test_dies.py": "import os\ndef test_first(): pass\ndef test_second(): os._exit(1)",
    "helm/test_chart.py": "def test_it(): assert False",
}
ENTRY = Expected([LAST.version], "api/test_a.py::test_fails", "old words", "other wording", "Why.")


def test_a_sample_of_the_last_release_passes():
    if not has_commit(LAST.commit):
        pytest.skip("this clone lacks the history that has the released tests")
    verdict = check(LAST.version, SAMPLE, jobs=2)
    assert not verdict.problems
    assert not verdict.left_out


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    """The results of a small release whose tests end in every way."""
    folder = tmp_path_factory.mktemp("release")
    tests = folder / "tests"
    for name, text in FILES.items():
        (tests / name).parent.mkdir(parents=True, exist_ok=True)
        (tests / name).write_text(text)
    (tests / "api/pytest.ini").touch()
    return Runner(layout_of(tests), folder).run(select(tests, []), jobs=2)


def problems_of(verdict):
    return [problem.partition("\n")[0] for problem in verdict.problems]


def test_only_a_listed_failure_is_excused(results):
    verdict = judge(results, [ENTRY])
    assert problems_of(verdict) == [
        "UNEXPECTED FAILURE: api/test_a.py::test_crashes",
        "UNEXPECTED FAILURE: api/test_dies.py",
    ]
    assert verdict.left_out == {
        "it needs root": ["api/test_a.py::test_skips"],
        PACKAGED: ["helm/test_chart.py"],
    }
    assert "4 tests ran, 2 passed, and 1 failed as expected" in verdict.describe(LAST.version)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"fails_at": "other words"}, "FAILS ELSEWHERE THAN LISTED"),
        ({"test": "api/test_a.py::test_passes"}, "LISTED, BUT PASSES"),
        ({"test": "api/test_a.py::test_absent"}, "LISTED, BUT DOES NOT EXIST"),
    ],
)
def test_an_outdated_entry_fails(results, change, problem):
    entry = dataclasses.replace(ENTRY, **change)
    assert f"{problem}: {entry.test}" in problems_of(judge(results, [entry]))


def test_a_run_that_leaves_out_everything_fails(results):
    skipped = [result for result in results if result.outcome == "skipped"]
    assert judge(skipped, []).problems == ["NO TEST RAN"]


@pytest.mark.parametrize(
    ("field", "value", "cause"),
    [
        ("kind", "documented", "one of the kinds"),
        ("reason", "", "`reason`"),
        ("releases", ["0.0.9"], "released versions"),
        ("test", "api/test_a.py", "FILE::TEST"),
        ("flaky", True, "flaky"),
    ],
)
def test_a_wrong_entry_is_refused(tmp_path, field, value, cause):
    fields = dataclasses.asdict(ENTRY) | {field: value}
    lines = (f"{name} = {json.dumps(value)}\n" for name, value in fields.items())
    (tmp_path / "list.toml").write_text("[[failure]]\n" + "".join(lines))
    with pytest.raises(InputError, match=cause):
        read_expected(tmp_path / "list.toml")

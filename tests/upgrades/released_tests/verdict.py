"""Compares the results of a release's tests with the list of expected failures."""

import collections
import dataclasses
import textwrap
import tomllib
from pathlib import Path
from typing import Literal

from support.releases import RELEASES

KINDS = ("other wording", "corrected result", "newly accepted", "releases disagree")
SHOWN_LINES, SHOWN_COLUMNS = 20, 300


class InputError(Exception):
    """An argument or the list of expected failures is wrong."""


@dataclasses.dataclass(frozen=True)
class Result:
    """`test` is FILE::TEST or a whole file. `text` is the traceback, or the reason for the skip.
    A test has a second result if its teardown fails."""

    test: str
    outcome: Literal["passed", "failed", "skipped"]
    text: str = ""


@dataclasses.dataclass(frozen=True)
class Expected:
    """expected-failures.toml explains the fields."""

    releases: list[str]
    test: str
    fails_at: str
    kind: str
    reason: str


@dataclasses.dataclass
class Verdict:
    ran: set[str]
    failed: set[str]
    expected: list[Expected]
    # The files and tests that did not run, by their reason.
    left_out: dict[str, list[str]]
    problems: list[str]

    def describe(self, version: str) -> str:
        lines = []
        for reason, tests in self.left_out.items():
            counts = collections.Counter(test.partition("::")[0] for test in tests)
            names = (file if file in tests else f"{n} of {file}" for file, n in counts.items())
            lines.append(f"left out: {reason}\n    {', '.join(names)}")
        lines += [f"expected: {one.test}\n    {one.kind}: {one.reason}" for one in self.expected]
        skipped = ["::" in test for tests in self.left_out.values() for test in tests]
        totals = (
            f"{version}: {len(self.ran)} tests ran, {len(self.ran - self.failed)} passed, and "
            f"{len(self.expected)} failed as expected. Left out: {skipped.count(False)} files and "
            f"{skipped.count(True)} tests. Problems: {len(self.problems)}."
        )
        return "\n".join([*lines, *self.problems, totals])


def is_within(test: str, path: str) -> bool:
    """Returns whether a path names a test, or its folder, file, class or table."""
    return test == path or test.startswith((f"{path}/", f"{path}::", f"{path}["))


def read_expected(file: Path) -> list[Expected]:
    try:
        entries = [Expected(**row) for row in tomllib.loads(file.read_text()).get("failure", [])]
    except (tomllib.TOMLDecodeError, TypeError) as error:
        raise InputError(f"{file}: {error}") from error
    versions = {release.version for release in RELEASES}
    for entry in entries:
        for holds, need in [
            ("::" in entry.test, "the form FILE::TEST"),
            (entry.releases and set(entry.releases) <= versions, "a list of released versions"),
            (entry.kind in KINDS, f"one of the kinds {KINDS}"),
            (entry.fails_at and entry.reason, "`fails_at` and `reason`"),
        ]:
            if not holds:
                raise InputError(f"{file}: {entry.test} needs {need}")
    return entries


def judge(results: list[Result], expected: list[Expected]) -> Verdict:
    """`expected` has the entries for the release and the paths that were chosen."""
    ran = {one.test for one in results if one.outcome != "skipped" and "::" in one.test}
    failed = {one.test for one in results if one.outcome == "failed"}
    verdict = Verdict(ran, failed, expected=[], left_out={}, problems=[])
    for result in results:
        if result.outcome == "skipped":
            verdict.left_out.setdefault(result.text, []).append(result.test)
        elif result.outcome == "failed":
            entries = [entry for entry in expected if entry.test == result.test]
            if matching := [entry for entry in entries if entry.fails_at in result.text]:
                verdict.expected.append(matching[0])
            else:
                problem = "FAILS ELSEWHERE THAN LISTED" if entries else "UNEXPECTED FAILURE"
                verdict.problems.append(f"{problem}: {result.test}\n{excerpt(result.text)}")
    for entry in expected:
        if entry.test in ran - failed:
            verdict.problems.append(f"LISTED, BUT PASSES: {entry.test}")
        elif not any(is_within(entry.test, result.test) for result in results):
            verdict.problems.append(f"LISTED, BUT DOES NOT EXIST: {entry.test}")
    if not ran:
        verdict.problems.append("NO TEST RAN")
    return verdict


def excerpt(text: str) -> str:
    lines = [line[:SHOWN_COLUMNS] for line in text.splitlines()]
    if len(lines) > SHOWN_LINES:
        lines[SHOWN_LINES // 2 : -SHOWN_LINES // 2] = ["..."]
    return textwrap.indent("\n".join(lines), "    ")

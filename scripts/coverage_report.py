"""Prints the share of lines that ran, by crate, and the largest functions that never ran.

    coverage_report.py LCOV_FILE [FUNCTIONS]

Only the product counts: no tests, and no crates that exist for tests.
"""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

NOT_PRODUCT = {"tests", "tests.rs", "testkit", "testkit.rs", "examples", "harness", "models"}
# Only tests compile these files.
TEST_FILES = ("_tests.rs", "/single_node.rs", "/storage_suite.rs", "/store/sim.rs")
INLINE_TESTS = re.compile(r"^#\[cfg\(test\)\]\n(?:pub\S* )?mod \w+ \{", re.MULTILINE)
FUNCTION = re.compile(r"^( *)(?:pub\S* )?(?:const |async |unsafe )*fn (\w+)")


@dataclass
class SourceFile:
    # The path below `crates/`.
    name: str
    lines: list[str]
    # Whether each line with code ran, by its number.
    has_run: dict[int, bool]

    @property
    def crate(self) -> str:
        return self.name.partition("/src/")[0]

    def untested_functions(self) -> Iterator[tuple[int, str]]:
        """Yields their sizes and places. By rustfmt, a function ends at its own indentation."""
        for start, line in enumerate(self.lines, 1):
            found = FUNCTION.match(line)
            if not found or start not in self.has_run:
                continue
            closing = f"{found[1]}}}"
            rest = self.lines[start:]
            end = start + 1 + rest.index(closing) if closing in rest else start
            counted = [self.has_run[at] for at in range(start, end + 1) if at in self.has_run]
            if not any(counted):
                yield len(counted), f"{self.name}:{start} {found[2]}"


def read_lcov(text: str) -> Iterator[SourceFile]:
    for record in text.split("end_of_record"):
        found = re.search(r"^SF:(.*/crates/(.*/src/.*))$", record, re.MULTILINE)
        if not found or not NOT_PRODUCT.isdisjoint(found[2].split("/")):
            continue
        if found[2].endswith(TEST_FILES):
            continue
        lines = INLINE_TESTS.split(Path(found[1]).read_text())[0].splitlines()
        counts = re.findall(r"^DA:(\d+),(\d+)", record, re.MULTILINE)
        has_run = {int(at): int(count) > 0 for at, count in counts if int(at) <= len(lines)}
        yield SourceFile(found[2], lines, has_run)


def report(files: list[SourceFile], functions: int) -> Iterator[str]:
    total: Counter[str] = Counter()
    covered: Counter[str] = Counter()
    for file in files:
        total[file.crate] += len(file.has_run)
        covered[file.crate] += sum(file.has_run.values())
    rows = [(crate, covered[crate], total[crate]) for crate in sorted(+total)]
    yield f"{'crate':28} {'lines':>7} {'ran':>7}"
    for crate, ran, lines in [*rows, ("all", covered.total(), total.total())]:
        yield f"{crate:28} {lines:7} {ran / lines:7.1%}"
    yield "\nThe largest functions that never ran, with their lines:"
    untested = [function for file in files for function in file.untested_functions()]
    for size, place in sorted(untested, reverse=True)[:functions]:
        yield f"{size:5} {place}"


def main(lcov_file: str, functions: str = "10") -> None:
    files = list(read_lcov(Path(lcov_file).read_text()))
    if not files:
        sys.exit(f"error: {lcov_file} has no counts for the crates")
    print(*report(files, int(functions)), sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])

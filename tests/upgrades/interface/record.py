"""Reads and writes the records of the releases; `scripts/record-interface` runs this module.

A file in records/ has what a release added to the one before it (+), and what it lost (-). A line
has that sign, a kind, a subject and its details, separated by tabs."""

import pathlib
import subprocess
import sys
import tempfile

import pytest
from support.node import ROOT
from support.releases import RELEASES
from upgrades.interface import help_pages, sources, uses
from upgrades.interface.facts import Fact, Kind, by_subject, lost

FOLDER = pathlib.Path(__file__).with_name("records")


def observe(program, tree):
    declared = set(sources.of_tree(tree))
    return declared | set(help_pages.of_program(program)) | uses.of_program(program, declared)


def read():
    """All facts of each release."""
    facts, released = set(), {}
    for release in RELEASES:
        file = FOLDER / f"{release}.tsv"
        assert file.exists(), f"release {release} has no record: run scripts/record-interface"
        for line in file.read_text().splitlines():
            sign, kind, subject, *details = line.split("\t")
            change = facts.update if sign == "+" else facts.difference_update
            change(Fact(Kind(kind), subject, detail) for detail in details)
        released[release] = set(facts)
    return released


def observe_release(release):
    print(f"== {release}; it does not serve these steps:")
    with tempfile.TemporaryDirectory() as tree:
        archive = subprocess.check_output(["git", "archive", release.commit], cwd=ROOT)
        subprocess.run(["tar", "--extract", "--directory", tree], input=archive, check=True)
        return observe(release.program(), pathlib.Path(tree))


def write():
    observed = {release: observe_release(release) for release in RELEASES}
    before = set()
    for release, facts in observed.items():
        removed, added = lost(before, facts), lost(facts, before)
        lines = [
            "\t".join([sign, kind, subject, *sorted(details)]) + "\n"
            for sign, changed in (("-", removed), ("+", added))
            for (kind, subject), details in sorted(by_subject(changed).items())
        ]
        (FOLDER / f"{release}.tsv").write_text("".join(lines))
        before = before - removed | added


if __name__ == "__main__":
    try:
        write()
    except pytest.skip.Exception as missing:
        sys.exit(f"error: {missing}")

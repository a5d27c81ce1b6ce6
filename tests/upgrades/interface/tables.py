"""Reads the tables that a command prints for people, which scripts read too.

Cells are aligned, and at least two spaces apart. A table either has a header with the names of its
columns, or a label at the start of each row. Titles and sentences are wording, and may change."""

import itertools
import re

from upgrades.interface.facts import COLUMN_SEPARATOR, Fact, Kind

# Such as `KeyId`, `AWSAccountId` or `Parent's last entry`. An access key id has no small letter.
NAME = re.compile(r"[A-Z]+[a-z][A-Za-z0-9']*( [a-z]+)*")
# The figures of `cluster bench` are indented, and have labels such as `p99.9`.
LABEL = re.compile(rf"{NAME.pattern}|  [a-z][a-z0-9.]*")
FIRST_CELL = re.compile(r"( *\S+(?: \S+)*) {2,}")


def of_output(step, output):
    for heading, lines in split(output):
        names = re.split(r" {2,}", lines[0].rstrip())
        if len(names) > 1 and all(NAME.fullmatch(name) for name in names):
            # A script picks a column by its position, so the whole header is one fact.
            yield Fact(Kind.TABLE, step, f"columns {COLUMN_SEPARATOR.join(names)}")
            continue
        for line in lines:
            label = first_cell(line)
            if LABEL.fullmatch(label):
                yield Fact(Kind.TABLE, step, f"row {heading}{label.strip()}")


def split(output):
    """Yields the lines of each table, and its heading. A heading is a name on a line of its own,
    such as `Archive`. It tells the rows of a later table from the same rows of the first."""
    lines = output.splitlines()
    position = 0
    while position < len(lines):
        start = FIRST_CELL.match(lines[position])
        if not start or not LABEL.fullmatch(start[1]):
            position += 1
            continue
        above = lines[position - 1] if position else ""
        table = rows_with_width(start.end(), lines[position:])
        yield (f"{above}/" if NAME.fullmatch(above) else ""), table
        position += len(table)


def rows_with_width(width, lines):
    """The leading lines whose first column has this width. The other cells may be empty."""

    def is_row(line):
        if len(line) < width:
            return bool(line) and not line.endswith((":", "."))
        return line[:width].endswith("  ")

    return list(itertools.takewhile(is_row, lines))


def first_cell(line):
    padded = FIRST_CELL.match(line)
    return padded[1] if padded else line.rstrip()

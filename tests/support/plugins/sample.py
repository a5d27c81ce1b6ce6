"""Shares of the tests: `--share K/N` takes the K-th of N shares of the tests marked `matrix` or
`slow`, and all others. The N shares together have every test.

Of each file's tables (`matrix`) a share has every function, and every value of a parameter that N
cells or more have. Of the slow tests it has every N-th."""

import argparse
import collections
import random
import re

import pytest


def share(text):
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"{text!r} is not K/N with K from 1 to N")
    return int(found[1]), int(found[2])


def pytest_configure(config):
    config.addinivalue_line("markers", "matrix: a cell of a table, of which a run takes a share")
    config.addinivalue_line("markers", "slow: one of the slow tests, of which a run takes a share")


def pytest_addoption(parser):
    parser.addoption(
        "--share",
        type=share,
        default="1/1",
        metavar="K/N",
        help="of the tests marked `matrix` or `slow`, take the K-th of N shares",
    )


# After `-m` and `-k`, so that the shares of what they choose are even.
@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    number, of = config.getoption("share")
    tables = {}
    for item in items:
        if item.get_closest_marker("matrix") and not item.get_closest_marker("slow"):
            tables.setdefault(item.module, []).append(item)
    left_out = {cell for cells in tables.values() for cell in rest(cells, number, of)}
    slow = [item for item in items if item.get_closest_marker("slow")]
    left_out |= {item for place, item in enumerate(slow, 1) if (place - number) % of}
    config.hook.pytest_deselected(items=[item for item in items if item in left_out])
    items[:] = [item for item in items if item not in left_out]


def rest(cells, number, of):
    """The cells of a file's tables that are not in a share."""
    # The same order every time, in which no parameter has a rhythm.
    cells, seen = random.Random(of).sample(cells, len(cells)), set()
    # Rarer values have their turn like the cells: else a table of unlike rows would be taken whole.
    common = collections.Counter(value for cell in cells for value in values(cell))
    for place in sorted(range(len(cells)), key=lambda place: (place - number) % of):
        cell = cells[place]
        # Two classes of a file can have functions of the same name.
        function = (cell.cls, cell.originalname)
        signs = {value for value in values(cell) if common[value] >= of} | {function}
        if signs - seen or (place - number) % of == 0:
            seen |= signs
        else:
            yield cell


def values(cell):
    """The values of a cell's parameters, as text: equal ones need not be one object."""
    return set(map(repr, cell.callspec.params.values())) if hasattr(cell, "callspec") else set()


def pytest_terminal_summary(terminalreporter, config):
    number, of = config.getoption("share")
    if of > 1:
        terminalreporter.write_line(f"of the tables and the slow tests: --share {number}/{of}")

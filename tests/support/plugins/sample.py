"""Takes a sample of the tables (`matrix`) and of the slow tests. KEYSTEAD_SEED chooses it.

Twenty seeds in a row cover every test. Each sample of a file's tables has every function, and every
common value of a parameter. `--full` takes everything, and so does a run that names a test."""

import collections
import os
import random

import pytest

ONE_SLOW_TEST_IN = 20
ONE_CELL_IN = 20
# For each file, the values that its sample already has.
COVERED = collections.defaultdict(set)


def seed():
    return int(os.environ.get("KEYSTEAD_SEED", "1"))


def pytest_addoption(parser):
    parser.addoption("--full", action="store_true", help="run all tables and slow tests")
    parser.addoption("--long", action="store_true", help="also run the tests marked `long`")


def is_sampled(config):
    names_a_test = config.option.keyword or any("::" in argument for argument in config.args)
    return not (config.option.full or names_a_test)


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_generate_tests(metafunc):
    """Drops cells before pytest makes a test of each, which is what takes the time."""
    yield
    if not is_sampled(metafunc.config):
        return
    own_marks = list(metafunc.definition.iter_markers())

    def is_cell(call):
        names = {mark.name for mark in (*own_marks, *call.marks)}
        return "matrix" in names and "slow" not in names

    # pytest has no public name for this list.
    calls = metafunc._calls
    cells = list(filter(is_cell, calls))
    kept = set(map(id, sample_of(cells, COVERED[metafunc.module], metafunc.definition.nodeid)))
    calls[:] = [call for call in calls if id(call) in kept or not is_cell(call)]


def sample_of(cells, covered, function):
    # The order is the same in each run, and no parameter has a rhythm in it.
    cells = random.Random(function).sample(cells, len(cells))
    # Equal values need not be one object, so their texts are compared.
    values = [set(map(repr, cell.params.values())) for cell in cells]
    counts = collections.Counter(value for of_cell in values for value in of_cell)
    shares = min(ONE_CELL_IN, len(cells))
    for place in sorted(range(len(cells)), key=lambda place: (place - seed()) % shares):
        # Rare values wait for their turn. Otherwise a table of unlike rows would be taken whole.
        common = {value for value in values[place] if counts[value] >= ONE_CELL_IN}
        if (place - seed()) % shares == 0 or common - covered:
            covered |= values[place]
            yield cells[place]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    if not config.option.long:
        deselect(config, items, [item for item in items if item.get_closest_marker("long")])
    if is_sampled(config):
        slow = [item for item in items if item.get_closest_marker("slow")]
        shares = max(1, min(ONE_SLOW_TEST_IN, len(slow)))
        del slow[seed() % shares :: shares]
        deselect(config, items, slow)


def deselect(config, items, unwanted):
    config.hook.pytest_deselected(items=unwanted)
    unwanted = set(unwanted)
    items[:] = [item for item in items if item not in unwanted]


def pytest_terminal_summary(terminalreporter, config):
    if is_sampled(config):
        terminalreporter.write_line(
            f"KEYSTEAD_SEED={seed()} chose a sample of the tables and slow tests; --full runs all."
        )

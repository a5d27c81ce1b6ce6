"""Repeats tests of the shared development node against a cluster.

Each run repeats the walk over all operations, and a sample of the other files. With `--cluster`,
all files run against a cluster instead: each node alone, and then all of them in turn."""

import zlib

import pytest
from support.plugins.sample import deselect, seed

IN_TURN = "in-turn"
NODES = ["node-1", "node-2", "node-3"]
ALWAYS_REPEATED = "api.test_walk"
ONE_FILE_IN = 16


def pytest_addoption(parser):
    parser.addoption("--cluster", action="store_true", help="test a cluster, not `keystead dev`")
    parser.addoption("--no-cluster", action="store_true", help="repeat no test against a cluster")


# This comes after the sample, so a cluster gets the same cells as the development node.
@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_generate_tests(metafunc):
    yield
    marks = {mark.name for mark in metafunc.definition.iter_markers()}
    if "place_of_node" not in metafunc.fixturenames or marks & {"dev", "root"}:
        return
    file = metafunc.module.__name__
    number = zlib.crc32(file.encode())
    one_node = NODES[number % len(NODES)]
    # A gRPC channel leads to one node.
    takes_turns = "one_node" not in marks and "channels" not in metafunc.fixturenames
    if metafunc.config.option.cluster:
        places = [one_node] if "one_node" in marks else NODES + [IN_TURN] * takes_turns
    elif "slow" in marks or metafunc.config.option.no_cluster:
        return
    elif file == ALWAYS_REPEATED or (number + seed()) % ONE_FILE_IN == 0:
        places = [pytest.param(None, id=pytest.HIDDEN_PARAM), IN_TURN if takes_turns else one_node]
    else:
        return
    metafunc.parametrize("place_of_node", places, indirect=True, scope="module")


def pytest_collection_modifyitems(config, items):
    def has_cluster(item):
        return hasattr(item, "callspec") and item.callspec.params.get("place_of_node")

    def is_unwanted(item):
        # One cell of a table can have the marker `dev` too.
        return item.get_closest_marker("dev") if has_cluster(item) else config.option.cluster

    deselect(config, items, list(filter(is_unwanted, items)))

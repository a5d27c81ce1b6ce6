"""A panic in each essential task of a node stops the node, and loses nothing."""

import pytest
from support.archive_sites import encrypt, new_key, opens
from tasks.busy_node import busy_node
from tasks.faults import ESSENTIAL, RAFT, await_stop, logged, needs_hooks, of_nodes

pytestmark = needs_hooks


@pytest.fixture(scope="module")
def node(tmp_path_factory, faults):
    with busy_node(tmp_path_factory.mktemp("node"), faults) as node:
        yield node


@pytest.mark.parametrize("task", of_nodes(ESSENTIAL))
def test_a_panic_stops_the_node(node, faults, task):
    kms = node.client(read_timeout=2)
    blob = encrypt(node.client(), new_key(node.client()))
    try:
        with faults.panicking(task):
            await_stop(node, task, kms)
        has_tripped_latch = bool(logged(node, f'stops","reason":"running Raft: the task {task} '))
        assert has_tripped_latch == (task in RAFT), node.output()
    finally:
        node.kill()
        node.start()
    assert opens(node.client(), blob)

"""The Tang gateway beside the nodes of releases."""

import contextlib

import pytest
from protocols.tang.tang_site import enrol, gateway_of
from support.audit_trail import started
from support.node import Server
from support.releases import FOURTH, WITH_STORED_KEYS

pytestmark = pytest.mark.release


@contextlib.contextmanager
def machine_at(release, folder):
    server = Server(folder)
    server.program = release.program()
    with started(server.initialise()), gateway_of([server], folder) as gateway:
        gateway.await_log("has reached")
        yield enrol(server, gateway, "web1")


def test_the_answer_of_an_old_node_reaches_no_client(tmp_path):
    """Release 0.4.0 ignores the gateway's header."""
    with machine_at(FOURTH, tmp_path) as machine:
        assert machine.unlock(point=machine.server.advertised()) == 503
        machine.server.await_log("too old for Tang")


@pytest.mark.parametrize("release", WITH_STORED_KEYS, ids=str)
def test_a_node_of_a_later_release_unlocks(tmp_path, release):
    with machine_at(release, tmp_path) as machine:
        assert machine.unlock() == 200

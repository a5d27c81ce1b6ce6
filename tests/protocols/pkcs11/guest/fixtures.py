"""The fixtures of the tests that run the host."""

import contextlib
import tempfile
from pathlib import Path

import pytest
from protocols.pkcs11.guest import SOURCES, Key, compile_program, hosting, set_up
from support.cluster import running
from support.node import ACCOUNT


@pytest.fixture(scope="module")
def tls_node():
    """One node with TLS. Clients reach it by a host name, so the module also resolves names."""
    with running({"transit": {"account": ACCOUNT}}, size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def signing_key(tls_node):
    return Key.create(tls_node.client())


@pytest.fixture(scope="module")
def host_program(tmp_path_factory):
    return compile_program(SOURCES / "host.c", tmp_path_factory.mktemp("host"))


@pytest.fixture
def start_host(host_program, tls_node, signing_key, tmp_path):
    """Returns a function that sets the module up for a key, and starts a host with that file.

    The host has the node's variables and `variables`, and runs under `wrapper`. The command has
    `options`, and gets `variables` only together with them.
    """
    with contextlib.ExitStack() as stack:

        def start(*options, node=tls_node, key=signing_key, wrapper=(), **variables):
            folder = Path(tempfile.mkdtemp(dir=tmp_path))
            setup_shell = node.shell(**variables) if options else node.shell()
            file_variable = set_up(folder / "pkcs11.toml", key, setup_shell, *options)
            shell = node.shell(**(file_variable | variables))
            return stack.enter_context(hosting([*wrapper, host_program], folder, key, shell))

        yield start

"""Members find each other: by one name for all of them, and after all got new addresses."""

import secrets
import subprocess

import pytest
from support import ports
from support.cluster import running
from support.node import binary, eventually
from support.sealing import unformed

PATIENCE_SECONDS = 60
NAME = "members.test"


def blob(node):
    kms = node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]


def opens(node, blob):
    return node.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"


@pytest.mark.matrix
@pytest.mark.parametrize("moved", [3, 2])
def test_members_get_new_addresses(moved):
    with running() as cluster:
        written = blob(cluster.await_leader())
        cluster.stop()
        for node, port in zip(cluster.nodes[:moved], ports.take(moved), strict=False):
            node.ports["peers"] = port
        for node in cluster.nodes:
            node.configure()
        cluster.start()
        for node in cluster.nodes:
            assert opens(node, written)

        def known():
            return {member.address for member in cluster.await_leader().polled_members().values()}

        eventually(
            lambda: known() == {node.peers for node in cluster.nodes}, PATIENCE_SECONDS, known
        )


@pytest.fixture
def named(tmp_path):
    """The program on a machine where one name stands for the addresses of all members."""
    hosts, program = tmp_path / "hosts", tmp_path / "keystead"
    hosts.write_text("".join(f"127.0.0.{host} {NAME}\n" for host in (1, 2, 3)))
    program.write_text(
        "#!/bin/sh\n"
        f"exec unshare --mount sh -c 'mount --bind {hosts} /etc/hosts && "
        f'exec "{binary()}" "$@"\' keystead "$@"\n'
    )
    program.chmod(0o755)
    done = subprocess.run([program, "--version"], capture_output=True, check=False)
    if done.returncode != 0:
        pytest.skip("this machine does not let root mount (unshare --mount)")
    return program


@pytest.mark.root
def test_one_name_for_all_members(named):
    [port] = ports.take(1)
    with unformed({"cluster": {"seeds": [f"{NAME}:{port}"]}}) as cluster:
        # A machine that resolves the name gets its own address first, which is no member's.
        for node, host in zip(cluster.nodes, (3, 1, 2), strict=True):
            node.program = named
            node.own["listen"] = {"peers": f"127.0.0.{host}:{port}"}
        cluster.form()
        written = blob(cluster.await_leader())
        assert all(opens(node, written) for node in cluster.nodes)


def test_new_nodes_of_one_name():
    with unformed({"": {"name": "twin"}, "cluster": {"expect": 3}}) as cluster:
        files = {"join.secret": secrets.token_hex().encode(), "seal.key": secrets.token_bytes(32)}
        for file, contents in files.items():
            (cluster.folder / file).write_bytes(contents)
            (cluster.folder / file).chmod(0o400)
        for node in cluster.nodes:
            node.configure()
            node.launch()
        told = "several new nodes have the name twin"
        for node in cluster.nodes:
            eventually(lambda node=node: told in node.output(), PATIENCE_SECONDS, node.output)


def test_new_nodes_wait_for_a_request():
    with unformed({"cluster": {"expect": 3, "create_on_request": True}}) as cluster:
        contents = {
            "join.secret": secrets.token_hex(16).encode(),
            "seal.key": secrets.token_bytes(32),
        }
        for file, content in contents.items():
            (cluster.folder / file).write_bytes(content)
            (cluster.folder / file).chmod(0o400)
        for node in cluster.nodes:
            node.configure()
            node.launch()
        told = "all nodes have empty data directories"
        for node in cluster.nodes:
            eventually(lambda node=node: told in node.output(), PATIENCE_SECONDS, node.output)
        for printed in ("The cluster exists", "nothing was changed"):
            done = cluster.nodes[1].run("cluster", "create")
            assert done.returncode == 0 and printed in done.stdout, done.stderr
        for node in cluster.nodes:
            eventually(lambda node=node: node.is_ready, PATIENCE_SECONDS, node.output)

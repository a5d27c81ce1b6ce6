"""A custom key store in a cluster."""

import threading

import pytest
from recovery.test_backups import MADE
from support.cluster import running
from support.expect import refused_saying
from support.key_stores import FIRST, Backends, Store, decrypt, encrypt
from support.node import eventually, features

# Key stores need cluster version 9.
OLDER = {"KEYSTEAD_TEST_UNDERSTANDS": "8"}


@pytest.fixture
def backends(tmp_path):
    return Backends(tmp_path)


def test_a_new_leader_connects_and_all_nodes_disconnect_at_once(backends):
    with running(backends.settings) as cluster:
        leader = cluster.await_leader()
        store, answer = Store(cluster.others(leader)[0].client()), threading.Event()
        backends.proxy.faults[store.name] = lambda request, reply, last: answer.wait() and reply
        store.kms.connect_custom_key_store(**store.named)
        leader.kill()
        answer.set()
        cluster.await_leader()
        assert store.settled() == ("CONNECTED", None)
        blob = encrypt(store.kms, store.key())
        leader.start()
        clients = [node.client() for node in cluster.nodes]
        for kms in clients:
            assert [decrypt(client, blob) for client in clients] == [b"secret"] * 3
            kms.disconnect_custom_key_store(**store.named)
            for client in clients:
                with refused_saying("KMSInvalidStateException", "is unavailable"):
                    decrypt(client, blob)
            store.connect()


@pytest.mark.slow
def test_through_a_new_root_key_and_a_backup(backends, tmp_path):
    scheduled = {"backup": {"folder": str(tmp_path / "backups"), "every": "1s"}}
    with running(backends.settings | scheduled, size=1) as cluster:
        [node], backup = cluster.nodes, tmp_path / "by-hand.backup"
        blob = encrypt(node.client(), Store(node.client()).connect().key())
        made = node.output().count(MADE)
        eventually(lambda: node.output().count(MADE) > made + 1, 60, node.output)
        node.done("root", "rotate", "--yes")
        node.done("backup", "create", backup)
        assert node.stop() == 0
        for file in [backup, *(path for path in node.data.rglob("*") if path.is_file())]:
            assert FIRST["RawSecretAccessKey"].encode() not in file.read_bytes()
        node.empty()
        node.done("backup", "restore", backup, "--yes")
        assert decrypt(node.start().client(), blob) == b"secret"


@pytest.mark.skipif("test-clock" not in features(), reason="only a test build pretends to be older")
def test_not_before_all_members_know_key_stores(backends):
    with (
        running(backends.settings, dict(OLDER), size=1) as cluster,
        refused_saying("UnsupportedOperationException", "older version"),
    ):
        Store(cluster.nodes[0].client())

"""Replacing the program is all that an upgrade takes, and callers do not notice it."""

import subprocess

import pytest
from protocols.kmip.kmip_site import Client
from support import ports
from support.balancer import Balancer
from support.node import ACCOUNT, eventually
from support.releases import CLUSTER_VERSION, WITH_STORED_KEYS, mostly_the_last
from support.sealing import unformed
from support.vault_api import Vault
from upgrades.upgrade_runs import Load, alarms_of, replace

pytestmark = [pytest.mark.core, pytest.mark.release, pytest.mark.alone]

PATIENCE_SECONDS = 60


def form(cluster, program):
    """The archive is strict, so no new key serves unless each leader continues that archive."""
    (archive := cluster.folder / "archive").mkdir()
    strict = {"archive": True, "archive_before_use": True, "archive_to": [str(archive)]}
    for node in cluster.nodes:
        (scheduled := node.folder / "scheduled").mkdir()
        node.program, [node.kmip_port] = program, ports.take(1)
        node.own = {
            "backup": strict | {"folder": str(scheduled)},
            "kmip": {"listen": f"127.0.0.1:{node.kmip_port}", "account": ACCOUNT},
            "transit": {"account": ACCOUNT},
        }
    cluster.form()


class EnrolledClients:
    """Clients of KMIP and KV, with a certificate and a stored token that the release has issued."""

    def __init__(self, node):
        def run(*arguments):
            return subprocess.check_output([node.program, *arguments], env=node.shell(), text=True)

        self.kmip, self.objects, self.versions = Client("array", node.folder / "array"), {}, {}
        run("kmip", "enrol", "array", "--out", self.kmip.folder)
        lasting = run("kv", "enrol", "database").split("VAULT_TOKEN=")[1].strip()
        self.token = Vault(node.endpoint, lasting, node.authority).child().token

    def use(self, node):
        """Stores a key by each protocol, and fetches all that were stored through any member."""
        with self.kmip.connect(node) as wire:
            secret = f"secret {len(self.objects)}"
            self.objects[wire.register(secret.encode())] = secret.encode()
            assert {uid: wire.get(uid) for uid in self.objects} == self.objects
        vault, path = Vault(node.endpoint, self.token, node.authority), "/database/data/1"
        vault.auth("token/renew-self")
        self.versions[vault.write(path, data={"key": secret})["version"]] = secret
        for version, value in self.versions.items():
            assert vault.read(f"{path}?version={version}")["data"] == {"key": value}


def check_service(cluster, load, clients):
    before = load.calls.copy()
    eventually(
        lambda: (load.calls.copy() - before).keys() == {"create_key", "encrypt", "decrypt"},
        PATIENCE_SECONDS,
        lambda: load.failures[:5],
    )
    for node in cluster.nodes:
        clients.use(node)
    assert load.failures == [] and alarms_of(cluster) == set()


@pytest.mark.parametrize("release", mostly_the_last(WITH_STORED_KEYS), ids=str)
def test_no_call_fails_while_each_member_gets_the_new_program(release):
    with unformed() as cluster:
        form(cluster, release.program())
        clients = EnrolledClients(cluster.nodes[0])

        def versions():
            return {node.status()["ClusterVersion"] for node in cluster.nodes}

        with Balancer(cluster.nodes) as balancer, Load(cluster, balancer.port) as load:
            while old := [node for node in cluster.nodes if node.program]:
                check_service(cluster, load, clients)
                assert versions() == {release.cluster_version}
                # To stop the leader is the hardest case for callers.
                leader = cluster.await_leader()
                replace(leader if leader in old else old[0], None)
            eventually(lambda: versions() == {CLUSTER_VERSION}, PATIENCE_SECONDS, cluster.describe)
            check_service(cluster, load, clients)
        print(f"{load.calls.total()} calls were answered, and {len(load.failures)} failed")
        assert load.failures == []
        kms = cluster.nodes[0].client()
        for key, blob in dict(load.written).items():
            assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == key.encode()

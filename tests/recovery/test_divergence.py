"""A member whose state differs from the majority's stops serving, and is repaired."""

import json
import pathlib
import re
import subprocess
import time
import types

import grpc
import pytest
from support import health
from support.balancer import Balancer
from support.cluster import running
from support.node import eventually, harness
from support.releases import FIRST, SECOND
from support.sealing import unformed
from upgrades.test_mixed import GUEST, USER, code, credentials, key_policy, upgrade
from upgrades.test_upgrade import INSTALLED, lose_material
from upgrades.test_upgrade import SETTINGS as PURGES_SOON
from upgrades.upgrade_runs import Load

# The promise is a minute.
WITHIN = 60
DIVERGED = "the state of this node differs from the majority's"


class Secret:
    """A ciphertext, and a user who may not decrypt it."""

    def __init__(self, cluster):
        self.cluster = cluster
        kms, iam = cluster.nodes[0].client(), cluster.nodes[0].client("iam")
        iam.create_user(UserName="alice")
        self.alice = credentials(iam.create_access_key(UserName="alice")["AccessKey"])
        self.key = kms.create_key()["KeyMetadata"]["KeyId"]
        self.blob = kms.encrypt(KeyId=self.key, Plaintext=b"secret")["CiphertextBlob"]
        for node in cluster.nodes:
            node.client().describe_key(KeyId=self.key)

    def decrypt(self, node):
        """The error code that the user gets from a node."""
        return code(node.client(credentials=self.alice).decrypt, CiphertextBlob=self.blob)

    def change_policy(self, node, *principals):
        """Stops a member, and changes the key policy on its disk alone."""
        assert node.stop() == 0, node.output()
        where = ["--data", node.data, "--seal", self.cluster.folder / "seal.key"]
        what = ["--key", self.key, "--policy", key_policy(*principals)]
        subprocess.run([harness(), "tamper", *where, *what], check=True, capture_output=True)


def gauge(node, name):
    return node.metric(f'keystead_state_{name}{{region="{node.cluster.region}"}}')


def await_comparison(node, result):
    def compared():
        done = node.run("status", "--output", "json")
        regions = json.loads(done.stdout)["Regions"] if done.returncode == 0 else []
        return any(region["StateComparison"] == result for region in regions)

    eventually(compared, WITHIN, node.last_words)


def await_all_agree(cluster):
    for node in cluster.settle().nodes:
        await_comparison(node, "agrees")
        eventually(lambda node=node: gauge(node, "differing_members") == 0, WITHIN, node.last_words)
        assert (gauge(node, "diverged"), gauge(node, "no_majority")) == (0, 0)


def refused(node, *arguments):
    done = node.run("cluster", "repair", *arguments)
    assert done.returncode == 1, done.stdout
    return done.stderr


@pytest.mark.slow
def test_a_member_with_one_changed_policy_stops_and_clients_see_no_failure():
    with running() as cluster:
        secret, (good, other, bad) = Secret(cluster), cluster.nodes
        secret.change_policy(bad, USER)
        # Alone with one other member, it has no majority against it, serves, and can lead.
        assert other.stop() == 0
        bad.start()
        await_comparison(bad, "no_majority")
        assert secret.decrypt(bad) == "OK"
        bad.lead()

        with Balancer([good, bad]) as balancer, Load(cluster, balancer.port) as load:
            eventually(lambda: load.calls.total() > 50, WITHIN, lambda: load.calls)
            began = time.monotonic()
            other.start()
            await_comparison(bad, "diverged")
            print(f"found {time.monotonic() - began:.1f} s after the third member was started")
            assert secret.decrypt(bad) == "ServiceUnavailableException"
            assert bad.get("readyz") == 503 and gauge(bad, "diverged") == 1
            eventually(lambda: good.leads or other.leads, WITHIN, cluster.describe)
            calls = load.calls.total()
            eventually(lambda: load.calls.total() > calls + 200, WITHIN, lambda: load.failures)
            assert DIVERGED in bad.output()
            [command] = health.see(bad, "Diverged")["Commands"]
            assert command == {"Run": "sudo keystead cluster repair", "On": "Member"}

            said = bad.done("cluster", "repair")
            await_all_agree(cluster)
        assert load.failures == []
        health.see_end(bad, "Diverged")
        assert [secret.decrypt(node) for node in cluster.nodes] == ["AccessDeniedException"] * 3
        for key, blob in load.written[::10]:
            assert bad.client().decrypt(CiphertextBlob=blob)["Plaintext"] == key.encode()

        # The former state is kept, and a restart does not bring it back.
        kept = pathlib.Path(re.search(r"former state is in (\S+)", said)[1])
        assert kept.stat().st_mode & 0o777 == 0o600
        good.done("backup", "create", good.folder / "good.backup")
        listed = good.done("backup", "compare", kept, good.folder / "good.backup")
        assert re.search(rf"^key +differs +{secret.key}$", listed, re.MULTILINE)
        assert re.search(rf"^policy +only in first .*{USER}", listed, re.MULTILINE)
        bad.kill()
        await_all_agree(cluster.start())
        assert "nothing to repair" in refused(bad)


def test_a_diverged_member_stays_out_of_service_but_keeps_the_quorum():
    with running() as cluster:
        secret, (good, other, bad) = Secret(cluster), cluster.nodes
        secret.change_policy(bad, USER)
        bad.launch()
        await_comparison(bad, "diverged")
        eventually(lambda: gauge(good, "differing_members") == 1, WITHIN, good.last_words)
        members = good.members().values()
        assert [one["Name"] for one in members if not one["InMajority"]] == [bad.name]
        assert len({one["StateDigest"] for one in members}) == 2
        leader = cluster.await_leader()
        eventually(lambda: gauge(leader, "differing_members") == 1, WITHIN, leader.last_words)
        assert "has diverged" in leader.answer("cluster", "transfer-leader", bad.name).stderr
        assert bad.run("backup", "create", bad.folder / "refused").returncode == 1
        bad.done("backup", "create", "--local", bad.folder / "local")
        with bad.channel() as channel, pytest.raises(grpc.RpcError) as raised:
            channel.unary_unary("/keystead.kms.v1.KeyManagementService/ListKeys")(b"")
        assert raised.value.code() == grpc.StatusCode.UNAVAILABLE

        # Only the diverged member has the whole log now, and no majority is there to outvote it.
        other.kill()
        eventually(lambda: code(good.client().create_key) == "OK", WITHIN, cluster.describe)
        key = good.client().create_key()["KeyMetadata"]["KeyId"]
        cluster.kill()
        bad.launch()
        other.start()
        eventually(lambda: other.leads, WITHIN, cluster.describe)
        other.client().disable_key(KeyId=key)
        assert secret.decrypt(other) == "AccessDeniedException"
        assert secret.decrypt(bad) == "ServiceUnavailableException"
        assert "--from" in refused(bad)
        assert "cannot fetch the state of" in refused(bad, "--from", good.name, "--yes")
        good.start()
        await_comparison(bad, "diverged")
        bad.done("cluster", "repair")
        await_all_agree(cluster)


def test_a_recovery_from_a_diverged_member_needs_a_choice():
    with running() as cluster:
        secret, (*_, bad) = Secret(cluster), cluster.nodes
        secret.change_policy(bad, USER)
        bad.launch()
        await_comparison(bad, "diverged")
        cluster.stop()
        done = bad.run("cluster", "recover", "--yes")
        assert done.returncode == 1 and "differs from the majority's" in done.stderr
        bad.done("cluster", "recover", "--choose-this-state", "--yes")
        assert secret.decrypt(bad.start()) == "OK"


@pytest.mark.slow
def test_without_a_majority_the_operator_chooses():
    with running() as cluster:
        secret, (first, second, third) = Secret(cluster), cluster.nodes
        assert first.stop() == 0
        secret.change_policy(second, USER)
        secret.change_policy(third, GUEST)
        for node in cluster.start().nodes:
            eventually(lambda node=node: gauge(node, "differing_members") == 2, WITHIN, node.output)
            assert gauge(node, "no_majority") == 1 and node.is_ready
        assert "--from" in refused(first)
        health.see(first, "StatesDiffer")
        assert "another member" in refused(first, "--from", first.name, "--yes")
        assert "no member is named" in refused(first, "--from", "nobody", "--yes")
        assert list(first.data.glob("diverged-*")) == []

        first.done("cluster", "repair", "--from", second.name, "--yes")
        await_comparison(third, "diverged")
        third.done("cluster", "repair")
        await_all_agree(cluster)
        health.see_end(first, "StatesDiffer")
        assert [secret.decrypt(node) for node in cluster.nodes] == ["OK"] * 3


@pytest.mark.slow
def test_the_operator_chooses_the_minority():
    with running() as cluster:
        secret, (first, second, right) = Secret(cluster), cluster.nodes
        # Its snapshot then has the log index of the chosen state, but differs from it.
        for _ in range(2):
            right.run("cluster", "repair")
            secret.change_policy(right, USER)
            right.launch()
            await_comparison(right, "diverged")
        first.done("cluster", "repair", "--from", right.name, "--yes")
        await_comparison(second, "diverged")
        assert secret.decrypt(right.await_serving()) == "OK"
        second.done("cluster", "repair")
        await_all_agree(cluster)
        assert secret.decrypt(second) == "OK"


def test_a_snapshot_of_the_leader_does_not_destroy_a_diverged_state():
    with running(PURGES_SOON) as cluster:
        secret, (good, other, bad) = Secret(cluster), cluster.nodes
        secret.change_policy(bad, USER)
        bad.launch()
        await_comparison(bad, "diverged")
        eventually(lambda: list(bad.data.glob("diverged-*.backup")), WITHIN, bad.last_words)
        assert bad.stop() == 0
        # As if the disk had been full at that moment.
        [kept] = bad.data.glob("diverged-*.backup")
        kept.unlink()
        lose_material(types.SimpleNamespace(nodes=[good, other], describe=cluster.describe))
        bad.launch()
        await_comparison(bad, "agrees")
        assert bad.metric(INSTALLED) == 1 and not bad.is_ready

        assert str(kept) in bad.done("cluster", "repair")
        await_all_agree(cluster)
        good.done("backup", "create", good.folder / "good.backup")
        assert USER in good.done("backup", "compare", kept, good.folder / "good.backup")


@pytest.mark.release
def test_a_cluster_that_the_releases_left_diverged_is_found_after_the_upgrade():
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = FIRST.program()
        secret, (bad, good, last) = Secret(cluster.form()), cluster.nodes
        upgrade(bad, SECOND.program())
        put = {"KeyId": secret.key, "PolicyName": "default", "Policy": key_policy(USER, GUEST)}
        code(good.client().put_key_policy, **put)
        assert [secret.decrypt(node) for node in (bad, good)] == ["OK", "AccessDeniedException"]

        upgrade(bad)
        upgrade(good)
        assert last.stop() == 0
        last.program = None
        last.start()
        await_comparison(bad, "diverged")
        bad.done("cluster", "repair")
        await_all_agree(cluster)
        assert secret.decrypt(bad) == "AccessDeniedException"

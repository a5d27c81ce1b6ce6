"""A node whose disk is full, also the leader's: what needs no disk goes on, the others go on, and
with space again it is as before."""

import contextlib
import os
import subprocess
import time
from datetime import timedelta

import botocore.exceptions
import pytest
from support import health, importing, regions
from support.cluster import running
from support.expect import refused
from support.node import eventually

SIZE, MIN_FREE = 256 << 20, 64 << 20
STORAGE = {"storage": {"min_free": f"{MIN_FREE}B"}}
MEBIBYTE = 1 << 20
PATIENCE_SECONDS = 60
NO_SPACE = "This node is short of disk space and takes no changes."
# Entries that the others make meanwhile.
MUTATIONS = 500

pytestmark = pytest.mark.root


@pytest.fixture(scope="module")
def cluster():
    """A cluster whose nodes have a small disk each."""
    with running(STORAGE, within=small_disk) as cluster:
        yield cluster


@contextlib.contextmanager
def small_disk(node):
    node.data.mkdir(parents=True)
    options = ["-t", "tmpfs", "-o", f"size={SIZE}", "keystead-test", node.data]
    subprocess.run(["mount", *options], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", node.data], check=True)


@contextlib.contextmanager
def filled(node, left):
    """The node's disk has so many bytes left for as long as the block runs."""
    filling = node.data / "filling"
    try:
        with open(filling, "wb") as file, contextlib.suppress(OSError):
            while free(node) > left:
                file.write(bytes(min(MEBIBYTE, free(node) - left)))
                file.flush()
        yield
    finally:
        filling.unlink()


def free(node):
    stat = os.statvfs(node.data)
    return stat.f_bavail * stat.f_frsize


@pytest.mark.matrix
@pytest.mark.parametrize("left", [MIN_FREE - MEBIBYTE, 0], ids=["too-little-left", "nothing-left"])
@pytest.mark.parametrize("role", ["follower", "leader"])
def test_full(cluster, role, left):
    leader = cluster.await_leader()
    node = leader if role == "leader" else cluster.followers[0]
    process, others = node.process, [other.client() for other in cluster.others(node)]
    key = others[0].create_key()["KeyMetadata"]["KeyId"]
    blob = others[0].encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]

    with filled(node, left):
        eventually(lambda: node.status()["DiskFull"], PATIENCE_SECONDS, node.output)
        eventually(lambda: not node.leads, PATIENCE_SECONDS, node.output)
        for number in range(MUTATIONS):
            tags = [{"TagKey": "a", "TagValue": str(number)}]
            others[number % len(others)].tag_resource(KeyId=key, Tags=tags)
            for each in cluster.nodes if number % 50 == 0 else []:
                assert each.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
        with refused("KMSInternalException", NO_SPACE, status=500):
            node.client().tag_resource(KeyId=key, Tags=tags)
        assert not node.leads
        health.see(node, "DiskFull", asked=cluster.others(node)[0])
        found = health.ask(node)["Findings"]
        own = {one["Condition"] for one in found if one["Member"] == node.name}
        assert not own & {"DiskLow", "DiskFillsUp"}

    eventually(lambda: not node.polled_status().disk_full, PATIENCE_SECONDS, node.output)
    health.see_end(node, "DiskFull")
    node.client().tag_resource(KeyId=key, Tags=[{"TagKey": "b", "TagValue": "again"}])
    [newest] = [
        tag["TagValue"]
        for tag in node.client().list_resource_tags(KeyId=key)["Tags"]
        if tag["TagKey"] == "a"
    ]
    assert newest == str(MUTATIONS - 1)
    assert node.process is process and node.is_running
    node.lead()


def test_a_leader_dies_while_all_disks_are_full(cluster):
    """Somebody has to lead, or nobody could decrypt."""
    leader = cluster.await_leader()
    kms = leader.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    with contextlib.ExitStack() as disks:
        for node in cluster.nodes:
            disks.enter_context(filled(node, MIN_FREE - MEBIBYTE))
        for node in cluster.nodes:
            eventually(lambda n=node: n.polled_status().disk_full, PATIENCE_SECONDS, node.output)
        leader = cluster.await_leader()
        others = cluster.others(leader)
        leader.kill()

        def served():
            return others[0].client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"

        eventually(lambda: succeeds(served), PATIENCE_SECONDS, cluster.last_words)
        successor = cluster.await_leader()
        for _ in range(20):
            assert served() and successor.leads, "the leadership goes round"
            time.sleep(0.1)
        with refused("KMSInternalException", NO_SPACE, status=500):
            others[0].client().create_key()
        leader.start()
    eventually(lambda: succeeds(leader.client().create_key), PATIENCE_SECONDS, cluster.last_words)


def succeeds(call):
    try:
        return call()
    except botocore.exceptions.ClientError:
        return False


def test_a_recovery_that_fails_after_the_swap_says_that_it_took_effect():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        key = node.client().create_key()["KeyMetadata"]["KeyId"]
        cluster.stop()
        # Nobody can rename a mount point.
        identity = node.data / "peer"
        identity.mkdir(exist_ok=True)
        subprocess.run(["mount", "--bind", identity, identity], check=True)
        try:
            done = node.run("cluster", "recover", "--yes")
        finally:
            subprocess.run(["umount", identity], check=True)
        assert done.returncode == 0 and "has taken effect" in done.stderr, done.stderr
        [aside] = node.data.glob("before-recovery-*")
        assert f"Move {identity} into {aside}" in done.stderr
        identity.rename(aside / identity.name)
        assert node.start().client().describe_key(KeyId=key)


@pytest.mark.slow
def test_a_disk_is_low_before_it_is_full():
    with running({"storage": {"min_free": "8MiB"}}, within=small_disk, size=1) as cluster:
        [node] = cluster.nodes
        with filled(node, SIZE // 8):
            health.see(node, "DiskLow")
            assert not health.findings(node, "DiskFull")
        health.see_end(node, "DiskLow")


@pytest.mark.slow
def test_a_disk_that_stays_full_fails_requests_and_delays_erasure(pass_minutes, clock):
    with running(STORAGE, within=small_disk, size=1) as cluster:
        [node] = cluster.nodes
        kms = node.client()
        key = importing.new_external_key(kms)
        importing.import_material(kms, key, os.urandom(32))
        kms.delete_imported_key_material(KeyId=key["KeyId"])

        def fail():
            with refused("KMSInternalException", NO_SPACE, status=500):
                kms.create_key()

        with filled(node, MIN_FREE // 2):
            health.see(node, "DiskFull")
            clock.set(timedelta(hours=2))
            node.await_logged("erasure of deleted key material is delayed")
            pass_minutes(node, 6, fail)
            health.see(node, "InternalErrors")
            health.see(node, "ErasureLate")
        health.see_end(node, "ErasureLate")
        pass_minutes(node, 1, kms.create_key)
        health.see_end(node, "InternalErrors")


@pytest.mark.slow
def test_a_region_with_a_full_disk_lags(pass_minutes, clock):
    with regions.connected(size=1, settings=STORAGE, within=small_disk) as both:
        (here, there), [node], [peer] = both.clients(), both.here.nodes, both.there.nodes
        key = regions.replicated(here, there, both.there.region)
        lag = f'keystead_region_lag_seconds{{peer="{both.there.region}"}}'
        with filled(peer, MIN_FREE // 2):
            health.see(peer, "DiskFull")
            here.enable_key_rotation(KeyId=key)
            clock.set(timedelta(minutes=6))
            eventually(lambda: node.metric(lag) > 300, PATIENCE_SECONDS, node.last_words)
            pass_minutes(node, 6)
            assert health.see(node, "RegionLags")["Subject"] == both.there.region
        health.see_end(node, "RegionLags")

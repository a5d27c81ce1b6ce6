"""A region of a released version is upgraded node by node to the program under test, and serves
all the while."""

import json
import os

import pytest
from support.cluster import running
from support.importing import import_material, new_external_key
from support.node import OTHER_REGION, eventually
from support.regions import Connected, await_agreement, relatives, replicated
from support.releases import CLUSTER_VERSION, FIFTH, RELEASES
from support.sealing import unformed
from support.writers import await_more, check_opens, writing
from upgrades import upgrade_runs

PATIENCE_SECONDS = 60
# Two key policies that do not let their author put another one, or do: the first release reads a
# variable without a value otherwise. Members must store the same all the while.
TAG = "${aws:PrincipalTag/team}"
ALLOWED = {"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}
ONCE_TAKEN = [
    ALLOWED,
    ALLOWED | {"Effect": "Deny", "Condition": {"StringNotEquals": {"kms:KeySpec": TAG}}},
]
NOW_TAKEN = [ALLOWED | {"Condition": {"StringEqualsIfExists": {"aws:ResourceTag/team": TAG}}}]
# A node that has lost material makes a snapshot soon, and its log begins after it.
SETTINGS = {"keys": {"erase_within": "4s"}}
INSTALLED = "keystead_raft_snapshots_installed_total"

# In what these tests use, 0.6.0 is much like 0.5.0, which therefore runs only in the sample.
CASES = [pytest.param(one, marks=[pytest.mark.slow] * (one == FIFTH)) for one in RELEASES]

pytestmark = [
    pytest.mark.release,
    pytest.mark.parametrize("release", CASES, ids=str),
]


class Callers:
    """What callers do through all nodes, and what was acknowledged to them."""

    def __init__(self, cluster):
        self.nodes, self.keys, self.written = cluster.nodes, [], []
        self.clients = [node.client() for node in cluster.nodes]

    def work(self):
        """Whichever node leads, through each of them a key is made, and the one before it rotated.
        All nodes open what it encrypts, and say the same of it."""
        keys, written = [], []

        def encrypt(kms, key):
            written.append((0, key, kms.encrypt(KeyId=key, Plaintext=key)["CiphertextBlob"]))

        for leader in self.nodes:
            leader.lead()
            for kms in self.clients:
                keys.append(kms.create_key()["KeyMetadata"]["KeyId"])
                encrypt(kms, keys[-1])
                for key in keys[-2:-1]:
                    kms.rotate_key_on_demand(KeyId=key)
                    encrypt(kms, key)
        for node in self.nodes:
            check_opens(node, written)
        versions = cluster_versions(self.nodes)
        for kms in self.clients:
            taken = [self.makes(kms, policy) for policy in (ONCE_TAKEN, NOW_TAKEN)]
            # The version may be raised meanwhile.
            assert taken == [True, False] or versions != {8}, versions
            assert taken == [False, True] or 8 in versions, versions
        assert len(set(map(keys_digest, self.nodes))) == 1
        self.keys += keys
        self.written += written
        self.compare(keys)

    def makes(self, kms, statements):
        """Whether a key can be made with such a policy."""
        document = json.dumps({"Version": "2012-10-17", "Statement": statements})
        try:
            kms.create_key(Policy=document)
        except kms.exceptions.MalformedPolicyDocumentException:
            return False
        return True

    def compare(self, keys):
        for key in keys:
            about = {"KeyId": key, "IncludeKeyMaterial": "ALL_KEY_MATERIAL"}
            said = [kms.list_key_rotations(**about)["Rotations"] for kms in self.clients]
            assert said[0] and said.count(said[0]) == len(said), said

    def served(self, node, change):
        """Makes a change while callers of another node are served."""
        with writing(node) as written:
            change()
            await_more(written)
        self.written += written

    def check(self):
        """All that was ever acknowledged is there."""
        for number, node in enumerate(self.nodes):
            check_opens(node, self.written[number :: len(self.nodes)])
        self.compare(self.keys)


def cluster_versions(nodes):
    return {node.polled_status().cluster_version for node in nodes}


def keys_digest(node):
    """What tells all keys that a node has, with their policies, from any others."""
    file = node.folder / "state.backup"
    file.unlink(missing_ok=True)
    node.done("backup", "create", file)
    return json.loads(node.done("backup", "verify", file, "--output", "json"))["KeysDigest"]


def lose_material(cluster):
    """Returns when no log has the beginning any more."""
    kms = cluster.nodes[0].client()
    key = new_external_key(kms)
    import_material(kms, key, os.urandom(32))
    kms.delete_imported_key_material(KeyId=key["KeyId"])
    eventually(
        lambda: all(node.polled_status().purged for node in cluster.nodes),
        PATIENCE_SECONDS,
        cluster.describe,
    )


def replace(node, program, empty=False):
    """Starts another program on a node's disk, or on an empty one."""
    assert node.stop() == 0, node.output()
    node.program = program
    if empty:
        node.empty()
    node.start()
    node.cluster.settle()
    assert not empty or node.metric(INSTALLED) >= 1


@pytest.mark.matrix
def test_node_by_node(release):
    released = release.program()
    with unformed(SETTINGS) as cluster:
        first, second, third = cluster.nodes
        for node in cluster.nodes:
            node.program = released
        callers = Callers(cluster.form())
        callers.work()
        lose_material(cluster)

        callers.served(third, lambda: replace(first, None))
        callers.work()
        # A new program learns all from an old one, and the other way round.
        third.lead()
        replace(second, None, empty=True)
        callers.work()
        first.lead()
        replace(third, released, empty=True)
        callers.work()
        # There is a way back for as long as the last node is not upgraded.
        replace(second, released)
        callers.work()
        assert cluster_versions(cluster.nodes) == {release.cluster_version}
        for node in (second, third):
            callers.served(first, lambda node=node: replace(node, None))
        callers.work()
        callers.check()
        eventually(
            lambda: cluster_versions(cluster.nodes) == {CLUSTER_VERSION},
            PATIENCE_SECONDS,
            cluster.describe,
        )


@pytest.mark.slow
def test_the_leadership_moves_between_the_versions_and_no_call_fails(release):
    calls, failures, _ = upgrade_runs.run(release, full=True)
    assert failures == [] and calls["decrypt"]


def test_a_primary_moves_to_a_region_of_a_released_version(release):
    """The first release cannot be asked about its replica beforehand."""
    released = release.program()
    with running(size=1) as here, unformed(region=OTHER_REGION, size=1) as there:
        there.nodes[0].program = released
        there.form()
        kms, other = clients = Connected(here, there).connect().clients()
        key = replicated(kms, other, OTHER_REGION)
        kms.update_primary_region(KeyId=key, PrimaryRegion=OTHER_REGION)
        await_agreement(clients, [key])
        assert relatives(other, key)[0] == "PRIMARY"

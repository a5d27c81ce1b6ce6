"""Random histories on clusters that mix a release with this program: `scripts/long mixed`.

    python mixed_runs.py [--release VERSION] [--requests NUMBER] [--seed SEED] [--candidate PROGRAM]

Each history begins on three members of the release. They are upgraded one by one, the first on an
empty disk, so that it applies the release's log from the start. After every batch of requests each
member writes a backup with its own program. The backups must be equal. They hold the result of each
recent request, so this compares outcomes too. From 0.5.0 on, a batch also has random_changes.py.

Prints a line of figures for each release, and ends with status 1 if the members differ.
"""

import argparse
import json
import random
import shutil
import sys
from collections import Counter

from support.cluster import running
from support.key_stores import ENDPOINT
from support.node import OTHER_ACCOUNT, OTHER_REGION, REGION, eventually
from support.regions import Connected
from support.releases import RELEASES, WITH_STORED_KEYS
from support.sealing import unformed
from support.xks_proxy import Proxy
from upgrades import random_changes
from upgrades.random_history import History
from upgrades.random_requests import operations

REQUESTS_PER_HISTORY = 12_500
# The state forgets a result after ten minutes; a batch takes far less.
BATCH = 1_250
REQUESTS_PER_CHANGE = 3
PATIENCE_SECONDS = 120
INSTALLED = "keystead_raft_snapshots_installed_total"
OPERATOR_COMMANDS = [
    ["account", "suspend", OTHER_ACCOUNT],
    ["account", "revoke-sessions", OTHER_ACCOUNT],
    ["root", "rotate-domain-key"],
    ["cluster", "rotate-authority"],
]


class DifferenceError(AssertionError):
    """The members do not agree."""


def backups(nodes):
    """A backup by each of the members, all at one log index."""
    files = [node.folder / "state.backup" for node in nodes]

    def index(node, file):
        file.unlink(missing_ok=True)
        return node.done("backup", "create", file).split("log index ")[1].split(",")[0]

    def at_one_index():
        return len({index(node, file) for node, file in zip(nodes, files, strict=True)}) == 1

    eventually(at_one_index, PATIENCE_SECONDS, lambda: "the log does not come to rest")
    return files


def differences(reader, first, second):
    said = reader.done("backup", "compare", first, second, "--output", "json")
    return json.loads(said)["Differences"]


class Run:
    """One history. `candidate` is the program to upgrade to; None stands for that under test."""

    def __init__(self, cluster, peer, seed, candidate, changes):
        self.cluster, self.peer, self.candidate = cluster, peer, candidate
        listed = peer.nodes[0].client("iam", region=OTHER_REGION).list_policies(Scope="AWS")
        self.history = History(cluster, peer, seed, [one["Arn"] for one in listed["Policies"]])
        self.random, self.comparisons = self.history.random, 0
        self.changes = changes

    def send(self, count):
        for sent in range(0, count, BATCH):
            self.operate()
            self.history.send(size := min(BATCH, count - sent))
            if self.changes:
                self.changes.send(size // REQUESTS_PER_CHANGE)
            self.compare()

    def operate(self):
        """Moves the leadership, and runs a command that a mixed cluster may refuse."""
        node = self.random.choice(self.cluster.nodes)
        node.run("cluster", "transfer-leader", node.name)
        self.cluster.await_leader()
        command = self.random.choice(OPERATOR_COMMANDS)
        self.random.choice(self.cluster.nodes).run(*command)
        node.run("account", "resume", OTHER_ACCOUNT)
        if "rotate-authority" in command:
            Connected(self.cluster, self.peer).connect()

    def compare(self):
        first, *others = self.cluster.nodes
        files = backups(self.cluster.nodes)
        # The members may be too old for the command. The peer reads the files with their seal.
        [reader] = self.peer.nodes
        seal = {"KEYSTEAD_SEAL_PATH": str(self.cluster.folder / "seal.key")}
        for node, file in zip(others, files[1:], strict=True):
            done = reader.run("backup", "compare", files[0], file, "--output", "json", **seal)
            assert done.returncode == 0, done.stderr
            if found := json.loads(done.stdout)["Differences"]:
                sent = self.history.replies.total()
                lines = "\n".join(" ".join(one.values())[:600] for one in found[-40:])
                raise DifferenceError(f"{first.name} and {node.name}, {sent} requests:\n{lines}")
        self.comparisons += 1

    def upgrade(self, node, settings, replay=False):
        assert node.stop() == 0, node.output()
        node.program, node.own = self.candidate, node.own | settings
        if replay and self.changes:
            # The audit trail goes too, which leaves a gap to acknowledge.
            shutil.rmtree(node.folder)
        elif replay:
            node.empty()
        node.configure().start()
        self.cluster.settle()
        assert node.metric(INSTALLED) == 0, "it got a snapshot, and did not apply the log"
        self.compare()

    def replicate_a_key(self):
        """A short history may have made no replica, and then there is nothing to take over."""
        kms = self.cluster.nodes[0].client()
        key = kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
        kms.replicate_key(KeyId=key, ReplicaRegion=OTHER_REGION)
        there = self.peer.nodes[0].client(region=OTHER_REGION)

        def arrived():
            pages = there.get_paginator("list_keys").paginate()
            return key in pages.search("Keys[].KeyId")

        eventually(arrived, PATIENCE_SECONDS, lambda: "the peer has no replica")

    def lose_and_regain_the_peer(self, count):
        """The peer takes over all primary keys while the cluster goes on changing them."""
        self.replicate_a_key()
        self.peer.stop()
        self.history.send(count)
        self.cluster.stop()
        self.peer.start()
        self.peer.nodes[0].done("region", "fail-over", REGION, "--yes")
        self.cluster.start()
        self.compare()


def run(release, seed, requests, candidate=None):
    """One history with this many requests while the release is a member. Returns the Run."""
    has_changes = release in WITH_STORED_KEYS
    with unformed() as cluster, running(region=OTHER_REGION, size=1) as peer:
        settings = {"xks_proxy": [Proxy(cluster.folder).setting(ENDPOINT)]}
        for node in cluster.nodes:
            node.program = release.program()
            node.own = settings if release.cluster_version >= 9 else {}
            if has_changes:
                node.own = settings | random_changes.settings(node)
        Connected(cluster.form(), peer).connect()
        first, second, third = cluster.nodes
        changes = random_changes.Changes(cluster, random.Random(seed)) if has_changes else None
        this, tenth = Run(cluster, peer, seed, candidate, changes), requests // 10

        this.send(2 * tenth)
        this.upgrade(first, settings, replay=True)
        this.send(3 * tenth)
        this.lose_and_regain_the_peer(tenth)
        this.upgrade(second, settings)
        if changes:
            changes.acknowledge_gaps()
            changes.go_through_dual_control()
            Connected(cluster, peer).connect()
        this.send(requests - 6 * tenth)
        this.with_release = this.history.replies.copy()
        this.changes_with_release = changes.outcomes.copy() if changes else Counter()

        # The log now has entries of both cluster versions, and one member applies it all again.
        this.upgrade(third, settings)
        this.send(tenth // 2)
        this.upgrade(second, settings, replay=True)
        if findings := this.history.findings + (changes.findings if changes else []):
            raise DifferenceError("\n".join(findings[:20]))
        for node in cluster.nodes:
            assert " differs from " not in node.output(), node.last_words()
        return this


def figures(release, seeds, replies, comparisons):
    accepted = {name: count for (name, code), count in replies.items() if code == "OK"}
    return (
        f"{release}: no difference after {replies.total()} requests in {len(seeds)} histories"
        f" (first seed {seeds[0]}); {sum(accepted.values())} succeeded, of {len(accepted)} of the"
        f" {len(operations())} operations; {len({code for _, code in replies}) - 1} error codes;"
        f" {comparisons} comparisons"
    )


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--release", choices=[release.version for release in RELEASES])
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    parser.add_argument("--candidate", help="the program to upgrade to")
    arguments = parser.parse_args()
    for release in (one for one in RELEASES if arguments.release in (None, one.version)):
        replies, comparisons, seeds = Counter(), 0, []
        while (left := arguments.requests - replies.total()) > 0:
            seeds.append(arguments.seed + len(seeds))
            print(f"{release}: seed {seeds[-1]}, {left} requests left", file=sys.stderr, flush=True)
            done = run(release, seeds[-1], min(left, REQUESTS_PER_HISTORY), arguments.candidate)
            replies += done.with_release
            comparisons += done.comparisons
        print(figures(release, seeds, replies, comparisons), flush=True)


if __name__ == "__main__":
    main()

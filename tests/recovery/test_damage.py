"""A region loses nothing that it acknowledged when the files of a stopped member are damaged."""

import os
import random

import pytest
from support.cluster import running
from support.node import START_SECONDS, eventually
from support.writers import check_opens, writing

ROUNDS = 2
PAUSE_SECONDS = 0.1
# How many keys a node is asked for after each.
LOOKED_FOR = 50
# What a database consists of, and what lies beside it; each kind as often as it stands here.
KINDS = ("*.log", "*.log", "*.sst", "MANIFEST-*", "promised", "*")
# Space that is held in reserve, and RocksDB's own diary.
MEANINGLESS = ("reserve", "LOG")
SAYS = (
    "damaged",
    "lost data",
    "was rolled back",
    "cannot be read",
    "cannot read",
    "cannot be used",
    "cannot use",
    "cannot open",
    # A certificate with a flipped bit can still be well formed.
    "is not signed by the cluster's authority",
)


def damage(node, dice):
    """Flips a bit of one of a node's files or cuts the end off. Tells what it did."""
    files = []
    while not files:
        found = sorted(node.data.rglob(dice.choice(KINDS)))
        files = [file for file in found if file.is_file() and file.stat().st_size]
        files = [file for file in files if not file.name.startswith(MEANINGLESS)]
    file = dice.choice(files)
    content = bytearray(file.read_bytes())
    at = dice.randrange(len(content))
    if dice.random() < 0.5:
        file.write_bytes(content[:at])
        return f"{file.name} cut at {at} of {len(content)}"
    content[at] ^= 1 << dice.randrange(8)
    file.write_bytes(content)
    return f"a bit of {file.name} flipped at {at} of {len(content)}"


def comes_back(node):
    """Whether a node starts with what it has. One that refuses says why, and gets an empty disk."""
    node.launch()
    eventually(lambda: node.is_ready or not node.is_running, START_SECONDS, node.last_words)
    if node.is_running:
        return True
    assert node.process.returncode == 1, node.last_words()
    assert any(said in node.output() for said in SAYS), node.last_words()
    node.empty()
    node.start()
    return False


def damaged(cluster, dice, rounds):
    """Damages one member after the other and lets it lead, while others write. Gives how many
    refused to start, and how many keys there are."""
    refused, written = 0, []
    for number in range(rounds):
        node = dice.choice(cluster.nodes)
        with writing(dice.choice(cluster.others(node)), PAUSE_SECONDS) as batch:
            node.kill()
            what = damage(node, dice)
            started = comes_back(node)
            print(f"{number}: {node.name}: {what}: {started = }", flush=True)
        cluster.settle()
        node.lead()
        refused += not started
        written += batch
        # Those of just now, and some that it had or was given.
        check_opens(
            node, [*batch[-LOOKED_FOR:], *dice.sample(written, min(len(written), LOOKED_FOR))]
        )
    for number, node in enumerate(cluster.nodes):
        check_opens(node, written[number :: len(cluster.nodes)])
    return refused, len(written)


@pytest.mark.core
def test_a_member_with_damaged_files_loses_nothing():
    with running() as cluster:
        damaged(cluster, random.Random(os.environ.get("KEYSTEAD_SEED")), ROUNDS)


def test_a_cut_log_is_found_out_though_nobody_else_knows():
    """What the leader and one member acknowledged, the third does not know."""
    with running() as cluster:
        leader, (ignorant, witness) = cluster.await_leader(), cluster.followers
        ignorant.pause()
        log = max(witness.data.rglob("*.log"), key=lambda file: file.stat().st_mtime)
        size = log.stat().st_size
        key = leader.client().create_key()["KeyMetadata"]["KeyId"]
        for node in (leader, witness):
            node.kill()
        ignorant.resume()
        log.write_bytes(log.read_bytes()[:size])
        witness.launch()
        eventually(lambda: not witness.is_running, START_SECONDS, witness.last_words)
        assert (
            "the disk of this node lost data: it had acknowledged the log up to" in witness.output()
        )
        leader.start()
        witness.empty()
        witness.start()
        cluster.settle()
        assert witness.client().describe_key(KeyId=key)["KeyMetadata"]["KeyId"] == key


def test_a_damaged_authority_is_found_at_the_start_and_replaced():
    """A node that trusts nobody would wait for the others for ever."""
    with running() as cluster:
        node = cluster.followers[0]
        node.kill()
        authority = node.data / "peer/authority.crt"
        text = authority.read_text()
        middle = len(text) // 2
        other = "B" if text[middle] == "A" else "A"
        authority.write_text(text[:middle] + other + text[middle + 1 :])
        node.launch()
        eventually(lambda: not node.is_running, START_SECONDS, node.last_words)
        assert node.process.returncode == 1, node.last_words()
        assert "is not signed by the cluster's authority" in node.output(), node.last_words()
        assert f"move the folder {authority.parent} away" in node.output(), node.last_words()
        authority.parent.rename(node.data / "damaged")
        node.start()
        cluster.settle()
        node.client().create_key()

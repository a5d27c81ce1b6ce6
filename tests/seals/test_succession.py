"""Another root key: it comes while the cluster serves, and the old shares open nothing that is written
from then on."""

import json
import random
import shutil
import threading
import time

import pytest
from support.cluster import running
from support.node import eventually
from support.sealing import (
    NO_FILE,
    PASSPHRASE,
    await_sealed,
    initialise,
    refusal,
    seals,
    shares_in,
    start_sealed,
    tell,
    unformed,
    unseal,
)
from support.writers import await_more, check_opens, writing

PATIENCE_SECONDS = 30
KILLS = 3
# Within this time the rotation takes all of its steps.
ROTATION_SECONDS = 0.1


def replaced(node):
    """How often the root key was replaced."""
    return json.loads(node.done("root", "status", "--output", "json"))["RootKeysReplaced"]


def rotate(node, *how, secret=""):
    """Replaces the root key through a node; gives the new shares."""
    done = tell(node, secret, "root", "rotate", "--yes", *how)
    assert done.returncode == 0, done.stderr
    return shares_in(done.stdout)


def kill_in_rotation(cluster, after):
    """Kills all nodes so many seconds after the rotation began, and starts them again."""
    rotating = threading.Thread(target=tell, args=(cluster.nodes[1], "", "root", "rotate", "--yes"))
    rotating.start()
    time.sleep(after)
    cluster.kill()
    rotating.join()
    cluster.start()


class TestWhileItServes:
    @pytest.mark.core
    def test_nothing_is_lost_and_sessions_end(self, cluster):
        before = replaced(cluster.nodes[0])
        with writing(cluster.nodes[1]) as written:
            rotate(cluster.nodes[0])
            await_more(written)
        for node in cluster.nodes:
            check_opens(node, written)
            assert replaced(node) == before + 1
        cluster.stop()
        cluster.start()
        for node in cluster.nodes:
            check_opens(node, written)

    def test_a_member_that_was_away_follows(self, cluster):
        *others, away = cluster.nodes
        assert away.stop() == 0, away.output()
        before = replaced(others[0])
        rotate(others[0])
        away.start()
        eventually(lambda: replaced(away) == before + 1, PATIENCE_SECONDS, cluster.describe)
        key = others[1].client().create_key()["KeyMetadata"]["KeyId"]
        assert away.client().encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]

    def test_a_seal_that_nobody_can_take_along_is_named(self, cluster):
        done = tell(cluster.nodes[0], PASSPHRASE, "seal", "add", "--passphrase")
        assert done.returncode == 0, done.stderr
        [passphrase] = [seal for seal in seals(cluster.nodes[0]) if seal.startswith("passphrase")]
        before = replaced(cluster.nodes[0])
        done = cluster.nodes[0].run("root", "rotate", "--yes")
        assert done.returncode == 1 and f"or remove {passphrase} first" in done.stderr
        assert replaced(cluster.nodes[0]) == before
        rotate(cluster.nodes[0], "--passphrase", secret="another passphrase")
        [other] = [seal for seal in seals(cluster.nodes[0]) if seal.startswith("passphrase")]
        assert other != passphrase
        cluster.nodes[0].done("seal", "remove", other)


class TestKilled:
    def test_at_any_step(self, cluster):
        with writing(cluster.nodes[0]) as written:
            pass
        for _ in range(KILLS):
            kill_in_rotation(cluster, random.uniform(0, ROTATION_SECONDS))
            [before] = {replaced(node) for node in cluster.nodes}
            rotate(cluster.nodes[2])
            assert replaced(cluster.nodes[2]) == before + 1
            check_opens(cluster.nodes[0], written)


@pytest.fixture(scope="module")
def opened_by_people():
    """Three nodes without seal files, opened by two of three shares."""
    with unformed(NO_FILE) as cluster:
        first, *others = cluster.nodes
        shares = initialise(first, "--shares", "2/3")
        start_sealed(first)
        unseal(first, *shares[:2])
        for node in others:
            node.exports |= {
                name: first.exports.get(name, value) for name, value in node.exports.items()
            }
            node.launch()
            await_sealed(node)
            unseal(node, *shares[:2])
        cluster.settle()
        yield cluster, shares


class TestOpenedByPeople:
    def test_the_old_shares_open_nothing_new(self, opened_by_people):
        cluster, old = opened_by_people
        first = cluster.nodes[0]
        assert first.stop() == 0, first.output()
        copy = first.folder / "copy"
        shutil.copytree(first.data, copy, ignore=shutil.ignore_patterns("*.sock"))
        start_sealed(first)
        unseal(first, *old[:2])
        cluster.settle()

        new = rotate(first)
        assert len(new) == 3
        # All go on, though nobody has said anything to them.
        kms = cluster.nodes[1].client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
        assert all(node.is_ready for node in cluster.nodes)

        backup = first.folder / "backup"
        first.done("backup", "create", backup)
        secret = first.folder / "share"
        for shares, status in [(old, 1), (new, 0)]:
            files = []
            for number, share in enumerate(shares[:2]):
                file = secret.with_suffix(f".{number}")
                file.write_text(share)
                files += ["--secret-file", file]
            assert first.run("backup", "verify", *files, backup).returncode == status

        start_sealed(first)
        assert "seal" in refusal(first, old[0])
        unseal(first, *new[:2])
        assert first.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"

        # The copy is what it was: it knows nothing of what came after it.
        assert first.stop() == 0, first.output()
        shutil.rmtree(first.data)
        copy.rename(first.data)
        start_sealed(first)
        assert "seal" in refusal(first, new[0])
        first.kill()


def test_a_node_that_is_alone():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        for _ in range(3):
            rotate(node, "--shares", "2/3")
        assert replaced(node) == 3
        node.restart()
        assert replaced(node) == 3

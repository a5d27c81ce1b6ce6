"""Each bad day is mended by `keystead recover` and what it prints."""

import json
import re
import shutil

import pytest
from support import health
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    encrypt,
    lose_site,
    new_key,
    opens,
    refusal,
    segments,
    until,
)
from support.cluster import running
from support.expect import refused
from support.node import ACCOUNT, eventually
from support.sealing import seal_now


class Changes:
    """A new key, and the revocation of an older one."""

    def __init__(self, node, older_key):
        kms = node.client()
        self.key = new_key(kms)
        self.blob = encrypt(kms, self.key)
        self.disabled = older_key
        kms.disable_key(KeyId=older_key)

    def check(self, *nodes):
        for node in nodes:
            assert opens(node.client(), self.blob)
            with refused("DisabledException"):
                encrypt(node.client(), self.disabled)


def recover(node, *options):
    """Does only what the command prints. Returns the text of its last run."""
    done = node.run("recover", "--yes", *options)
    if "Stop this node" in done.stderr:
        assert node.stop() == 0
        done = node.run("recover", "--yes", *options)
    assert done.returncode == 0, done.stdout + done.stderr
    print(done.stdout, done.stderr)
    if "Start this node" in done.stdout:
        node.start()
    if "stop the nodes on all other machines" in done.stdout:
        for other in node.cluster.others(node):
            assert not other.is_running or other.stop() == 0
        for other in node.cluster.others(node):
            assert "only member" not in recover(other)
    return done.stdout


def plan(node):
    return json.loads(node.done("recover", "--plan", "--output", "json"))


def history_of(survey, kind):
    [name] = [
        one["Name"] for one in survey["Histories"] if kind in {it["Kind"] for it in one["Sources"]}
    ]
    return name


def take_snapshots(cluster, nodes):
    cluster.stop()
    for node in nodes:
        shutil.copytree(
            node.data, node.folder / "snapshot", ignore=shutil.ignore_patterns("reserve")
        )
    cluster.start()


def roll_back(cluster, nodes):
    cluster.stop()
    for node in nodes:
        node.empty()
        (node.folder / "snapshot").rename(node.data)


def await_advice(*nodes):
    for node in nodes:
        eventually(
            lambda node=node: "`keystead recover`" in node.last_words(),
            PATIENCE_SECONDS,
            node.last_words,
        )
        assert not node.is_ready


def test_one_disk_is_lost_and_then_the_site(tmp_path):
    with archiving(tmp_path, size=3) as cluster:
        first, second, third = cluster.nodes
        changes = Changes(first, new_key(first.client()))
        incarnation = first.status()["Incarnation"]
        assert "Plan: nothing" in recover(first)
        third.kill()
        third.empty()
        health.see_stopped(third, "Empty")
        assert "no recovery" in recover(third)
        health.see_stopped_end(third, "Empty")
        second.kill()
        (second.data / "db/CURRENT").write_text("damaged")
        health.see_stopped(second, "Damaged")
        assert "data aside" in recover(second)
        health.see_stopped_end(second, "Damaged")
        assert second.status()["Incarnation"] == incarnation

        await_archived(first)
        # A supervisor has started the empty node already.
        lose_site(cluster).launch()
        eventually(lambda: first.get("healthz") == 200, PATIENCE_SECONDS, first.last_words)
        said = recover(first, "--replace-original")
        assert f"{second.peers} does not answer" in said
        changes.check(*cluster.nodes)
        assert len(first.members()) == 3


def test_two_disks_are_lost_while_the_third_is_behind(tmp_path):
    with archiving(tmp_path, size=3) as cluster:
        first, second, survivor = cluster.nodes
        older = new_key(survivor.client())
        assert survivor.stop() == 0
        changes = Changes(first, older)
        await_archived(first)
        for node in first, second:
            node.kill()
            node.empty()

        def files():
            return {
                file: file.stat().st_mtime_ns
                for top in (survivor.data, tmp_path)
                for file in top.rglob("*")
            }

        before = files()
        survey = plan(survivor)
        assert (
            survey["Plan"]["History"]
            == history_of(survey, "Archive")
            != history_of(survey, "ThisNode")
        )
        assert files() == before
        recover(survivor)
        changes.check(*cluster.nodes)
        assert plan(first)["Plan"]["Action"] == "Nothing"


def test_all_disks_are_rolled_back(tmp_path):
    with archiving(tmp_path, size=3) as cluster:
        first = cluster.nodes[0]
        older = new_key(first.client())
        take_snapshots(cluster, cluster.nodes)
        changes = Changes(first, older)
        await_archived(first)
        roll_back(cluster, cluster.nodes)
        for node in cluster.nodes:
            node.launch()
        await_advice(*cluster.nodes)
        behind = next(node for node in cluster.nodes if "BehindArchive" in node.situations())
        health.see(behind, "BehindArchive")
        recover(first)
        health.see_end(behind, "BehindArchive")
        changes.check(*cluster.nodes)


def test_a_fork_needs_a_choice_and_keeps_the_keys_of_both_sides():
    with running() as cluster:
        intact, first, second = cluster.nodes
        older = new_key(intact.client())
        take_snapshots(cluster, [first, second])
        changes = Changes(intact, older)
        roll_back(cluster, [first, second])
        first.launch()
        second.launch()
        cluster.settle()
        forked = new_key(first.client())
        blob = encrypt(first.client(), forked)
        intact.launch()
        await_advice(*cluster.nodes)

        assert first.stop() == 0
        asked = first.run("recover", "--yes")
        assert asked.returncode == 1 and forked in asked.stdout, asked.stdout + asked.stderr
        assert "no history" in first.run("recover", "--yes", "--choose", "h0").stderr
        said = recover(first, "--choose", re.search(r"--choose (\w+)", asked.stderr)[1])
        changes.check(*cluster.nodes)
        assert forked in said.partition("keystead key enable")[2]
        first.client().enable_key(KeyId=forked)
        assert opens(intact.client(), blob)


def test_a_sealed_member_is_not_taken_for_lost():
    with running(size=2) as cluster:
        stopped, sealed = cluster.nodes
        seal_now(sealed)
        stopped.kill()
        done = stopped.run("recover", "--yes")
        assert done.returncode == 1 and "keystead unseal" in done.stdout, done.stdout


@pytest.fixture
def single(tmp_path):
    with archiving(tmp_path) as cluster:
        yield cluster


def test_cluster_recover_applies_a_damaged_archive_to_the_survivor(single):
    [node] = single.nodes
    older = new_key(node.client())
    await_archived(node)
    lost = segments(single.place)[-1]
    take_snapshots(single, [node])
    changes = Changes(node, older)
    await_archived(node)
    roll_back(single, [node])
    lost.unlink()
    node.done("cluster", "recover", "--yes")
    changes.check(node.start())


def test_no_older_command_drops_the_archive(single, tmp_path):
    [node] = single.nodes
    older = new_key(node.client())
    node.done("backup", "create", tmp_path / "backup")
    changes = Changes(node, older)
    await_archived(node)
    node.kill()
    node.empty()
    done = node.run("cluster", "init", "--account", ACCOUNT)
    assert done.returncode == 1 and "keystead recover" in done.stderr
    said = refusal(node, tmp_path / "backup")
    assert changes.key in said and f"key {older}: disabled there" in said
    assert json.loads(node.done("diagnose"))["Node"]["Survey"]["Plan"]["Action"] == "Begin"
    node.done("cluster", "init", "--account", ACCOUNT, "--ignore-earlier-cluster")

    # Even that mistake is mended.
    recover(node, "--choose", history_of(plan(node), "Archive"), "--replace-original")
    changes.check(node)


def test_a_drill_does_not_become_the_successor_by_a_confirmation(single):
    [node] = single.nodes
    drill = single.add(2).configure()
    drill.done("recover", "--drill", "--yes")
    new_key(node.client())
    await_archived(node)
    node.kill()
    done = drill.run("recover", "--yes")
    assert done.returncode == 1 and "this node is a drill" in done.stdout


def test_a_site_that_returns_waits_and_hands_over_its_last_key(single):
    [old] = single.nodes
    older = new_key(old.client())
    await_archived(old)
    away = single.place.rename(single.place.with_name("away"))
    unarchived = new_key(old.client())
    old.kill()
    away.rename(single.place)
    new = single.add(2, {"cluster": {"seeds": []}}).configure()
    recover(new)
    changes = Changes(new, older)
    await_archived(new)

    old.launch()
    await_advice(old)
    health.see(old, "Replaced")
    assert old.status()["ForkCause"] == "Successor" and old.stop() == 0
    done = old.run("recover", "--yes")
    assert done.returncode == 1 and "may serve elsewhere" in done.stdout

    # A node looks at the other folders at its start, and then once a minute.
    until(new.restart(), lambda place: "keystead recover" in str(place))
    assert new.run("recover", "--yes").returncode == 1
    recover(new, "--choose", plan(new)["Plan"]["History"])
    assert new.client().describe_key(KeyId=unarchived)["KeyMetadata"]["KeyState"] == "Disabled"
    until(new, lambda place: "keystead recover" not in str(place))
    health.see_end(new, "ArchiveHasOtherHistory")
    changes.check(new)


@pytest.mark.slow
def test_a_replaced_node_joins_its_successor(single):
    [old] = single.nodes
    old.kill()
    new = single.add(2, {"cluster": {"seeds": []}}).configure()
    recover(new, "--replace-original")
    await_archived(new)
    old.launch()
    health.see(old, "Replaced")
    # Its seeds now include the successor.
    recover(old.configure())
    health.see_end(old, "Replaced")
    assert old.node_id in new.members()


@pytest.mark.slow
def test_a_member_from_before_a_recovery_joins_the_new_timeline():
    with running(size=2) as cluster:
        recovered, old = cluster.nodes
        cluster.stop()
        recovered.done("cluster", "recover", "--yes")
        recovered.start()
        old.launch()
        health.see(recovered, "OtherIncarnation")
        recover(old)
        health.see_end(recovered, "OtherIncarnation")

"""A restore without --drill, while the original cluster runs."""

import pytest
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    history_of_timeline,
    lose_site,
    new_key,
    refusal,
    restore,
    spare_machine,
    survey,
    until,
)
from support.node import eventually


@pytest.fixture
def cluster(tmp_path):
    with archiving(tmp_path) as cluster:
        yield cluster


def await_alert(node):
    until(node, lambda place: "no operator has decided" in str(place["Failures"]))


def assert_replaced(node):
    node.kill()
    node.launch()
    eventually(lambda: "was replaced" in node.last_words(), PATIENCE_SECONDS, node.last_words)
    assert not node.is_ready and "only a test restore" in node.last_words()


def test_a_copy_takes_over_only_by_a_choice(cluster):
    original, copy, empty = cluster.nodes[0], spare_machine(cluster), spare_machine(cluster)
    keys = [new_key(original.client()) for _ in range(2)]
    await_archived(original)
    restore(copy, cluster.place)
    await_archived(copy)
    assert "has all its changes" not in empty.done("recover", "--plan")
    assert not survey(empty)["Plan"]["NeedsChoice"]
    for node, key in zip((original, copy), keys, strict=True):
        node.client().disable_key(KeyId=key)
        await_archived(node)

    plan = survey(empty)["Plan"]
    assert plan["History"] is None and len(plan["Candidates"]) == 2
    asked = empty.run("recover", "--yes", "--replace-original")
    assert asked.returncode == 1
    assert all(f"key {key}: disabled there" in asked.stdout for key in keys), asked.stdout
    verified = empty.run("backup", "verify", cluster.place)
    assert verified.returncode == 0 and original.status()["Incarnation"] in verified.stderr
    await_alert(original.restart())
    await_alert(copy)

    assert copy.run("recover", "--yes").returncode == 1
    chosen = history_of_timeline(survey(copy), copy.status()["Incarnation"])
    copy.done("recover", "--yes", "--choose", chosen)
    await_archived(copy)
    assert_replaced(original)


def test_an_earlier_copy_stops_only_a_real_recovery(cluster):
    original, first, second = cluster.nodes[0], spare_machine(cluster), spare_machine(cluster)
    new_key(restore(first, cluster.place))
    await_archived(first)
    first.stop()
    key = new_key(original.client())
    await_archived(original)

    spare_machine(cluster).done("recover", "--yes", "--drill")
    second.done("recover", "--yes")
    assert [one["KeyId"] for one in second.start().client().list_keys()["Keys"]] == [key]
    await_archived(second)
    second.stop()
    original.restart().stop()
    asked = spare_machine(cluster).run("recover", "--yes")
    assert asked.returncode == 1 and "needs your choice" in asked.stderr

    assert "split brain" in original.start().done("recover", "--plan")
    chosen = survey(original)["Plan"]["History"]
    original.done("recover", "--yes", "--no-salvage", "--choose", chosen)
    assert "split brain" not in original.done("recover", "--plan")


def test_a_flag_replaces_an_original_that_runs(cluster):
    successor = spare_machine(cluster)
    restore(successor, cluster.place, "--replace-original")
    await_archived(successor)
    assert_replaced(cluster.nodes[0])


def test_a_discarded_copy_that_claims_to_replace_production_is_not_restored(cluster):
    [original], [archive] = cluster.nodes, cluster.place.glob("archive-*")
    copy = spare_machine(cluster)
    # 0.5.0 makes this claim without the flag.
    restore(copy, cluster.place, "--replace-original")
    await_archived(copy)
    copy.stop()
    key = new_key(original.client())
    await_archived(original)
    lose_site(cluster)
    for options in [], ["--drill"], ["--choose-this-state"]:
        said = refusal(original, cluster.place, *options)
        assert str(archive) in said.partition("Name one")[2]
        assert key in said and "--choose-this-state" not in said
    assert [one["KeyId"] for one in restore(original, archive).list_keys()["Keys"]] == [key]


def test_an_accepted_loss_takes_a_successor_that_outlived_the_changes_of_the_old_site(cluster):
    old, successor = cluster.nodes[0], spare_machine(cluster)
    kms = restore(successor, cluster.place, "--replace-original")
    new_key(old.client())
    await_archived(old)
    key = new_key(kms)
    await_archived(successor)
    restored = restore(lose_site(cluster), cluster.place, "--choose-this-state")
    assert [one["KeyId"] for one in restored.list_keys()["Keys"]] == [key]

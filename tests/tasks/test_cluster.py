"""Three nodes whose tasks fail, or have nothing to do."""

import json
import time

import pytest
from support import health
from support.archive_sites import (
    archiving,
    await_archived,
    lose_site,
    restore,
    schedule,
    segments,
)
from support.node import eventually
from support.writers import await_more, check_opens, writing
from tasks.faults import SECONDS, await_restart, await_stop, needs_hooks, task_of

pytestmark = needs_hooks


@pytest.mark.core
def test_the_archive_has_every_change_after_all_its_writers_were_killed(tmp_path, faults):
    with archiving(tmp_path, size=3, environment=faults.environment) as cluster:
        asked = cluster.followers[0]
        with writing(asked, pause=0.02) as written:
            with faults.panicking("ArchiveWriter"):
                for node in cluster.nodes:
                    await_restart(node, "ArchiveWriter")
                before = segments(cluster.place)
                await_more(written)
                assert segments(cluster.place) == before
                assert schedule(asked)["Archives"][0]["UnarchivedEntries"] > 0

                answer = health.ask(asked)
                failed = [one for one in answer["Findings"] if one["Condition"] == "TaskFailed"]
                assert answer["Status"] == "CRITICAL"
                assert {(one["Member"], task_of(one["Subject"])) for one in failed} == {
                    (node.name, "ArchiveWriter") for node in cluster.nodes
                }
            await_more(written)
        await_archived(asked)

        node = lose_site(cluster)
        verified = json.loads(node.done("backup", "verify", cluster.place, "--output", "json"))
        assert verified["Complete"] and not verified["Damage"]
        restore(node, cluster.place)
        check_opens(node, written)


def test_the_others_serve_on_when_a_task_of_the_leader_panics(own_cluster, faults):
    leader = own_cluster.leader
    leader.environment |= faults.environment
    leader.restart().lead()
    with writing(leader, pause=0.02) as written, faults.panicking("ProposalBatches"):
        await_stop(leader, "ProposalBatches")
    own_cluster.await_leader()
    check_opens(own_cluster.leader, written)
    leader.start()


@pytest.mark.slow
def test_no_task_is_at_fault_for_an_idle_cluster_or_a_lost_quorum(tmp_path, faults):
    late_seconds = 20

    def stays_well(node):
        deadline = time.monotonic() + late_seconds + 10
        while time.monotonic() < deadline:
            assert node.metric("keystead_task_faults") == 0, health.ask(node)
            time.sleep(0.5)

    with (
        archiving(tmp_path, size=3, environment=faults.environment) as cluster,
        faults.late_after(late_seconds),
    ):
        survivor = cluster.leader
        stays_well(survivor)
        with writing(survivor, pause=0.02):
            for node in cluster.others(survivor):
                node.kill()
        stays_well(survivor)
        # A node that starts without a quorum waits in other places.
        survivor.kill()
        survivor.launch()
        eventually(lambda: survivor.logged("serving"), SECONDS, survivor.output)
        stays_well(survivor)

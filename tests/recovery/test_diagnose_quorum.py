"""`keystead diagnose` leads the last member to the runbook for a lost majority."""

import pytest
from support import health
from support.cluster import running
from support.node import eventually

PATIENCE_SECONDS = 40


@pytest.mark.parametrize("leads", [True, False])
def test_the_survivor_says_that_it_has_no_quorum(leads):
    with running() as cluster:
        survivor = next(node for node in cluster.nodes if node.leads == leads)
        for node in cluster.others(survivor):
            node.kill()
        eventually(lambda: survivor.situations() == ["NoQuorum"], PATIENCE_SECONDS, survivor.output)
        health.see(survivor, "NoQuorum")
        assert len(health.ask(survivor)["NotAsked"]) == 2
        cluster.start()
        health.see_end(survivor, "NoQuorum")

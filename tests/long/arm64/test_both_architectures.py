"""Members for x86-64 and for arm64 apply the same log alike. `scripts/long arm64` runs this."""

import os
import pathlib

from support.cluster import running
from support.node import OTHER_REGION
from support.regions import Connected
from support.sealing import unformed
from upgrades.mixed_runs import BATCH, Run


def test_a_cluster_of_both_agrees_on_its_state():
    emulated = pathlib.Path(os.environ["KEYSTEAD_ARM64_BIN"])
    with unformed() as cluster, running(region=OTHER_REGION, size=1) as peer:
        cluster.nodes[0].program = emulated
        Connected(cluster.form(), peer).connect()
        assert "aarch64" in os.readlink(f"/proc/{cluster.nodes[0].process.pid}/exe")
        run = Run(cluster, peer, seed=1, candidate=emulated)
        run.send(BATCH)
        # A second member for arm64 applies the whole log from its start.
        run.upgrade(cluster.nodes[1], {}, replay=True)
        run.send(BATCH)
        assert run.comparisons == 3 and not run.history.findings

"""A region that goes on from a backup, and the peers that know more than the backup."""

import random

import pytest
from support.node import OTHER_REGION, REGION
from regions.region_runs import change, pair, primaries, replicated, shared, stale_uses

CHANGES = 5


@pytest.mark.parametrize("region", [REGION, OTHER_REGION])
def test_uses_nothing_stale_and_learns_the_rest(region, tmp_path):
    chosen, wrong = random.Random(7), []
    with pair() as world:
        node, kms = world.nodes[region], list(world.clients.values())
        keys = [replicated(*kms, OTHER_REGION) for _ in range(3)]
        world.settle(keys)
        node.done("backup", "create", tmp_path / "backup")
        for _ in range(CHANGES):
            change(world, chosen, keys)
        [other] = [each for name, each in world.clients.items() if name != region]
        wanted = {key: shared(other, key) for key in keys}
        assert node.stop() == 0, node.output()
        node.empty()
        node.done("backup", "restore", tmp_path / "backup", "--yes")
        node.start()
        stale_uses(world, region, wanted, wrong)
        world.settle(keys)
        assert not wrong
        for key in keys:
            assert shared(world.clients[region], key) == wanted[key]
            assert primaries(kms, key) == 1

"""After an OK of `keystead health`, the cluster survives a restart."""

import collections
import os
import random

from monitoring.doubting import World, members_with_own_files

WORLDS = int(os.environ.get("KEYSTEAD_WORLDS", "1"))
ROUNDS = int(os.environ.get("KEYSTEAD_ROUNDS", "2"))


def test_an_ok_survives_a_restart_and_each_finding_leads_to_an_ok(tmp_path):
    first_seed = int(os.environ.get("KEYSTEAD_SEED", "0"))
    counts = collections.Counter()
    for seed in range(first_seed, first_seed + WORLDS):
        print(f"KEYSTEAD_SEED={seed}", flush=True)
        draw = random.Random(seed)
        folder = tmp_path / str(seed)
        folder.mkdir()
        with members_with_own_files(folder, heals=draw.random() < 0.7) as cluster:
            world = World(cluster, draw)
            for _ in range(ROUNDS):
                world.play_round()
        counts += world.counts
    print(dict(sorted(counts.items())))
    assert counts["decryptions"] >= 3 * WORLDS * ROUNDS

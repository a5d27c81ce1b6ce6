"""In generated worlds, the answers about access agree with every possible request."""

import collections
import contextlib
import json
import os
import shutil
import subprocess

from access.access_worlds.batches import Batches
from access.access_worlds.generator import World
from access.access_worlds.judge import Judge
from access.access_worlds.stage import Stage
from support.audit_trail import development_node
from support.node import CREDENTIALS, NEW_ACCOUNT, binary, clean_environment

WORLDS = int(os.environ.get("KEYSTEAD_WORLDS", "40"))
SEED = int(os.environ.get("KEYSTEAD_SEED", "1"))
# Limits the size of the audit trail.
WORLDS_PER_NODE = 100
# In a short run, chance alone can put so many answers above the share that may be undecided.
UNDECIDED_BY_CHANCE = 30


def mistakes_in(seeds, folder, counts):
    def who_can(key, action):
        command = [binary(), "who-can", "--json", f"--data-dir={folder}"]
        command += [f"--action={action}", f"--key-id={key}"]
        return json.loads(subprocess.check_output(command, env=clean_environment()))["Principals"]

    third = f"--account={NEW_ACCOUNT}:{':'.join(CREDENTIALS[NEW_ACCOUNT])}"
    with (
        development_node("--data-dir", folder, third) as node,
        contextlib.closing(Batches(node.endpoint)) as client,
    ):
        stage = Stage(client)
        for seed in seeds:
            try:
                yield from (
                    (seed, *one) for one in Judge(stage, World(seed), who_can, counts).mistakes()
                )
            except AssertionError as error:
                # The world may be half changed, so the rest needs a new node.
                yield seed, "a call failed", error
                break
    shutil.rmtree(folder)
    if seed != seeds[-1]:
        yield from mistakes_in(range(seed + 1, seeds.stop), folder, counts)


def test_the_answers_agree_with_every_request(tmp_path):
    counts, mistakes = collections.Counter(), collections.defaultdict(dict)
    seeds = range(SEED, SEED + WORLDS)
    for start in range(0, WORLDS, WORLDS_PER_NODE):
        some = seeds[start : start + WORLDS_PER_NODE]
        for seed, kind, details in mistakes_in(some, tmp_path / "data", counts):
            mistakes[kind].setdefault(seed, details)
    print(f"{WORLDS} worlds from seed {SEED}: {dict(counts)}")
    for kind, by_seed in mistakes.items():
        print(f"{kind}, in {len(by_seed)} worlds:", *list(by_seed.items())[:3], sep="\n  ")
    assert not list(mistakes)
    assert counts["undecided"] <= max(counts["answers"] * 0.02, UNDECIDED_BY_CHANCE)
    if WORLDS > 20:
        assert all(counts[kind] for kind in ("chained sessions", "changed decisions", "examples"))

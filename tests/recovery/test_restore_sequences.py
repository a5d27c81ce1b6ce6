"""Generated sequences of test restores, real replacements, restarts and power cuts.

The judge knows only what the operator meant, and what clients were told. It reads no lineage.
KEYSTEAD_RESTORE_SEQUENCES is the number of sequences.
"""

import json
import os
import random

import pytest
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    encrypt,
    history_of_timeline,
    new_key,
    opens,
    spare_machine,
    survey,
)
from support.expect import refused
from support.node import eventually

RUNS = os.environ.get("KEYSTEAD_RESTORE_SEQUENCES")
SEED = os.environ.get("KEYSTEAD_SEED", "1")
STEPS = ["copy", "drill", "replace", "bring_back", "restart", "cut_power", "revoke", "decide"]


class Judge:
    def __init__(self):
        self.blobs, self.disabled, self.deleted, self.copies = [], [], [], set()

    def check_rights(self, node):
        kms = node.client()
        for key in self.disabled:
            with refused("DisabledException"):
                encrypt(kms, key)
        for credentials in self.deleted:
            with refused("UnrecognizedClientException"):
                node.client(credentials=credentials).list_keys()

    def check_production(self, node):
        assert serves(node), f"production refuses to serve:\n{node.last_words()}"
        kms = node.client()
        assert all(opens(kms, blob) for blob in self.blobs)
        self.check_rights(node)

    def check_proposal(self, found):
        copies = {one["Name"] for one in found["Histories"] if one["Incarnation"] in self.copies}
        assert found["Plan"]["History"] not in copies, "a discarded copy is proposed"


def serves(node):
    """Waits until a node that was launched serves, or has refused to."""

    def has_refused():
        done = node.run("status", "--output", "json")
        regions = json.loads(done.stdout)["Regions"] if done.stdout else []
        return any(region.get("ForkCause") for region in regions)

    eventually(lambda: node.is_ready or has_refused(), PATIENCE_SECONDS, node.last_words)
    return node.is_ready


class Operator:
    """Each name in STEPS is a method."""

    def __init__(self, cluster, dice):
        self.cluster, self.dice, self.judge = cluster, dice, Judge()
        self.production, self.replaced = cluster.nodes[0], []
        self.empty_machine = spare_machine(cluster)
        self.production.client("iam").create_user(UserName="app")
        self.grant()

    def grant(self):
        """Creates the rights that the next revocation ends, so earlier states still have them."""
        kms = self.production.client()
        self.key = new_key(kms)
        self.access = self.production.client("iam").create_access_key(UserName="app")["AccessKey"]
        self.judge.blobs.append(encrypt(kms, new_key(kms)))
        await_archived(self.production)

    def revoke(self):
        access_key = self.access["AccessKeyId"]
        self.production.client().disable_key(KeyId=self.key)
        self.production.client("iam").delete_access_key(UserName="app", AccessKeyId=access_key)
        self.judge.disabled.append(self.key)
        self.judge.deleted.append((access_key, self.access["SecretAccessKey"]))
        self.grant()

    def recover(self, node, timeline, *options):
        """Accepts any proposal, and names production's history only if there is none."""
        found = survey(node)
        self.judge.check_proposal(found)
        if found["Plan"]["NeedsChoice"]:
            options += (
                "--choose",
                found["Plan"]["History"] or history_of_timeline(found, timeline),
            )
        node.done("recover", "--yes", *options)

    def restore_for_a_test(self, *options):
        node = spare_machine(self.cluster)
        if self.dice.random() < 0.7:
            node.done("backup", "restore", self.cluster.place, "--yes", *options)
        else:
            self.recover(node, self.production.status()["Incarnation"], *options)
        self.judge.check_production(node.start())
        self.judge.copies.add(node.status()["Incarnation"])
        if self.dice.random() < 0.5:
            new_key(node.client())
            for key in self.judge.disabled:
                node.client().enable_key(KeyId=key)
        return node

    def copy(self):
        node = self.restore_for_a_test()
        await_archived(node)
        self.dice.choice([node.stop, node.kill])()

    def drill(self):
        self.restore_for_a_test("--drill").stop()

    def replace(self):
        old, new = self.production, spare_machine(self.cluster)
        timeline = old.status()["Incarnation"]
        self.dice.choice([old.stop, old.kill])()
        self.recover(new, timeline)
        self.replaced.append(old)
        self.production = new.start()
        self.revoke()

    def bring_back(self):
        if self.replaced:
            old = self.dice.choice(self.replaced)
            old.launch()
            if serves(old):
                self.judge.check_rights(old)
            old.kill()

    def restart(self):
        assert self.production.stop() == 0
        self.production.launch()

    def cut_power(self):
        self.production.kill()
        self.production.launch()

    def decide(self):
        self.recover(self.production, self.production.status()["Incarnation"])


def generate(dice):
    """Every sequence has a copy before a cold start, and a replacement before a return."""
    pairs = [["copy", dice.choice(["restart", "cut_power"])], ["replace", "bring_back"]]
    dice.shuffle(pairs)
    steps = pairs[0] + pairs[1]
    for step in dice.choices(STEPS, k=12 if RUNS else 3):
        steps.insert(dice.randint(0, len(steps)), step)
    # The last drill shows that the archive has everything, also after a replacement.
    return [*steps, "drill"]


@pytest.mark.parametrize("run", range(int(RUNS or 1)))
def test_only_a_real_replacement_takes_over(tmp_path, run):
    dice = random.Random(f"{SEED} {run}")
    with archiving(tmp_path) as cluster:
        operator = Operator(cluster, dice)
        for step in generate(dice):
            print(step, end=" ", flush=True)
            getattr(operator, step)()
            operator.judge.check_production(operator.production)
            await_archived(operator.production)
            if dice.random() < 0.5:
                operator.judge.check_proposal(survey(operator.empty_machine))

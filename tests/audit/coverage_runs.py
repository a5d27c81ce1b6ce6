"""Requests between replacements, removals, recoveries, restores, upgrades and retention.
The run keeps its own list of the answered calls. Each must be in every answer, or in a named gap.

    python coverage_runs.py COUNT SEED

The first steps of a run lose nothing, so no answer may name a gap then. Minutes pass between two
steps, so that the gap of one does not hide the calls of another.
"""

import collections
import concurrent.futures
import dataclasses
import json
import random
import shutil
import sys
import time
import traceback
from datetime import UTC, datetime
from unittest import mock

from support import audit_answers as answers
from support.audit_trail import make_noise, request_id
from support.node import ACCOUNT, eventually, features
from support.releases import CLUSTER_VERSION, SECOND, WITH_SIGNED_TRAIL
from support.sealing import unformed

PATIENCE_SECONDS = 90
STEP_SECONDS, KEEP_SECONDS = 180, 3600
SETTINGS = {"max_size": "2MiB", "keep_for": f"{KEEP_SECONDS}s"}
HARMLESS = ["restart", "crash", "remove", "replace_data", "rotate_root"]
LOSING = ["replace_stopped", "replace_killed", "remove_dead", "lose_trail", "recover", "restore"]
RETENTION = ["flood", "expire"]


@dataclasses.dataclass(frozen=True)
class Call:
    request: str
    operation: str
    key: str
    # The whole seconds between which it arrived.
    earliest: int
    latest: int

    def is_in(self, gaps):
        return any(since <= self.latest and self.earliest <= until for since, until in gaps)


def trail_of(node):
    return node.folder / "audit.json.d"


class History:
    """A cluster, what happens to it, and what it has answered."""

    def __init__(self, cluster, rng):
        self.cluster, self.rng, self.calls, self.offset = cluster, rng, [], 0
        self.may_lack_records = self.may_lack_counts = False
        self.clock, self.backup = cluster.folder / "clock", cluster.folder / "backup"
        self.can_shift = "test-clock" in features()
        for node in cluster.nodes:
            node.environment["KEYSTEAD_TEST_CLOCK"] = str(self.clock)

    def now(self):
        return time.time() + self.offset

    def wait(self, seconds):
        self.offset += seconds * self.can_shift
        self.clock.with_suffix(".new").write_text(str(self.offset))
        self.clock.with_suffix(".new").rename(self.clock)

    def work(self, key):
        for node in self.cluster.nodes:
            kms, tags = node.client(), [{"TagKey": "a", "TagValue": "b"}]
            for operation in ["TagResource"] + ["Encrypt"] * self.rng.randint(1, 3):
                began = int(self.now())
                if operation == "Encrypt":
                    reply = kms.encrypt(KeyId=key, Plaintext=b"x")
                else:
                    reply = kms.tag_resource(KeyId=key, Tags=tags)
                self.calls.append(Call(request_id(reply), operation, key, began, int(self.now())))

    def settle(self):
        def is_whole():
            lists = [node.polled_members() for node in self.cluster.nodes]
            return all(len(one) == 3 and all(m.voter for m in one.values()) for one in lists)

        self.cluster.start()
        eventually(is_whole, PATIENCE_SECONDS, self.cluster.describe)
        # The leader notes the end of a trail within a second.
        time.sleep(1.5)

    def upgrade(self, key):
        for node in self.cluster.nodes:
            self.work(key)
            assert node.stop() == 0
            node.program, node.own = None, {"audit": SETTINGS}
            node.configure()
            self.cluster.start()

        def is_upgraded():
            is_raised = all(
                n.polled_status().cluster_version == CLUSTER_VERSION for n in self.cluster.nodes
            )
            return is_raised and node.run("audit", "verify").returncode == 0

        eventually(is_upgraded, PATIENCE_SECONDS, lambda: node.run("audit", "verify"))
        self.settle()

    def wipe(self, node):
        node.kill()
        shutil.rmtree(node.folder)
        node.configure()

    def restart(self, node):
        assert node.stop() == 0

    def crash(self, node):
        node.kill()

    def remove(self, node):
        self.rng.choice(self.cluster.others(node)).lead()
        self.rng.choice(self.cluster.nodes).done("cluster", "remove", node.name)
        self.wipe(node)

    def replace_data(self, node):
        node.kill()
        node.empty()

    def rotate_root(self, node):
        node.done("root", "rotate", "--yes")

    def replace_stopped(self, node):
        assert node.stop() == 0
        self.wipe(node)

    def replace_killed(self, node):
        self.wipe(node)

    def remove_dead(self, node):
        self.wipe(node)
        self.cluster.await_leader().done("cluster", "remove", node.name)

    def lose_trail(self, node):
        node.kill()
        shutil.rmtree(trail_of(node))

    def recover(self, node):
        self.cluster.kill()
        for other in self.cluster.others(node):
            self.wipe(other)
        node.done("cluster", "recover", "--yes")
        node.start()

    def restore(self, node):
        for one in self.cluster.nodes:
            self.wipe(one)
        node.done("backup", "restore", self.backup, "--yes")
        node.start()

    def flood(self, node):
        kms = node.client()
        make_noise(kms, kms.create_key()["KeyMetadata"]["KeyId"], 2200)

    def expire(self, node):
        self.wait(KEEP_SECONDS - STEP_SECONDS)
        node.client().create_key()

    def take(self, step):
        self.may_lack_records |= step not in HARMLESS
        self.may_lack_counts |= step in LOSING and step != "replace_stopped"
        getattr(self, step)(self.rng.choice(self.cluster.nodes))
        self.settle()


def judge(history, tally):
    node = history.rng.choice(history.cluster.nodes)
    shell, calls = node.shell(**answers.shifted(history.offset)), history.calls

    def records(way, wanted, shown, gaps):
        absent = [call for call in wanted if call.request not in shown]
        unnamed = [call for call in absent if not call.is_in(gaps)]
        assert not unnamed, f"{way} lacks {len(unnamed)} calls, such as {unnamed[0]}; gaps: {gaps}"
        assert history.may_lack_records or not gaps, f"{way} names {gaps} without a loss"
        tally.update(answers=1, shown=len(wanted) - len(absent), in_gaps=len(absent))

    def counts(way, wanted, count, gaps, may_lack):
        certain = sum(not call.is_in(gaps) for call in wanted)
        assert certain <= count <= len(wanted), f"{way} counts {count} of {wanted}; gaps: {gaps}"
        assert may_lack or not gaps, f"{way} names {gaps} without a loss"
        tally.update(answers=1, shown=count, in_gaps=len(wanted) - count)

    held, gaps = answers.export(node)
    records("export", calls, held, gaps)
    records("search", calls, *answers.search(shell))
    records("tail", calls, *answers.tail(node))
    for operation in "Encrypt", "TagResource":
        wanted = [call for call in calls if call.operation == operation]
        records("LookupEvents", wanted, *answers.lookup_events(node, operation))
    verified = node.run("audit", "verify")
    records("verify", calls, held, answers.in_text(verified.stderr)[1])
    assert history.may_lack_records or verified.returncode == 0, verified
    records("report", calls, held, answers.in_text(node.done("report"))[1])
    uses = [call for call in calls if call.operation == "Encrypt"]
    with answers.console(shell) as get:
        for key in {call.key for call in calls}:
            wanted, may_lack = [call for call in uses if call.key == key], history.may_lack_counts
            counts("key usage", wanted, *answers.key_usage(shell, key), may_lack)
            for page in f"key?id={key}", f"change?id={key}&action=schedule-deletion&days=7":
                counts(page, wanted, *answers.uses_on_page(get(page)), may_lack)
            records("console", wanted, *answers.in_text(get(f"audit?key={key}&operation=Encrypt")))
    traced = node.run("audit", "trace", node.credentials(ACCOUNT)[0], "--output", "json")
    # Release 0.3.0 lacks this command, and shall fail for its answers.
    if "unrecognized subcommand" not in traced.stderr:
        trace = json.loads(traced.stdout)
        count = sum(row["Calls"] for row in trace["Keys"] if row["Operation"] == "Encrypt")
        counts("trace", uses, count, answers.gaps_in(trace), history.may_lack_records)


def run(seed, steps=None, release=None):
    """Returns how often each step and each kind of answer occurred."""
    rng, tally = random.Random(seed), collections.Counter()
    if steps is None:
        steps = rng.choices(HARMLESS, k=3) + rng.choices(HARMLESS[:3] + LOSING + RETENTION * 2, k=5)
        origins = [None, SECOND, *WITH_SIGNED_TRAIL]
        release = rng.choice(origins) if "test-clock" in features() else None
    backup_step = rng.randint(0, [*steps, "restore"].index("restore"))
    with unformed() as cluster:
        history = History(cluster, rng)
        for node in cluster.nodes:
            node.program = release and release.program()
            node.own = {} if release else {"audit": SETTINGS}
        kms = cluster.form().nodes[0].client()
        *keys, old_key = (kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(len(steps) + 1))
        if release:
            history.upgrade(old_key)
            tally["upgrade"] += 1
        with mock.patch(
            "botocore.auth.get_current_datetime", lambda: datetime.fromtimestamp(history.now(), UTC)
        ):
            for number, (step, key) in enumerate(zip(steps, keys, strict=True)):
                if number == backup_step:
                    cluster.nodes[0].done("backup", "create", history.backup)
                history.wait(STEP_SECONDS)
                history.work(key)
                try:
                    history.take(step)
                    judge(history, tally)
                except AssertionError as error:
                    error.add_note(f"seed {seed} from {release}, after {steps[: number + 1]}")
                    error.add_note(cluster.running[0].run("audit", "verify").stderr)
                    raise
                tally[step] += 1
    return tally


def attempt(seed):
    try:
        return run(seed)
    except Exception:
        print(f"seed {seed}: {traceback.format_exc()}", flush=True)
        return collections.Counter(failed=1)


def main(count, seed):
    with concurrent.futures.ProcessPoolExecutor(3) as pool:
        tally = sum(pool.map(attempt, range(seed, seed + count)), collections.Counter())
    print(f"{count} runs, {tally['failed']} failed: {dict(sorted(tally.items()))}")
    return 1 if tally["failed"] else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))

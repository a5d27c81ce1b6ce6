"""Three nodes and SeaweedFS, with faults of both. All nodes end at a random moment.

The judge knows only what clients were told. KEYSTEAD_SITE_LOSSES is the number of runs. Only with
it are the two seconds demanded: beside other tests, the nodes may not get the processor in time.
"""

import collections
import contextlib
import os
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import BotoCoreError, ClientError
from support.archive_sites import await_archived, encrypt, lose_site, new_key, opens, restore, until
from support.node import eventually
from support.object_store import BUCKET, archiving, await_writable, seaweed, versions

RUNS = os.environ.get("KEYSTEAD_SITE_LOSSES")
SEED = int(os.environ.get("KEYSTEAD_SEED", "1"))
PROMISED_SECONDS = 2

Fact = collections.namedtuple("Fact", "at kind subject")


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with seaweed(tmp_path_factory.mktemp("weed")) as store:
        yield store


class Clients:
    """Some change keys. Others use each key as soon as any node lists it."""

    def __init__(self):
        self.facts, self.over = [], threading.Event()

    def note(self, kind, subject):
        self.facts.append(Fact(time.monotonic(), kind, subject))

    def repeat(self, step, node, chosen):
        kms, iam = node.client(), node.client("iam")
        while not self.over.wait(chosen.uniform(0, 0.2)):
            with contextlib.suppress(BotoCoreError, ClientError):
                step(kms, iam, chosen)

    def change(self, kms, iam, chosen):
        key = new_key(kms)
        self.note("ciphertext", (key, encrypt(kms, key)))
        kms.rotate_key_on_demand(KeyId=key)
        self.note("ciphertext", (key, encrypt(kms, key)))
        if chosen.random() < 0.3:
            kms.disable_key(KeyId=key)
            self.note("disabled", key)
            iam.create_user(UserName=key)
            access = iam.create_access_key(UserName=key)["AccessKey"]["AccessKeyId"]
            iam.delete_access_key(UserName=key, AccessKeyId=access)
            self.note("deleted", key)

    def use(self, kms, _, chosen):
        used = [fact.subject[0] for fact in self.facts if fact.kind == "ciphertext"]
        listed = {one["KeyId"] for one in kms.list_keys(Limit=1000)["Keys"]}
        for key in [*(listed - set(used)), *used[-2:]]:
            with contextlib.suppress(ClientError):
                self.note("ciphertext", (key, encrypt(kms, key)))


class Faults:
    def __init__(self, cluster, store, chosen):
        self.cluster, self.store, self.chosen = cluster, store, chosen
        self.counts, self.outage = collections.Counter(), None
        # The periods in which the store was up; the last one may be open.
        self.up = [[time.monotonic(), None]]

    def inject(self):
        if self.chosen.random() < 0.5:
            self.cluster.start().await_leader().kill()
            self.counts["leader kills"] += 1
        elif self.outage:
            self.end_outage()
        else:
            self.up[-1][1] = time.monotonic()
            self.outage = self.chosen.choice([signal.SIGKILL, signal.SIGSTOP])
            self.store.processes["s3"].send_signal(self.outage)
            self.counts["outages"] += 1

    def end_outage(self, drops_requests=False):
        if self.outage == signal.SIGKILL or (self.outage and drops_requests):
            self.store.kill("s3")
            self.store.start_gateway()
        self.store.processes["s3"].send_signal(signal.SIGCONT)
        await_writable(self.store)
        self.outage = None
        self.up.append([time.monotonic(), None])

    def longest_chance(self, since, end):
        """For how long on end the store was up between two moments."""
        return max(0, *(min(until or end, end) - max(start, since) for start, until in self.up))


def lost_facts(node, facts):
    kms, iam = node.client(), node.client("iam")
    listed = [one["KeyId"] for one in kms.list_keys(Limit=1000)["Keys"]]
    disabled = {key for key in listed if not kms.describe_key(KeyId=key)["KeyMetadata"]["Enabled"]}
    for key in disabled:
        kms.enable_key(KeyId=key)
    checks = {
        "ciphertext": lambda subject: opens(kms, subject[1]),
        "disabled": lambda key: key in disabled,
        "deleted": lambda user: not iam.list_access_keys(UserName=user)["AccessKeyMetadata"],
    }

    def holds(fact):
        with contextlib.suppress(ClientError):
            return checks[fact.kind](fact.subject)

    return [fact for fact in facts if not holds(fact)]


@pytest.mark.parametrize("run", range(int(RUNS or 2)))
def test_the_bucket_and_a_seal_bring_the_keys_back(store, tmp_path, run):
    chosen, is_strict, clients = random.Random(f"{SEED} {run}"), run % 2 == 0, Clients()
    with archiving(store, tmp_path, archive_before_use=is_strict) as cluster:
        faults = Faults(cluster, store, chosen)
        with ThreadPoolExecutor(6) as pool:
            working = [
                pool.submit(clients.repeat, step, node, random.Random(chosen.random()))
                for node in cluster.nodes
                for step in (clients.change, clients.use)
            ]
            try:
                eventually(lambda: len(clients.facts) > 30, 60, cluster.describe)
                for _ in range(chosen.randint(2, 4)):
                    faults.inject()
                    time.sleep(chosen.uniform(0, 3.5))
                if not RUNS and not is_strict:
                    faults.end_outage()
                    clients.over.set()
                    pool.shutdown()
                    await_archived(cluster.start().await_leader())
            finally:
                end = time.monotonic()
                node = lose_site(cluster)
                clients.over.set()
                faults.end_outage(drops_requests=True)
        assert [one.exception() for one in working] == [None] * 6
        written = versions(store, cluster)
        assert written and len(written) == len(set(written)), "an object was overwritten"
        restore(node, cluster.place)
        lost = lost_facts(node, clients.facts)
    oldest = max((faults.longest_chance(fact.at, end) for fact in lost), default=0)
    told = collections.Counter(fact.kind for fact in clients.facts)
    figures = {"strict": is_strict, "lost": len(lost), "oldest": round(oldest, 2)}
    print("figures:", figures | told | faults.counts)
    assert not is_strict or [fact for fact in lost if fact.kind == "ciphertext"] == []
    assert oldest <= PROMISED_SECONDS if RUNS else is_strict or lost == []


def test_retention_and_the_scheduled_test_work_under_object_lock(store, tmp_path):
    with archiving(store, tmp_path, size=1, every="2s", keep=2) as cluster:
        [node], first, blobs = cluster.nodes, set(versions(store, cluster)), []
        kms = node.client()

        def is_shortened():
            blobs.append(encrypt(kms, new_key(kms)))
            listed = store.s3.list_objects_v2(Bucket=BUCKET, Prefix=f"{cluster.prefix}/")
            return first.isdisjoint(one["Key"] for one in listed["Contents"])

        assert first
        eventually(is_shortened, 60, node.last_words)
        until(node, lambda place: place["RestoredAgeSeconds"] is not None)
        await_archived(node.restart())
        kms = restore(lose_site(cluster), cluster.place)
        assert all(opens(kms, blob) for blob in blobs)

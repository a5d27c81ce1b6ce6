"""Measures how clusters on slow machines replace their leader, and whether they keep the new one.

usage: election_runs.py SECONDS [CASE...]
"""

import collections
import concurrent.futures
import sys
import time

from botocore.exceptions import ClientError
from support.cluster import SETTLE_SECONDS
from support.node import eventually
from support.slow_machines import slow_cluster

MAX_OUTAGE_SECONDS = 20
CASES = {
    "sync-250ms": {"sync_ms": 250},
    "sync-1s": {"sync_ms": 1000},
    "distance-150ms": {"round_trip_ms": 150},
    "distance-150ms-five": {"round_trip_ms": 150, "size": 5},
    "both": {"sync_ms": 1000, "round_trip_ms": 150},
    "distance-400ms": {"round_trip_ms": 400, "election_timeout": "2s"},
}


def succeeds(call, **parameters):
    try:
        call(**parameters)
    except ClientError:
        return False
    return True


def replace_leader(cluster):
    """Kills the leader, and returns the seconds until all other members encrypt again."""
    leader = cluster.await_leader()
    key = leader.client().create_key()["KeyMetadata"]["KeyId"]
    clients = [node.client() for node in cluster.others(leader)]
    leader.kill()
    killed_at = time.monotonic()
    eventually(
        lambda: all(succeeds(kms.encrypt, KeyId=key, Plaintext=b"x") for kms in clients),
        SETTLE_SECONDS,
        cluster.describe,
    )
    return time.monotonic() - killed_at


def call_for(seconds, cluster):
    """Encrypts and creates keys through each member, side by side. Counts the calls by success."""
    key = cluster.running[0].client().create_key()["KeyMetadata"]["KeyId"]
    end, results = time.monotonic() + seconds, []

    def repeat(call, **parameters):
        while time.monotonic() < end:
            results.append(succeeds(call, **parameters))
            time.sleep(0.5)

    with concurrent.futures.ThreadPoolExecutor(2 * len(cluster.running)) as pool:
        clients = [node.client() for node in cluster.running]
        callers = [pool.submit(repeat, kms.create_key) for kms in clients]
        callers += [pool.submit(repeat, kms.encrypt, KeyId=key, Plaintext=b"x") for kms in clients]
        for caller in callers:
            caller.result()
    return collections.Counter(results)


def measure(case, seconds):
    """Prints the figures of a case, and returns whether they are within the limits."""
    with slow_cluster(**CASES[case]) as cluster:
        outage = replace_leader(cluster)
        term = cluster.await_leader().status()["Term"]
        calls = call_for(seconds, cluster)
        elections = cluster.await_leader().status()["Term"] - term
    print(
        f"{case}: served again after {outage:.1f} s; in the next {seconds} s, {elections} "
        f"elections, and {calls[False]} of {calls.total()} calls failed",
        flush=True,
    )
    return outage <= MAX_OUTAGE_SECONDS and not elections and not calls[False]


def main(seconds, *cases):
    if unknown := set(cases) - set(CASES):
        sys.exit(f"There is no case {min(unknown)}. The cases: {', '.join(CASES)}")
    # The clusters wait most of the time, so they can run side by side.
    with concurrent.futures.ProcessPoolExecutor(len(CASES)) as pool:
        runs = [pool.submit(measure, case, int(seconds)) for case in cases or CASES]
        return 0 if all([run.result() for run in runs]) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

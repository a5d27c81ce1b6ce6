"""Compares the processor time that production nodes take for Encrypt with that of a release.

The machine's speed changes, so the two take turns in short rounds, and the result is the median of
the rounds' ratios. The release's `keystead bench` calls both, as fast as they answer. Prints one
line for each size of cluster.
"""

import argparse
import json
import sys
from contextlib import ExitStack
from statistics import median

from .aws import account_root
from .cluster import REGION, Cluster
from .system import FAILURES, HOST, MeterError, processor_seconds, run

NO_QUOTA = "[[request_quota]]\nsymmetric = 1000000\n"
SIZES = {1: "one node", 3: "three nodes"}


class Side:
    """A cluster of one program, and the client that calls all its nodes."""

    def __init__(self, stack: ExitStack, program: str, size: int, client: list[str]) -> None:
        self.cluster = Cluster(stack, program, size, NO_QUOTA)
        self.cluster.start()
        endpoints = [f"--endpoint-url=http://{HOST}:{node.port}" for node in self.cluster.nodes]
        self.client = [*client, *endpoints, f"--key={account_root(self.cluster).create_key()}"]

    def used_seconds(self) -> float:
        return sum(processor_seconds(node.process.pid) for node in self.cluster.nodes)

    def measure(self) -> float:
        """Runs the client once. Returns the microseconds of all nodes for one call."""
        before = self.used_seconds()
        printed = run(*self.client, variables={**self.cluster.exports, "AWS_REGION": REGION})
        used, report = self.used_seconds() - before, json.loads(printed)
        if report["Failed"]:
            raise MeterError(f"calls to {self.cluster.program} failed: {report['Failed']}")
        return used * 1e6 / int(report["Succeeded"])


def compare(own: Side, released: Side, rounds: int) -> str:
    times: dict[Side, list[float]] = {own: [], released: []}
    # The warm-up.
    for side in times:
        side.measure()
    for number in range(rounds):
        for side in (released, own) if number % 2 else (own, released):
            times[side].append(side.measure())
    ratio = median(new / old for new, old in zip(times[own], times[released], strict=True))
    return (
        f"{median(times[own]):.1f} µs, the release {median(times[released]):.1f} µs, "
        f"ratio {ratio:.2f}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench time", description=__doc__)
    parser.add_argument("--program", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--released", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--nodes", type=int, choices=SIZES, help="only this size")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--seconds", type=int, default=1)
    parser.add_argument("--connections", type=int, default=32)
    given = parser.parse_args()
    if given.rounds < 1:
        parser.error("--rounds must be at least 1")
    client = [given.released, "bench", "encrypt", "--output=json"]
    client += [f"--seconds={given.seconds}", f"--connections={given.connections}"]
    for size in [given.nodes] if given.nodes else SIZES:
        try:
            with ExitStack() as stack:
                own = Side(stack, given.program, size, client)
                released = Side(stack, given.released, size, client)
                print(f"{SIZES[size]}: {compare(own, released, given.rounds)}", flush=True)
        except FAILURES as error:
            sys.exit(f"error: {SIZES[size]}: {error}")


if __name__ == "__main__":
    main()

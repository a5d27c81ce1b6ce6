"""Counts what one request costs a production node, and fails if that exceeds a budget.

After a warm-up, callgrind counts a short run and a long one. Their difference is divided by that of
the requests, so the cost of reading the counters cancels out. Prints one line for each case.
"""

import argparse
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

from . import budgets
from .callgrind import Callgrind, launcher, read_counts
from .cases import CASES, CONNECTIONS, Case, Load
from .cluster import Cluster
from .system import FAILURES, wait_for

WARM_UP_ROUNDS, SHORT_ROUNDS = 30, 5


def measure(program: str, case: Case, keep: Path | None) -> dict[str, float]:
    """Returns the counts for one request on a new node. Copies the long run's files to `keep`."""
    with ExitStack() as stack:
        cluster = Cluster(stack, program, settings=case.audit_settings, tls=case.over_grpc)
        [node] = cluster.nodes
        cluster.start(launcher(node.folder))
        load, callgrind = Load(cluster, case), Callgrind(node.folder, node.process.pid)
        callgrind.start_counting()
        lengths = WARM_UP_ROUNDS, SHORT_ROUNDS, SHORT_ROUNDS + case.requests // CONNECTIONS
        dumps = []
        # All is signed beforehand, because the node's timers count while it waits.
        for rounds in [load.prepare(length) for length in lengths]:
            load.send(rounds)
            wait_for("the packing of the audit trail", node.is_packed)
            dumps.append(callgrind.dump())
        if keep:
            keep.mkdir(parents=True, exist_ok=True)
            for path in dumps[-1]:
                shutil.copy(path, keep)
        short, long = map(read_counts, dumps[1:])
        return {what: (long[what] - short[what]) / case.requests for what in long}


def describe(counts: dict[str, float]) -> str:
    return ", ".join(f"{n:,.{0 if n >= 1000 else 1}f} {what}" for what, n in counts.items())


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench cost", description=__doc__)
    parser.add_argument("--program", required=True, help=argparse.SUPPRESS)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=", ".join(CASES))
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="for callgrind's files")
    given = parser.parse_args()
    if unknown := [name for name in given.cases if name not in CASES]:
        parser.error(f"there is no case {unknown[0]}; the cases are {', '.join(CASES)}")
    allowed, errors = budgets.read(), []
    for name in given.cases or CASES:
        try:
            counts = measure(given.program, CASES[name], given.keep and given.keep / name)
        except FAILURES as error:
            errors.append(f"{name}: {error}")
            continue
        print(f"{name}: {describe(counts)}", flush=True)
        errors += [f"{name}: {message}" for message in budgets.violations(counts, allowed[name])]
    if errors:
        sys.exit("\n".join(f"error: {error}" for error in errors))


if __name__ == "__main__":
    main()

"""Measures three nodes as people run them, beside a release and beside OpenBao.

The machine's speed changes, so the sides take turns in short rounds. Each figure is the median of
the rounds, with their lowest and highest in brackets. Ratios are taken within a round.
"""

import argparse
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from statistics import median

from . import wrk
from .delay import delayed_port
from .openbao import OpenBao
from .production_site import Site
from .system import FAILURES, MeterError, processor_seconds

ROWS = ["kept", "many-connections", "new-connections", "distant", "changes", "half-load", "flood"]
OWN, RELEASE, OPENBAO = "this build", "the release", "OpenBao"
CONNECTIONS_PER_NODE, MANY_CONNECTIONS_PER_NODE = 11, 100
# Busy processors make it longer.
ROUND_TRIP_SECONDS = 0.002
FLOOD_CONNECTIONS, RATE_BESIDE_FLOOD = 8, 500
# A p99 needs longer rounds than a rate. So do many connections, because of their handshakes.
LONG_ROUND_FACTOR = 3
# There is one for each processor. All other threads of a node are unique, or are rarely busy.
WORKER_THREADS = "tokio"

Figures = dict[str, float]


def thread_nanoseconds(pids: list[int]) -> Counter[str]:
    """Returns the processor time of the threads of all nodes, by their names."""
    used: Counter[str] = Counter()
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with suppress(OSError):
            nanoseconds = int((task / "schedstat").read_text().split()[0])
            used[(task / "comm").read_text().strip()] += nanoseconds
    return used


def context_switches(pids: list[int]) -> Counter[str]:
    """Returns how often each thread of all nodes has got a processor, by the id of the thread."""
    switches: Counter[str] = Counter()
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with suppress(OSError):
            switches[task.name] = int((task / "schedstat").read_text().split()[2])
    return switches


def full_load(side: Site | OpenBao, seconds: int, row: str) -> Figures:
    request = side.change() if row == "changes" and isinstance(side, Site) else side.request()
    if row == "new-connections":
        request = wrk.on_new_connection(request)
    connections = MANY_CONNECTIONS_PER_NODE if row == "many-connections" else CONNECTIONS_PER_NODE
    before, threads_before = sum(map(processor_seconds, side.pids)), thread_nanoseconds(side.pids)
    switches_before = context_switches(side.pids)
    with wrk.load(side.ports, request, connections, seconds) as totals:
        pass
    used = sum(map(processor_seconds, side.pids)) - before
    if totals.refused or not totals.answered:
        raise MeterError(f"{totals.refused} of {totals.answered} calls were refused")
    figures = {"calls/s": totals.per_second, "µs for a call": used * 1e6 / totals.answered}
    if isinstance(side, Site):
        threads = thread_nanoseconds(side.pids) - threads_before
        unique = [time for name, time in threads.items() if not name.startswith(WORKER_THREADS)]
        figures["% in the busiest thread"] = 100 * max(unique) / (used * 1e9)
        switches = context_switches(side.pids) - switches_before
        figures["context switches for a call"] = switches.total() / totals.answered
    return figures


def start_bare_server(stack: ExitStack, harness: str) -> str:
    """Starts hyper with a fixed response of Encrypt's size, without TLS. Returns its URL."""
    command = [harness, "bare-server", "--body=400", "--header=100"]
    server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    stack.callback(server.kill)
    return f"http://{server.stdout.readline().strip() if server.stdout else ''}"


def at_half_load(side: Site, client: str, seconds: int, bare_server: str) -> Figures:
    """The greatest rate is that of the client which then measures, because it shares the cores."""
    rate = int(side.bench(client, seconds)["PerSecond"] / 2)
    own, bare = side.p99(client, rate, seconds), side.p99(client, rate, seconds, [bare_server])
    return {"calls/s": rate, "p99 in ms": own, "hyper's p99 in ms": bare, "factor": own / bare}


def beside_flood(side: Site, client: str, seconds: int) -> Figures:
    measure = partial(side.p99, client, RATE_BESIDE_FLOOD, seconds)
    quiet = measure()
    with wrk.load(side.ports[:1], side.large_request(), FLOOD_CONNECTIONS, seconds + 2) as flood:
        flooded = measure()
    if not flood.answered or flood.refused != flood.answered:
        raise MeterError(f"{flood.refused} of {flood.answered} large requests were refused")
    figures = {"quiet p99 in ms": quiet, "p99 in ms": flooded}
    return figures | {"factor": flooded / quiet, "large requests/s": flood.per_second}


def compare[Side: Site | OpenBao](
    row: str, sides: Mapping[str, Side], measure: Callable[[Side], Figures], rounds: int
) -> None:
    # The warm-up.
    for side in sides.values():
        measure(side)
    results: dict[str, list[Figures]] = {name: [] for name in sides}
    for number in range(rounds):
        for name in reversed(results) if number % 2 else results:
            results[name].append(measure(sides[name]))
    for name, all_rounds in results.items():
        for unit in all_rounds[0]:
            values = [one[unit] for one in all_rounds]
            print(f"{row}, {unit}, {name}: {spread(values)}", flush=True)
            if name != OWN:
                ratios = [own[unit] / its for own, its in zip(results[OWN], values, strict=True)]
                print(f"{row}, {unit}, times {name}: {spread(ratios)}", flush=True)


def spread(values: list[float]) -> str:
    digits = 0 if median(values) >= 100 else 1 if median(values) >= 10 else 2
    return "{:,.{n}f} ({:,.{n}f} to {:,.{n}f})".format(
        median(values), min(values), max(values), n=digits
    )


def measure_row(row: str, given: argparse.Namespace) -> None:
    with ExitStack() as stack:

        def route(port: int) -> int:
            return delayed_port(stack, port, ROUND_TRIP_SECONDS) if row == "distant" else port

        programs = {OWN: given.program, RELEASE: given.released}
        sites = {name: Site(stack, program, route) for name, program in programs.items() if program}
        how = {"client": given.program, "seconds": LONG_ROUND_FACTOR * given.seconds}
        if row == "flood":
            return compare(row, sites, partial(beside_flood, **how), given.rounds)
        if row == "half-load":
            how["bare_server"] = start_bare_server(stack, given.harness)
            return compare(row, sites, partial(at_half_load, **how), given.rounds)
        sides: dict[str, Site | OpenBao] = dict(sites)
        if not given.without_openbao and row not in ("many-connections", "changes"):
            sides[OPENBAO] = OpenBao(stack, given.openbao, route)
        seconds = how["seconds"] if row == "many-connections" else given.seconds
        load = partial(full_load, seconds=seconds, row=row)
        return compare(row, sides, load, given.rounds)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench production", description=__doc__)
    for name in "--program", "--openbao", "--harness":
        parser.add_argument(name, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--released", help=argparse.SUPPRESS)
    parser.add_argument("--without-openbao", action="store_true")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument(
        "rows", nargs="*", metavar="ROW", help=f"of {', '.join(ROWS)}; default: all"
    )
    given = parser.parse_args()
    if given.rounds < 1 or given.seconds < 1 or not set(given.rows) <= set(ROWS):
        parser.error("a row is unknown, or --rounds or --seconds is below 1")
    for row in given.rows or ROWS:
        try:
            measure_row(row, given)
        except FAILURES as error:
            sys.exit(f"error: {row}: {error}")


if __name__ == "__main__":
    main()

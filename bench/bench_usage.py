"""`key usage` and the key's page after many real calls in 30 days, beside 10,000.

Prints one line of figures for each row of docs/reference/performance.md, and fails if an aim is
missed.
"""

import argparse
import contextlib
import json
import pathlib
import statistics
import sys
import tempfile
import time
from datetime import UTC, datetime, timedelta
from unittest import mock

from support.audit_answers import console, key_usage, shifted
from support.audit_trail import keystead, output, started
from support.node import Server
from support.people import new_user
from support.policies import allow

FEW, DAYS, ROUNDS, MAX_RATIO = 10_000, 30, 100, 2
ALIAS, RARE = "alias/busy", "once-on-the-first-day"


def call_until(shell, calls):
    while (left := calls - key_usage(shell, ALIAS)[0]) > 0:
        pace = ["--rate", str(max(left, 64))] if left < 50_000 else []
        seconds = str(min(30, 1 + left // 100_000))
        load = ["--key", ALIAS, "--connections", "64", "--seconds", seconds, *pace]
        output(keystead("bench", *load, env=shell))


def fill(folder, calls):
    """Returns a stopped node that has answered the same share of the calls on each day."""
    server = Server(folder, {"audit": {"rotate_at": "100MiB"}})
    for day in range(DAYS):
        ago = timedelta(days=DAYS - 1 - day)
        server.environment = shifted(-int(ago.total_seconds()))
        with started(server if day else server.initialise()):
            if not day:
                with mock.patch("botocore.auth.get_current_datetime") as now:
                    now.return_value = datetime.now(UTC) - ago
                    key = server.client().create_key()["KeyMetadata"]["KeyId"]
                    server.client().create_alias(AliasName=ALIAS, TargetKeyId=key)
                    rare = new_user(server, allow("kms:Encrypt"), name=RARE)
                    rare.client().encrypt(KeyId=key, Plaintext=b"x")
            call_until(server.shell(**server.environment), calls * (day + 1) // DAYS)
    return server


def ways_to_ask(server, get):
    def command():
        text = output(keystead("key", "usage", ALIAS, "--output", "json", env=server.shell()))
        assert [row["Uses"] for row in json.loads(text)["Usage"] if RARE in row["Principal"]] == [1]

    def page():
        callers = get(f"key?id={ALIAS}").partition('id="usage"')[2].partition("</table>")[0]
        assert RARE in callers and "may be missing" not in callers

    return command, page


def milliseconds(ask):
    began = time.perf_counter()
    ask()
    return (time.perf_counter() - began) * 1000


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=10_000_000)
    sizes, ratios = (FEW, parser.parse_args().calls), []
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        servers = [fill(folder / str(calls), calls) for calls in sizes]
        shells = [stack.enter_context(started(server)).shell() for server in servers]
        pages = [stack.enter_context(console(shell)) for shell in shells]
        few, many = (key_usage(shell, ALIAS)[0] for shell in shells)
        for pair in zip(*map(ways_to_ask, servers, pages, strict=True), strict=True):
            rounds = [list(map(milliseconds, pair)) for _ in range(ROUNDS)]
            short, long = map(statistics.median, zip(*rounds, strict=True))
            ratios.append(long / short)
            print(
                f"{long / short:.2f}: {long:.1f} ms with {many:,} calls, {short:.1f} with {few:,}"
            )
    return 1 if max(ratios) > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())

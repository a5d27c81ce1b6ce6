"""What the archive costs; `scripts/bench archive` runs it. Prints a line for each figure."""

import argparse
import contextlib
import http.client
import json
import os
import shutil
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from support import archive_sites, object_store
from support.node import binary, clean_environment

CONNECTIONS = 32
ENCRYPT = "Encrypt", {"Plaintext": "A" * 44}
CHANGE = "UpdateKeyDescription", {"Description": "changed"}
MIN_RATE, MAX_RESTORE_RATIO = 0.95, 12


class Caller:
    """Repeats signed requests in rounds, one on each connection, at little cost of its own."""

    def __init__(self, cluster, connections=CONNECTIONS):
        self.cluster = cluster
        kms = cluster.nodes[0].client()
        self.keys = [archive_sites.new_key(kms) for _ in range(connections)]

    def rate(self, operation, parameters, calls):
        node, wires = self.cluster.await_leader(), []
        context = ssl.create_default_context(cafile=node.authority)
        with contextlib.ExitStack() as stack:
            for key in self.keys:
                body = json.dumps(parameters and parameters | {"KeyId": key}).encode()
                headers = dict(node.sign(f"TrentService.{operation}", body).headers)
                headers |= {"Host": f"localhost:{node.port}", "Content-Length": len(body)}
                head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
                connection = http.client.HTTPSConnection("localhost", node.port, context=context)
                stack.enter_context(contextlib.closing(connection)).connect()
                wires.append((connection.sock, f"POST / HTTP/1.1\r\n{head}\r\n".encode() + body))
            began, rounds = time.monotonic(), -(-calls // len(wires))
            for _ in range(rounds):
                for wire, request in wires:
                    wire.sendall(request)
                for wire, _ in wires:
                    reply = wire.recv(16384)
                    assert reply.startswith(b"HTTP/1.1 200"), reply
            return rounds * len(wires) / (time.monotonic() - began)


def in_turn(callers, call, calls, rounds):
    """The median rate of each of two callers, and the median of their ratios."""
    pairs = []
    for number in range(rounds):
        order = 1 if number % 2 else -1
        rates = []
        for caller in callers[::order]:
            rates.append(caller.rate(*call, calls))
            # The last segments must not slow the other side.
            time.sleep(1)
        pairs.append(rates[::order])
        print(call[0], [round(rate) for rate in pairs[-1]], file=sys.stderr)
    medians = [statistics.median(side) for side in zip(*pairs, strict=True)]
    return *medians, statistics.median(second / first for first, second in pairs)


def verify(cluster):
    return json.loads(cluster.nodes[0].done("backup", "verify", cluster.place, "--output", "json"))


def rates(store, folder, rounds):
    with (
        object_store.archiving(store, folder, archive=False) as plain,
        object_store.archiving(store, folder, archive_before_use=True) as strict,
    ):
        callers = [Caller(plain), Caller(strict)]
        for node in strict.nodes:
            archive_sites.until(node, lambda place: place["RestoredAgeSeconds"] is not None)
        # A store that has just started lets uploads wait, which may leave gaps.
        gaps, ratios = verify(strict)["Gaps"], []
        for call, calls in (ENCRYPT, 20_000), (CHANGE, 6_000):
            _, rate, ratio = in_turn(callers, call, calls, rounds)
            print(f"{rate:.0f}/s, {ratio:.2f} of the rate without it")
            ratios.append(ratio)
        before, after, _ = in_turn([Caller(plain, 1), Caller(strict, 1)], ("CreateKey", {}), 250, 5)
        print(f"{1000 / after:.1f} ms, {1000 / after - 1000 / before:.1f} ms more")
        # The figures count only if the archive has kept up.
        found = verify(strict)
        assert (found["Gaps"], found["Keys"]) == (gaps, CONNECTIONS + 1 + 250 * 5), found
    return min(ratios) >= MIN_RATE


def restores(folder, changes):
    with archive_sites.archiving(folder) as cluster:
        [node], caller, seconds = cluster.nodes, Caller(cluster, 100), []
        for tenth in range(10):
            caller.rate(*CHANGE, changes // 10)
            archive_sites.await_archived(node)
            if tenth == 0:
                shutil.copytree(cluster.place, folder / "tenth")
        assert len(list(cluster.place.glob("archive-*/bases/*"))) == 1, "the archive fell behind"
        for place in [folder / "tenth", cluster.place] * 3:
            archive_sites.lose_site(cluster)
            command = binary(), "backup", "restore", place, "--yes", "--config", node.configuration
            command += ("--replace-original",)
            # The disk must not still be busy with the round before.
            os.sync()
            began = time.monotonic()
            subprocess.run(command, env=clean_environment(), stdout=sys.stderr, check=True)
            seconds.append(time.monotonic() - began)
        described = node.start().client().describe_key(KeyId=caller.keys[0])
        assert described["KeyMetadata"]["Description"] == "changed"
    print("restores", [round(each, 1) for each in seconds], file=sys.stderr)
    short, long = statistics.median(seconds[::2]), statistics.median(seconds[1::2])
    times = f"{changes // 10:,} changes in {short:.1f} s, {changes:,} in {long:.1f} s"
    print(f"{times}: {long / short:.1f} times as long")
    return long / short <= MAX_RESTORE_RATIO


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--changes", type=int, default=1_000_000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        with object_store.seaweed(Path(name)) as store:
            is_cheap = rates(store, Path(name), arguments.rounds)
        is_linear = restores(Path(name), arguments.changes)
    return 0 if is_cheap and is_linear else 1


if __name__ == "__main__":
    sys.exit(main())

"""KMIP beside PyKMIP's server, and Locate among many objects. `scripts/bench kmip` runs this.

One client program sends the same messages to both servers, over TLS and with durable storage.
Prints one line for each figure, and fails if an aim is missed.
"""

import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import re
import statistics
import sys
import tempfile
import time

from protocols.kmip.kmip_site import enrol, pykmip_server, site
from protocols.kmip.ttlv import Connection, aes_key, attribute, identifier, item, message, name

MIN_SPEEDUP, MAX_GROWTH = 20, 2
CONNECTIONS, ROUNDS, SECONDS = 16, 3, 3
FEW, BATCH = 1000, 100
SUCCESS = item("RESULT_STATUS", 0, 5).encode()
USES = attribute("Cryptographic Usage Mask", 12)
# The signed trail stays. Only the tests' copy of it as a file of JSON is discarded.
SETTINGS = {"audit": {"path": "/dev/null"}, "quotas": {"stored_keys_per_key": 1_000_000}}
# PyKMIP's default.
VERSION = (1, 2)


def rate(wires, request):
    """Returns the successful requests per second. PyKMIP refuses some concurrent writers."""
    began = time.perf_counter()

    def work(wire):
        count = 0
        while time.perf_counter() < began + SECONDS:
            count += SUCCESS in wire.exchange(request)
        return count

    with concurrent.futures.ThreadPoolExecutor(len(wires)) as pool:
        return sum(pool.map(work, wires)) / (time.perf_counter() - began)


def compare(node, client, port):
    """Returns the ratios of Get and Create. Each server has its better number of connections."""
    with contextlib.ExitStack() as stack:
        servers = [
            [stack.enter_context(Connection(one, *client.files)) for _ in range(CONNECTIONS)]
            for one in (node.kmip_port, port)
        ]
        ids = [
            wires[0].call("CREATE", *aes_key(USES), version=VERSION)["UNIQUE_IDENTIFIER"]
            for wires in servers
        ]
        ratios = []
        for operation, payloads in (
            ("GET", [[identifier(uid)] for uid in ids]),
            ("CREATE", [aes_key(USES)] * 2),
        ):
            requests = [message((operation, payload), version=VERSION) for payload in payloads]
            rounds = [
                [
                    [rate(wires[:count], request) for count in (1, CONNECTIONS)]
                    for wires, request in zip(servers, requests, strict=True)
                ]
                for _ in range(ROUNDS)
            ]
            (ours_alone, ours), (theirs_alone, theirs) = (
                [statistics.median(one[server][count] for one in rounds) for count in (0, 1)]
                for server in (0, 1)
            )
            ratios.append(max(ours, ours_alone) / max(theirs, theirs_alone))
            print(
                f"{operation.title()}: {ratios[-1]:.1f} times PyKMIP's rate. "
                f"With 1 and {CONNECTIONS} connections, "
                f"{ours_alone:,.0f} and {ours:,.0f} per second, "
                f"against {theirs_alone:,.0f} and {theirs:,.0f}"
            )
        return ratios


def name_of(batch, place):
    return f"key-{batch:07}-{place:02}"


def fill(node, client, objects):
    template = message(
        *[("CREATE", aes_key(USES, name(name_of(0, place)))) for place in range(BATCH)]
    )

    def work(first):
        with client.connect(node) as wire:
            for batch in range(first, objects // BATCH, 64):
                response = wire.exchange(template.replace(b"key-0000000", b"key-%07d" % batch))
                if response.count(SUCCESS) != BATCH:
                    raise RuntimeError(f"Create failed: {response[-500:]!r}")

    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        list(pool.map(work, range(64)))


def locate_seconds(wire, objects):
    text = name_of(random.randrange(objects // BATCH), random.randrange(BATCH))
    request, began = message(("LOCATE", [name(text)])), time.perf_counter()
    response, seconds = wire.exchange(request), time.perf_counter() - began
    if response.count(identifier("").encode()[:4]) < 1:
        raise RuntimeError(f"Locate has not found {text}")
    return seconds


def resident_bytes(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024


def scale(node, objects):
    """Returns how many times as long Locate takes among many objects."""
    few, many = enrol(node, "few"), enrol(node, "many")
    fill(node, few, FEW)
    before = resident_bytes(node)
    fill(node, many, objects)
    each = (resident_bytes(node) - before) / objects
    with few.connect(node) as of_few, many.connect(node) as of_many:
        times = [
            (locate_seconds(of_few, FEW), locate_seconds(of_many, objects)) for _ in range(3000)
        ]
    small, large = map(statistics.median, zip(*times, strict=True))
    print(
        f"Locate by name: {large * 1000:.2f} ms among {objects:,} objects, "
        f"{large / small:.2f} times that among {FEW:,}"
    )
    print(f"memory: {each:,.0f} bytes for each object")
    return large / small


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=1_000_000)
    objects = parser.parse_args().objects
    with (
        site(SETTINGS, size=1) as cluster,
        tempfile.TemporaryDirectory() as folder,
    ):
        [node] = cluster.nodes
        client = enrol(node, "bench")
        with pykmip_server(cluster, client, pathlib.Path(folder)) as port:
            ratios = compare(node, client, port)
        growth = scale(node, objects)
    if min(ratios) < MIN_SPEEDUP or growth > MAX_GROWTH:
        sys.exit("KMIP misses an aim")


if __name__ == "__main__":
    main()

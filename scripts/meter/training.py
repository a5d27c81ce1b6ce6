"""Gives an instrumented program the work of a cluster, for profile-guided optimisation.

The compiler makes code small instead of fast if it runs only a few times here. So this has each
kind of work whose speed matters: requests, changes, a start with many keys, the trail, and files.
"""

import argparse
import sys
from contextlib import ExitStack

from .aws import account_root
from .cases import CASES, Load
from .cluster import REGION, Cluster
from .processor_time import NO_QUOTA
from .system import FAILURES, HOST, run

ROUNDS = 1000
OPERATIONS = ["encrypt", "decrypt", "generate-data-key", "sign", "generate-mac"]
# A small trail has small segments, so the nodes pack them.
SETTINGS = f'max_size = "256MiB"\n{NO_QUOTA}'


def send_cases(cluster: Cluster) -> None:
    for case in CASES.values():
        if cluster.tls or not case.over_grpc:
            load = Load(cluster, case)
            load.send(load.prepare(ROUNDS))


def run_commands(cluster: Cluster) -> None:
    urls = [f"http://{HOST}:{node.port}" for node in cluster.nodes]
    variables = {**cluster.exports, "AWS_REGION": REGION, "AWS_ENDPOINT_URL": urls[0]}

    def command(*words: str) -> None:
        run(cluster.program, *words, folder=cluster.folder, variables=variables)

    for operation in OPERATIONS:
        command("bench", operation, "--seconds=2", *(f"--endpoint-url={url}" for url in urls))
    key = account_root(cluster).create_key()
    (cluster.folder / "plain").write_bytes(bytes(64 << 20))
    command("encrypt", "--key", key, "--out", "encrypted", "plain")
    command("decrypt", "--out", "decrypted", "encrypted")
    config = f"--config={cluster.nodes[0].config}"
    command("audit", "search", config, "--limit=10000")
    command("audit", "verify", config)


def train(program: str, size: int, tls: bool) -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, program, size, SETTINGS, tls)
        cluster.start()
        send_cases(cluster)
        if not tls:
            run_commands(cluster)
        if size > 1:
            # The first node has led so far. Now it forwards its changes.
            cluster.nodes[0].stop()
            cluster.nodes[0].start(stack, [program])
            load = Load(cluster, CASES["TagResource"])
            load.send(load.prepare(ROUNDS))
        # A program writes its counts only when it ends in good order.
        for node in cluster.nodes:
            node.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    program = parser.parse_args().program
    try:
        for size, tls in (1, False), (1, True), (3, False):
            train(program, size, tls)
    except FAILURES as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()

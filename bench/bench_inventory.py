"""bench_inventory.py PROGRAM: the inventory of many keys, beside that of a tenth of them.

A user with `SecurityAudit` asks a development node. Each key has an alias. Every tenth has a tag,
and is shared with another account.

Prints two lines of figures, and fails if an aim is missed.
"""

import argparse
import base64
import http.client
import itertools
import json
import os
import statistics
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager

from bench_console import node_with

MAX_SECONDS, MAX_GROWTH, MAX_SLOWDOWN = 30, 12, 2
ROUNDS, ENCRYPT_RATE = 5, 1000
STATEMENTS = [
    {"Effect": "Allow", "Principal": {"AWS": account}, "Action": action, "Resource": "*"}
    for account, action in [("000000000000", "kms:*"), ("444455556666", "kms:Decrypt")]
]
ACCOUNTS = ["--account=000000000000:test:test", "--account=444455556666:other:other"]
HEADERS = {
    "Content-Type": "application/x-amz-json-1.1",
    "X-Amz-Date": "20260101T000000Z",
    "Authorization": "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/kms/aws4_request, "
    f"SignedHeaders=host;x-amz-date;x-amz-target, Signature={'0' * 64}",
}


class Node:
    def __init__(self, program: str, endpoint: str, keys: int) -> None:
        self.program, self.keys = program, keys
        self.as_root = {
            "PATH": os.environ["PATH"],
            "AWS_ENDPOINT_URL": endpoint,
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
        }
        create = [program, "user", "create", "auditor", "--output=env"]
        create += ["--policy-arn=arn:aws:iam::aws:policy/SecurityAudit"]
        lines = subprocess.check_output(create, env=self.as_root, text=True).splitlines()
        self.as_auditor = self.as_root | dict(line.split("=", 1) for line in lines if "=" in line)

    def inventory(self) -> float:
        """Returns how many seconds it takes."""
        began = time.perf_counter()
        command = [self.program, "inventory", "--output=csv"]
        done = subprocess.run(command, env=self.as_auditor, capture_output=True, check=True)
        seconds = time.perf_counter() - began
        counts = done.stdout.count(b"alias/key-"), done.stdout.count(b"444455556666")
        if counts != (self.keys, self.keys // 10) or b"denied" in done.stdout:
            sys.exit(f"the inventory of {self.keys} keys has {counts} keys and shared keys")
        if seconds > 2 and b"Read " not in done.stderr:
            sys.exit("the inventory showed no progress")
        return seconds

    def encrypt_p99(self, seconds: int, during_inventory: bool) -> float:
        command = [self.program, "bench", "--key=alias/key-000001", "--output=json"]
        command += [f"--rate={ENCRYPT_RATE}", f"--seconds={seconds}"]
        with subprocess.Popen(command, env=self.as_root, stdout=subprocess.PIPE) as load:
            while during_inventory and load.poll() is None:
                self.inventory()
            report = json.loads(load.communicate()[0])
        if report["Failed"]:
            sys.exit(f"Encrypt failed: {report['Failed']}")
        return float(report["LatencyMilliseconds"]["p99"])


@contextmanager
def running(program: str, keys: int) -> Iterator[Node]:
    material = base64.b64encode(bytes(32)).decode()
    ids = [str(uuid.uuid4()) for _ in range(keys)]
    entry = f'[[key]]\nid = "{{}}"\nmaterial = "{material}"\naliases = ["alias/key-{{:06}}"]\n'
    seed = "".join(entry.format(key, number) for number, key in enumerate(ids))
    with node_with(program, "--seed", seed, "--lenient", *ACCOUNTS) as (endpoint, _):
        share_and_tag(endpoint, ids[::10])
        yield Node(program, endpoint, keys)


def share_and_tag(endpoint: str, keys: list[str]) -> None:
    """A lenient node does not check signatures."""
    changes: dict[str, dict[str, object]] = {
        "PutKeyPolicy": {"Policy": json.dumps({"Version": "2012-10-17", "Statement": STATEMENTS})},
        "TagResource": {"Tags": [{"TagKey": "team", "TagValue": "payments"}]},
    }
    with closing(http.client.HTTPConnection(endpoint.removeprefix("http://"))) as connection:
        for key, (operation, fields) in itertools.product(keys, changes.items()):
            headers = HEADERS | {"X-Amz-Target": f"TrentService.{operation}"}
            connection.request("POST", "/", json.dumps({"KeyId": key} | fields).encode(), headers)
            response = connection.getresponse()
            if (body := response.read()) and response.status != 200:
                sys.exit(f"{operation} failed: {body!r}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--keys", type=int, default=100_000)
    arguments = parser.parse_args()
    program, keys = arguments.program, arguments.keys
    with running(program, keys // 10) as few, running(program, keys) as many:
        times = [(few.inventory(), many.inventory()) for _ in range(ROUNDS)]
        small, large = map(statistics.median, zip(*times, strict=True))
        print(f"{large:.1f} s for {keys:,} keys: {large / small:.1f} times that of {keys // 10:,}")
        tails = [(many.encrypt_p99(5, False), many.encrypt_p99(5, True)) for _ in range(ROUNDS)]
        quiet, busy = map(statistics.median, zip(*tails, strict=True))
        print(f"p99 of {busy:.2f} ms: {busy / quiet:.2f} times that without an inventory")
    if large > MAX_SECONDS or large / small > MAX_GROWTH or busy / quiet > MAX_SLOWDOWN:
        sys.exit("the inventory misses an aim")


if __name__ == "__main__":
    main()

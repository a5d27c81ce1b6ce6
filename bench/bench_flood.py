"""bench_flood.py PROGRAM: one account's ListKeyAccess while another floods, beside a quiet node.

The flooding account has 6,000 principals and 16 connections. The other has 400 users.
"""

import argparse
import json
import statistics
import sys
import threading
import time
import urllib.error
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]
from bench_access import MANY, OWN, declared, document
from bench_console import node_with
from botocore import (  # type: ignore[import-not-found, import-untyped, unused-ignore]
    auth,
    awsrequest,
)

QUIET_ACCOUNT = "444455556666"
QUIET_USERS = 400
CONNECTIONS = 16
ROUNDS = 3
CALLS = 5
MAX_RATIO = 3
REGION = "us-east-1"
ANSWERED = "answered"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Account:
    """The root of an account of a development node, with one key."""

    def __init__(self, endpoint: str, access_key: str) -> None:
        session = boto3.Session(access_key, "test", region_name=REGION)
        self.endpoint = endpoint
        self.signer = auth.SigV4Auth(session.get_credentials(), "keystead", REGION)
        self.key = session.client("kms", endpoint_url=endpoint).create_key()["KeyMetadata"]["Arn"]

    def list_key_access(self) -> str:
        """Returns ANSWERED, or the code of the error."""
        body = json.dumps({"KeyId": self.key}).encode()
        headers = {
            "X-Amz-Target": "Keystead.ListKeyAccess",
            "Content-Type": "application/x-amz-json-1.1",
        }
        request = awsrequest.AWSRequest("POST", self.endpoint, headers, body)
        self.signer.add_auth(request)
        try:
            OPENER.open(urllib.request.Request(self.endpoint, body, dict(request.headers))).read()
        except urllib.error.HTTPError as error:
            return str(json.load(error)["__type"])
        return ANSWERED

    def timed_call(self) -> float:
        began = time.perf_counter()
        outcome = self.list_key_access()
        if outcome != ANSWERED:
            sys.exit(f"the quiet account got {outcome}")
        return time.perf_counter() - began

    def flood(self, stop: threading.Event) -> Counter[str]:
        outcomes: Counter[str] = Counter()
        while not stop.wait(0.1):
            outcomes[self.list_key_access()] += 1
        return outcomes


def accounts() -> str:
    policy = document(Action="kms:Decrypt", Resource="*")
    lines = [*declared(MANY), f'[[account]]\nid = "{QUIET_ACCOUNT}"']
    lines.append(f'[[account.policy]]\nname = "use"\ndocument = {policy}')
    for number in range(QUIET_USERS):
        lines.append(f'[[account.user]]\nname = "n{number}"\nattached_policies = ["use"]')
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    alone: list[float] = []
    flooded: list[float] = []
    outcomes: Counter[str] = Counter()
    roots = [f"--account={OWN}:test:test", f"--account={QUIET_ACCOUNT}:quiet:test"]
    with node_with(parser.parse_args().program, "--apply", accounts(), *roots) as (endpoint, _):
        loud = Account(endpoint, "test")
        quiet = Account(endpoint, "quiet")
        for _round in range(ROUNDS):
            alone += [quiet.timed_call() for _ in range(CALLS)]
            stop = threading.Event()
            with ThreadPoolExecutor(CONNECTIONS) as pool:
                floods = [pool.submit(loud.flood, stop) for _ in range(CONNECTIONS)]
                try:
                    time.sleep(0.5)
                    flooded += [quiet.timed_call() for _ in range(CALLS)]
                finally:
                    stop.set()
            for flood in floods:
                outcomes += flood.result()
    ratio = statistics.median(flooded) / statistics.median(alone)
    print(f"{ratio:.1f} times the {statistics.median(alone) * 1000:.0f} ms of a quiet node")
    print(f"slowest answer: {max(flooded) * 1000:.0f} ms; the flood: {dict(outcomes)}")
    if not outcomes[ANSWERED]:
        sys.exit("the flood caused no work")
    if ratio > MAX_RATIO:
        sys.exit(f"the answer takes more than {MAX_RATIO} times as long")


if __name__ == "__main__":
    main()

"""Signatures through the PKCS#11 module, beside direct calls. `scripts/bench pkcs11` runs this.

One local node serves both sides, with TLS and a user's access key. The direct calls are those of
`keystead cluster bench`: AWS JSON on eight connections. That client builds its input only once and
decodes no signature. The sides take turns at going first.
Prints one line for each figure, and fails if an aim is missed.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from protocols.pkcs11.guest import Key, compile_program, set_up, variables_of
from support.cluster import running
from support.node import binary
from support.people import new_user
from support.pkcs11_module import module_path
from support.policies import allow

MIN_RATIO = 0.8
MAX_START_MS = 100
THREADS = 8
STARTS = 21
SPECS = {"RSA-2048": "RSA_2048", "P-256": "ECC_NIST_P256", "Ed25519": "ECC_NIST_EDWARDS25519"}
# The signed trail stays. Only the tests' copy of it as a file of JSON is discarded.
# The default quotas are below the rates that a node reaches.
SETTINGS = {"audit": {"path": "/dev/null"}, "request_quota": [{"rsa": 10**6, "ecc": 10**6}]}
# `keystead cluster bench` learns a key's algorithm from DescribeKey.
ACTIONS = ["kms:Sign", "kms:GetPublicKey", "kms:DescribeKey"]


@dataclass
class Clients:
    """The two ways to sign with one key."""

    load_program: Path
    key: Key
    environment: dict[str, str]

    def direct_rate(self, seconds: int) -> float:
        command = [binary(), "cluster", "bench", "sign", f"--key={self.key.arn}", "--output=json"]
        command += [f"--connections={THREADS}", f"--seconds={seconds}"]
        report = json.loads(subprocess.check_output(command, env=self.environment))
        if report["Failed"]:
            sys.exit(f"direct calls have failed: {report['Failed']}")
        return float(report["PerSecond"])

    def module_rate(self, seconds: int) -> float:
        return self.run_load(str(THREADS), str(seconds))

    def run_load(self, *arguments: str) -> float:
        command = [self.load_program, module_path(), self.key.label, *arguments]
        return float(subprocess.check_output(command, env=self.environment))


def compare_rates(name: str, clients: Clients, rounds: int, seconds: int) -> float:
    """Returns the median ratio of the module's rate to that of direct calls in the same round."""
    module_rates: list[float] = []
    direct_rates: list[float] = []
    sides = [(module_rates, clients.module_rate), (direct_rates, clients.direct_rate)]
    for _ in range(rounds):
        for rates, measure in sides:
            rates.append(measure(seconds))
        sides.reverse()
    ratios = [module / direct for module, direct in zip(module_rates, direct_rates, strict=True)]
    ratio = statistics.median(ratios)
    print(
        f"{name} with {THREADS} threads: {ratio:.2f} of the rate of direct calls "
        f"(rounds {min(ratios):.2f} to {max(ratios):.2f}), "
        f"{statistics.median(module_rates):,.0f} beside "
        f"{statistics.median(direct_rates):,.0f} per second"
    )
    return ratio


def measure_start(name: str, clients: Clients) -> float:
    """Returns the median milliseconds of a process that loads the module, signs once and ends."""
    signature_times = []
    process_times = []
    for _ in range(STARTS):
        began = time.perf_counter()
        signature_times.append(clients.run_load())
        process_times.append((time.perf_counter() - began) * 1000)
    print(
        f"{name}, loading and signing once: {statistics.median(signature_times):.1f} ms "
        f"(at most {max(signature_times):.1f}), "
        f"and {statistics.median(process_times):.1f} ms for the whole process"
    )
    return statistics.median(process_times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=int, default=3)
    options = parser.parse_args()
    misses = []
    with running(SETTINGS, size=1) as cluster, tempfile.TemporaryDirectory() as folder:
        [node] = cluster.nodes
        load_program = compile_program(Path(__file__).with_name("pkcs11_load.c"), Path(folder))
        shell = node.shell(**variables_of(new_user(node, allow(ACTIONS))))
        for name, spec in SPECS.items():
            key = Key.create(node.client(), spec)
            variables = set_up(Path(folder) / f"{spec}.toml", key, shell)
            clients = Clients(load_program, key, shell | variables)
            if compare_rates(name, clients, options.rounds, options.seconds) < MIN_RATIO:
                misses.append(f"{name} has less than {MIN_RATIO} of the direct rate")
            if measure_start(name, clients) >= MAX_START_MS:
                misses.append(f"{name} takes {MAX_START_MS} ms or more for the first signature")
    if misses:
        sys.exit("; ".join(misses))


if __name__ == "__main__":
    main()

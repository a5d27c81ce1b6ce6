"""bench_files.py PROGRAM: encrypts and decrypts a large file, beside `age` and AWS's command.

Prints one line of figures for each row of docs/reference/performance.md, and fails if an aim is
missed.
"""

import argparse
import hashlib
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MEGABYTE = 1_000_000
MAX_MEMORY_MB = 50
# How many times as fast as these programs Keystead must be, without a signature.
AIMS = {"age": 1, "aws-encryption-cli": 3}
SUITE = "AES_256_GCM_HKDF_SHA512_COMMIT_KEY"
AWS = [str(Path(sys.executable).with_name("aws-encryption-cli")), "-S", "--output", "-"]

Command = list[str]


@contextmanager
def node(program: str) -> Iterator[None]:
    """Runs a development node, and puts its exports into this process's environment."""
    command = [program, "dev", "--ephemeral", "--listen", "127.0.0.1:0"]
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=quiet, text=True) as process:
        try:
            for line in process.stdout or []:
                os.environ.update(re.findall(r"^export (\w+)='(.*)'", line))
                if line.startswith("# Ready."):
                    break
            yield
        finally:
            process.terminate()


def measure(command: Command) -> tuple[float, float]:
    """Runs a command into a pipe. Returns its seconds and its peak memory in MB."""
    began = time.monotonic()
    timed = ["time", "--format", "%M", "--output", "memory", *command]
    with subprocess.Popen(timed, stdout=subprocess.PIPE) as process:
        subprocess.run(["cat"], stdin=process.stdout, stdout=subprocess.DEVNULL, check=True)
    if process.returncode != 0:
        sys.exit(f"{command} failed")
    return time.monotonic() - began, int(Path("memory").read_text()) * 1024 / MEGABYTE


def digest(command: Command) -> bytes:
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        hashed = hashlib.sha256()
        while process.stdout and (block := process.stdout.read(MEGABYTE)):
            hashed.update(block)
    return hashed.digest() if process.returncode == 0 else b""


def keystead_commands(program: str, arn: str, signs: bool) -> tuple[Command, Command]:
    return (
        [program, "encrypt", "--key", arn, *["--sign"] * signs, "plain", "--out", "-"],
        [program, "decrypt", "aws-encryption-cli", "--out", "-"],
    )


def commands(
    program: str, released: str | None, arn: str, signs: bool
) -> dict[str, tuple[Command, Command]]:
    """How each program encrypts and decrypts. It writes the file that has its name."""
    key = ["--wrapping-keys", f"key={arn}"]
    suite = ["--algorithm", SUITE + "_ECDSA_P384" * signs, "--frame-length", "65536"]
    pairs = {
        "Keystead": keystead_commands(program, arn, signs),
        "aws-encryption-cli": (
            [*AWS, "--encrypt", *key, *suite, "--input", "plain"],
            [*AWS, "--decrypt", *key, "--input", "Keystead"],
        ),
    }
    if not signs:
        identity = ["age", "--identity", "identity"]
        pairs["age"] = [*identity, "--encrypt", "plain"], [*identity, "--decrypt", "age"]
    if released:
        pairs["the release"] = keystead_commands(released, arn, signs)
    return pairs


def check_round_trips(pairs: dict[str, tuple[Command, Command]]) -> None:
    for name, (encrypt, _) in pairs.items():
        with Path(name).open("wb") as file:
            subprocess.run(encrypt, stdout=file, check=True)
    expected = digest(["cat", "plain"])
    for name, (_, decrypt) in pairs.items():
        if digest(decrypt) != expected:
            sys.exit(f"{name} does not decrypt the file")


def compare(contenders: dict[str, Command], rounds: int) -> tuple[dict[str, float], float]:
    """Returns the median seconds of each program, and Keystead's peak memory."""
    runs = defaultdict(list)
    for _ in range(rounds):
        for name, command in contenders.items():
            runs[name].append(measure(command))
    medians = {name: statistics.median(run[0] for run in runs[name]) for name in runs}
    return medians, max(run[1] for run in runs["Keystead"])


def run(program: str, released: str | None, megabytes: int, rounds: int) -> list[str]:
    """Prints the figures, and returns the aims that were missed."""
    with Path("plain").open("wb") as file:
        file.writelines(os.urandom(MEGABYTE) for _ in range(megabytes))
    subprocess.run(["age-keygen", "--output", "identity"], check=True, capture_output=True)
    created = subprocess.check_output([program, "key", "create", "--output", "json"])
    missed, memory = [], 0.0
    for signs in (False, True):
        pairs = commands(program, released, json.loads(created)["Arn"], signs)
        check_round_trips(pairs)
        os.sync()
        for direction in (0, 1):
            seconds, peak = compare({name: pairs[name][direction] for name in pairs}, rounds)
            own, memory = seconds.pop("Keystead"), max(memory, peak)
            of_release = seconds.pop("the release", None)
            ratios = ", ".join(f"{seconds[name] / own:.2f} times {name}" for name in seconds)
            if of_release:
                ratios += f". The release: {megabytes / of_release:,.0f} MB/s"
            print(f"{megabytes / own:,.0f} MB/s: {ratios}")
            missed += [name for name in AIMS if not signs and seconds[name] / own < AIMS[name]]
    print(f"{memory:.0f} MB")
    return missed + ["memory"] * (memory >= MAX_MEMORY_MB)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--released", type=os.path.abspath, help="a release to measure, too")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, node(arguments.program):
        os.chdir(folder)
        missed = run(arguments.program, arguments.released, arguments.megabytes, arguments.rounds)
    if missed:
        sys.exit(f"missed aims: {', '.join(missed)}")


if __name__ == "__main__":
    main()

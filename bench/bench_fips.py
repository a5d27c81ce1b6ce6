"""Prints Encrypt per second and the start of the FIPS build, beside the ordinary build."""

import json
import pathlib
import statistics
import subprocess
import tempfile
import time

from long.fips.builds import FIPS, ORDINARY
from support.node import Server

ROUNDS = 5
LOAD = ["bench", "encrypt", "--connections=32", "--seconds=8", "--output=json"]


def encrypt_rate(program: pathlib.Path) -> float:
    """The ordinary build is the client of both, so that only the node differs."""
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        server = Server(pathlib.Path(folder))
        server.program = program
        server.initialise().start()
        try:
            result = json.loads(subprocess.check_output([ORDINARY, *LOAD], env=server.shell()))
        finally:
            server.stop()
    assert not result["Failed"], result
    return float(result["PerSecond"])


def start_ms(program: pathlib.Path) -> float:
    began = time.monotonic()
    command = [str(program), "dev", "--ephemeral", "--listen=127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as node:
        assert node.stdout and any(line == b"# Ready.\n" for line in node.stdout)
        taken = time.monotonic() - began
        node.terminate()
    return taken * 1000


def main() -> None:
    rounds = [
        [measure(program) for measure in (encrypt_rate, start_ms) for program in (FIPS, ORDINARY)]
        for _ in range(ROUNDS)
    ]
    rate, usual_rate, start, usual_start = map(statistics.median, zip(*rounds, strict=True))
    ratios = sorted(one[0] / one[1] for one in rounds)
    print(
        f"Encrypt {rate:,.0f} beside {usual_rate:,.0f} per second, ratio {rate / usual_rate:.2f} "
        f"(rounds {ratios[0]:.2f} to {ratios[-1]:.2f}); "
        f"start {start:.0f} ms beside {usual_start:.0f} ms"
    )


main()

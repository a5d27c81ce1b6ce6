"""Repeats one HTTP request with wrk, which costs the shared processors little."""

import re
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from .system import ENVIRONMENT, HOST, PATIENCE_SECONDS, MeterError

SCRIPT = """
local text
function init(arguments) text = assert(io.open(arguments[1], "rb")):read("*a") end
function request() return text end
function done(summary)
  local errors = summary.errors
  local broken = errors.connect + errors.write + errors.timeout
  local line = "totals %d %d %d %d"
  print(line:format(summary.requests, errors.status, broken, summary.duration))
end
"""


@dataclass
class Totals:
    """What all connections have done. It is complete when the load has ended."""

    answered: int = 0
    # Those of the answers whose status is 400 or more.
    refused: int = 0
    per_second: float = 0


def on_new_connection(request: bytes) -> bytes:
    return request.replace(b"\r\n", b"\r\nconnection: close\r\n", 1)


@contextmanager
def load(ports: Sequence[int], request: bytes, connections: int, seconds: int) -> Iterator[Totals]:
    """Calls over TLS, with `connections` to each port. Waits for the end after the block."""
    totals = Totals()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (folder / "script.lua").write_text(SCRIPT)
        (folder / "request").write_bytes(request)
        options = ["-t1", f"-c{connections}", f"-d{seconds}", "--timeout=20", "-sscript.lua"]
        clients = [
            stack.enter_context(
                subprocess.Popen(
                    ["wrk", *options, f"https://{HOST}:{port}", "--", "request"],
                    cwd=folder,
                    env=ENVIRONMENT,
                    stdout=subprocess.PIPE,
                    text=True,
                )
            )
            for port in ports
        ]
        yield totals
        for client in clients:
            printed, _ = client.communicate(timeout=PATIENCE_SECONDS)
            found = re.search(r"^totals (\d+) (\d+) 0 (\d+)$", printed, re.MULTILINE)
            if not found:
                raise MeterError(f"wrk failed, or its connections broke: {printed[-300:]}")
            answered, refused, microseconds = map(int, found.groups())
            totals.answered += answered
            totals.refused += refused
            totals.per_second += answered * 1e6 / microseconds

"""bench_console.py PROGRAM: the console's list of keys with many keys, beside that with 100.

Prints one line of figures for each page, and fails if an aim is missed.
"""

import argparse
import base64
import http.cookiejar
import itertools
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

FEW, ROUNDS, MAX_RATIO = 100, 200, 2
# Each page, and how many keys it must show.
PAGES = {"keys": 50, "keys?q=key-000042": 1}


@contextmanager
def console(program: str, keys: int) -> Iterator[Callable[[str], str]]:
    """Runs a development node with so many keys, and gives a function that gets a page."""
    material = base64.b64encode(bytes(32)).decode()
    entry = f'[[key]]\nid = "{{}}"\nmaterial = "{material}"\naliases = ["alias/key-{{:06}}"]\n'
    with tempfile.TemporaryDirectory() as folder:
        seed = Path(folder, "seed.toml")
        seed.write_text("".join(entry.format(uuid.uuid4(), number) for number in range(keys)))
        command = [program, "dev", "--ephemeral", "--listen", "127.0.0.1:0", "--seed", str(seed)]
        quiet = subprocess.DEVNULL
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=quiet, text=True) as node:
            try:
                printed = itertools.takewhile(lambda line: line != "# Ready.\n", node.stdout or [])
                [link] = [line.split()[-1] for line in printed if "Console:" in line]
                cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
                opener = urllib.request.build_opener(cookies, urllib.request.ProxyHandler({}))
                opener.open(link).close()
                yield lambda page: opener.open(link.partition("login")[0] + page).read().decode()
            finally:
                node.terminate()


def milliseconds(get: Callable[[str], str], page: str) -> float:
    began = time.perf_counter()
    if get(page).count('href="key?id=') != PAGES[page]:
        sys.exit(f"{page} does not show {PAGES[page]} keys")
    return (time.perf_counter() - began) * 1000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--keys", type=int, default=100_000)
    arguments = parser.parse_args()
    ratios = []
    with console(arguments.program, FEW) as few, console(arguments.program, arguments.keys) as many:
        for page in PAGES:
            rounds = [(milliseconds(few, page), milliseconds(many, page)) for _ in range(ROUNDS)]
            small, large = (statistics.median(times) for times in zip(*rounds, strict=True))
            ratios.append(large / small)
            figure = f"{large:.1f} ms with {arguments.keys:,} keys"
            print(f"{figure}: {ratios[-1]:.2f} times that with {FEW}")
    if max(ratios) > MAX_RATIO:
        sys.exit(f"a page takes more than {MAX_RATIO} times as long")


if __name__ == "__main__":
    main()

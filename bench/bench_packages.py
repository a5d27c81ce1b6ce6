"""Measures released packages against their limits: see scripts/long packages.

measure.py FOLDER, where FOLDER has `moto_server` and `bao`. Prints three lines of figures.
"""

import contextlib
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request

from packager.release import Release
from support.containers import (
    FORMS,
    Machine,
    bash,
    file_of,
    first_encryption,
    first_encryption_by_image,
    run,
    stop_image,
)
from support.node import clean_environment, signed

ROUNDS = 5
IDLE_SECONDS = 6
URL = "http://127.0.0.1:4566"


def timed(work, *arguments):
    began = time.monotonic()
    work(*arguments)
    return time.monotonic() - began


def installations():
    seconds = {}
    for form in FORMS:
        with Machine() as machine:
            machine.prepare_for(form)
            seconds[form] = timed(first_encryption, machine, form)
    seconds["image"] = timed(first_encryption_by_image)
    stop_image()
    figure = ", ".join(f"{form} {took:.1f} s" for form, took in seconds.items())
    return figure, max(seconds.values()) <= 10


def sizes(program):
    image = int(bash("docker save keystead:latest | gzip | wc -c")) / 1e6
    release = Release(program, "", 0, {}, 0)
    archive = file_of("tar.gz").stat().st_size / 1e6
    figure = f"image {image:.1f} MB, archive {archive:.1f} MB; needs glibc {release.glibc}"
    is_portable = int(release.glibc.removeprefix("2.")) <= 28 and not release.needs_libstdcxx
    return figure, image <= 60 and is_portable


def start(command, request):
    """Milliseconds until the request succeeds, and resident MB a while later."""
    began = time.monotonic()
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with subprocess.Popen(command, env=clean_environment(), **quiet) as server:
        try:
            while not answers(request):
                assert server.poll() is None and time.monotonic() < began + 60, command
                time.sleep(0.002)
            took = time.monotonic() - began
            time.sleep(IDLE_SECONDS)
            status = pathlib.Path(f"/proc/{server.pid}/status").read_text()
        finally:
            server.terminate()
    return took * 1000, int(re.search(r"VmRSS:\s+(\d+)", status)[1]) * 1024 / 1e6


def answers(request):
    with contextlib.suppress(OSError), urllib.request.urlopen(request):
        return True
    return False


def starts(program, peers):
    call = signed(URL, "TrentService.ListKeys", b"{}")
    list_keys = urllib.request.Request(URL, call.body, dict(call.headers))
    address = URL.removeprefix("http://")
    bao = [peers / "bao", "server", "-dev", "-dev-no-store-token", f"-dev-listen-address={address}"]
    servers = {
        "Keystead": ([program, "dev", "--ephemeral", "--listen", address], list_keys),
        "moto": ([peers / "moto_server", "--port", address.partition(":")[2]], list_keys),
        "OpenBao": (bao, f"{URL}/v1/sys/health"),
    }
    rounds = [{name: start(*server) for name, server in servers.items()} for _ in range(ROUNDS)]
    medians = {
        name: [statistics.median(each[name][at] for each in rounds) for at in (0, 1)]
        for name in servers
    }
    figure = "; ".join(f"{name} {ms:.0f} ms, {mb:.1f} MB" for name, (ms, mb) in medians.items())
    ms, mb = medians["Keystead"]
    return figure, ms <= 100 and mb < 30


with tempfile.TemporaryDirectory() as folder:
    run("tar", "-xf", file_of("tar.gz"), "--strip-components=1", cwd=folder)
    unpacked = pathlib.Path(folder, "bin/keystead")
    results = [installations(), sizes(unpacked), starts(unpacked, pathlib.Path(sys.argv[1]))]
for figure, _ in results:
    print(figure)
sys.exit("\n".join(f"beyond its limit: {figure}" for figure, good in results if not good) or 0)

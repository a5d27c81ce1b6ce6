"""Measures an ordinary key while a proxy fails in every way; run by `scripts/long key-stores`.

Three phases alternate: no failing requests; failing requests at a second node, which shows what
sharing this machine with the proxy costs; and failing requests at the node that is measured.
"""

import concurrent.futures
import functools
import gc
import itertools
import multiprocessing
import os
import pathlib
import socket
import statistics
import sys
import tempfile
import threading
import time

from support.key_stores import HASTY, Backends, Store, external
from support.node import serving
from support.proxy_faults import check_failure, failing_calls
from support.xks_proxy import as_json, slow

# The rates have no common divisor, so that the requests meet at every offset.
RATE, FAILING_RATE, LIMIT = 200, 53, 1.2
SECONDS = {"idle": 2, "beside": 2, "failing": 6}


def paced(rate, seconds):
    begun = time.monotonic()
    for number in range(rate * seconds):
        time.sleep(max(0, begun + number / rate - time.monotonic()))
        yield


def prepared(server, operation, body):
    """A port and a signed request. An SDK would take longer for it than the node does."""
    headers = dict(server.sign(f"TrentService.{operation}", body).headers)
    headers["Host"] = f"{server.host}:{server.port}"
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return server.port, f"POST / HTTP/1.1\r\n{lines}\r\n".encode() + body


@functools.cache
def connection(port, thread):
    return socket.create_connection(("127.0.0.1", port))


def send(port, request):
    own, reply = connection(port, threading.get_ident()), b""
    own.sendall(request)
    while not reply.endswith(b"}"):
        reply += own.recv(4096) or sys.exit("the node hung up")
    return reply.partition(b"\r\n\r\n")[2]


def time_calls(pipe):
    """In a process of its own: repeats each request that it gets for one phase."""
    gc.disable()
    while True:
        (request, seconds), times = pipe.recv(), []
        for _ in paced(RATE, seconds):
            begun = time.perf_counter()
            assert b"CiphertextBlob" in send(*request)
            times.append(time.perf_counter() - begun)
        pipe.send(times)


def faults(server, proxy):
    store = Store(server.client(), external(XksProxyUriEndpoint=HASTY)).connect()
    calls = failing_calls(store, proxy, slow=(slow, "within 250 ms"))
    return [((server, operation, body), words) for operation, body, words in calls]


def measure(server, second, proxy, pipe, requests):
    key = server.client().create_key()["KeyMetadata"]["KeyId"]
    ordinary = (server, "Encrypt", as_json({"KeyId": key, "Plaintext": b"secret"}))
    loads = {"idle": [], "beside": faults(second, proxy), "failing": faults(server, proxy)}
    # The proxy and its callers stand for other machines.
    for thread in os.listdir("/proc/self/task"):
        os.sched_setscheduler(int(thread), os.SCHED_IDLE, os.sched_param(0))
    times, done = {phase: [] for phase in loads}, 0
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        while done < requests:
            for phase, load in loads.items():
                calls = itertools.cycle([(prepared(*call), words) for call, words in load])
                pipe.send((prepared(*ordinary), SECONDS[phase]))
                due = zip(calls, paced(FAILING_RATE, SECONDS[phase]), strict=False)
                made = [(pool.submit(send, *request), words) for (request, words), _ in due]
                times[phase] += pipe.recv()
                for reply, words in made:
                    check_failure(reply.result(), words)
            done += len(made)
    idle, beside, failing = (statistics.quantiles(of, n=100)[98] * 1000 for of in times.values())
    print(
        f"p99 {failing:.2f} ms: {failing / idle:.2f} times that on an idle machine, "
        f"{failing / beside:.2f} times that beside a second node with the proxy; "
        f"{done:,} requests of {len(load)} kinds, each with its documented error"
    )
    return failing / idle <= LIMIT


def main(requests=10_000):
    pipe, theirs = multiprocessing.Pipe()
    multiprocessing.Process(target=time_calls, args=[theirs], daemon=True).start()
    theirs.close()
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        backends = Backends(folder)
        with (
            serving(folder / "first", backends.settings) as server,
            serving(folder / "second", backends.settings) as second,
        ):
            return 0 if measure(server, second, backends.proxy, pipe, int(requests)) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

"""Shows that a node with 1 GiB survives the largest requests and many unfinished ones, and serves
Encrypt meanwhile. `scripts/long limited-memory` runs it.

    measure_memory.py [--bodies N] [--limit MIB] [PART...]

Each part has a new node in a new memory cgroup. Where the machine allows no cgroup, the node's
peak of resident memory is compared with the limit.
"""

import argparse
import concurrent.futures
import contextlib
import logging
import pathlib
import sys
import tempfile
import threading
import time
import traceback

import trustme
from server import largest, multiplying, unfinished
from server.largest_accepted import NOT_PREPARED, World
from support.memory_limit import cgroup, confine, peak
from support.node import OTHER_REGION, REGION, Node, Server

# Large requests at a time.
CALLERS = 8


class Encrypting:
    """Calls Encrypt without retries for as long as the block runs, on a kept connection and on
    new ones."""

    def __init__(self, node):
        self.node, self.kms = node, node.client(read_timeout=30)
        self.key = self.kms.create_key()["KeyMetadata"]["KeyId"]
        self.seconds, self.failures = [], []
        self.done, self.thread = threading.Event(), threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *error):
        self.done.set()
        self.thread.join()

    def run(self):
        while not self.done.wait(0.05):
            began = time.monotonic()
            try:
                self.kms.encrypt(KeyId=self.key, Plaintext=bytes(4096))
                self.seconds.append(time.monotonic() - began)
            except Exception as error:
                self.failures.append(repr(error))
            if len(self.seconds) % 2:
                self.kms.close()


def send_largest(node, name):
    """Sends the largest requests of an operation. The node must find them within the limits of the
    model, and must accept the one that is about things that exist."""
    for parameters in largest.requests(name):
        reply = largest.send(node, name, parameters)
        assert reply.status < 500 and reply.status != 413, f"{name}: {reply.text[:500]}"
        for sign in ("validation error", "SerializationException", "MalformedInput"):
            assert sign not in reply.text, f"{name}: {reply.text[:1500]}"
    if name not in NOT_PREPARED:
        reply = World(node, name).send()
        assert reply.status == 200, f"{name}: {reply.text[:500]}"


def every_operation(node, _):
    for name in largest.operations():
        send_largest(node, name)


def products(node, _):
    """The requests whose work or reply is a product of their inputs, several at a time."""
    kms, iam = node.client(), node.client("iam")
    multiplying.padded_roles(iam, 300, "/padded/")
    key, _ = multiplying.long_grants(kms, 100)
    inputs = {
        "SimulateCustomPolicy": multiplying.simulation(45, 1000),
        "ListRoles": {"MaxItems": 1000},
        "GetAccountAuthorizationDetails": {"MaxItems": 1000},
        "ListGrants": {"KeyId": key, "Limit": 100},
        "Encrypt": multiplying.repeated_variable(kms, 1_000_000),
    }
    with concurrent.futures.ThreadPoolExecutor(CALLERS) as threads:
        for name, parameters in inputs.items():
            calls = [threads.submit(largest.send, node, name, parameters) for _ in range(CALLERS)]
            statuses = {call.result().status for call in calls}
            assert statuses == {400 if name == "Encrypt" else 200}, f"{name}: {statuses}"
        list(threads.map(multiplying.many_policy_arns, [node] * CALLERS, [200_000] * CALLERS))


def crowd(kind):
    def part(node, bodies):
        client, count = unfinished.kinds(bodies)[kind]
        with unfinished.Crowd(node, client, count) as clients:
            time.sleep(1)
        assert clients.connected == count, f"{clients.connected} of {count} connected"
        return f"{count} connections sent {clients.sent >> 20} MiB"

    return part


PARTS = {"every operation": every_operation, "products": products}
PARTS |= {f"unfinished {kind}": crowd(kind) for kind in unfinished.kinds(1)}
PARTS |= {f"unfinished {kind} with TLS": crowd(kind) for kind in ("JSON", "gRPC connections")}


def new_node(folder, with_tls):
    if not with_tls:
        return Node(["--data-dir", folder / "data", "--region", REGION, "--region", OTHER_REGION])
    authority = trustme.CA()
    issued, files = authority.issue_cert("localhost"), {}
    for name, pem in (("certificate", issued.cert_chain_pems[0]), ("key", issued.private_key_pem)):
        files[name] = str(folder / f"{name}.pem")
        pem.write_to_path(files[name])
        pathlib.Path(files[name]).chmod(0o600)
    server = Server(folder, {"tls": files})
    server.authority = str(folder / "ca.pem")
    authority.cert_pem.write_to_path(server.authority)
    return server.initialise()


def run(name, bodies, limit):
    """Runs a part, and returns whether it passed, the peak in MiB, and what was measured."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        node, group = new_node(folder, name.endswith("TLS")), stack.enter_context(cgroup(limit))
        if group:
            confine(node, group)
        node.start()
        stack.callback(node.process.wait)
        stack.callback(node.process.kill)
        passed, note = True, None
        with Encrypting(node) as calls:
            try:
                note = PARTS[name](node, bodies)
            except Exception:
                passed, note = False, traceback.format_exc(limit=-1).strip()[-2000:]
        if not passed:
            time.sleep(2)
        if node.process.poll() is not None:
            return False, limit, f"the node ended with status {node.process.returncode}"
        most = peak(node)
    said = [f"peak {most} MiB" + ("" if group else " (no cgroup is allowed here, so no limit)")]
    said.append(
        f"{len(calls.seconds)} Encrypt calls, slowest {max(calls.seconds, default=0):.1f} s"
    )
    said += [f"{len(calls.failures)} failed: {calls.failures[0]}"] if calls.failures else []
    passed = passed and most < limit and bool(calls.seconds) and not calls.failures
    return passed, most, ", ".join(said + ([note] if note else []))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bodies", type=int, default=5000, choices=range(10, 9001), metavar="N")
    parser.add_argument("--limit", type=int, default=1024, metavar="MIB")
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    arguments, status, peaks = parser.parse_args(), 0, {}
    # The clients and the caller of Encrypt are threads, and must not wait long for each other.
    sys.setswitchinterval(0.0005)
    # asyncio warns of each write to a connection that the node has closed.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    for name in arguments.parts or PARTS:
        passed, peaks[name], said = run(name, arguments.bodies, arguments.limit)
        print(f"{name}: {'' if passed else 'FAILED: '}{said}", flush=True)
        status |= not passed
    if not status:
        highest = max(peaks, key=peaks.get)
        print(f"{len(peaks)} parts, no Encrypt failed; peak {peaks[highest]} MiB ({highest})")
    return status


if __name__ == "__main__":
    sys.exit(main())

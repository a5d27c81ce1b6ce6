"""Every change has its audit record, also when the caller did not wait for the answer."""

import importlib
import json
import time

import grpc
from support.cluster import running
from support.node import eventually, whole_lines
from support.protos import PACKAGE, generated, message  # noqa: F401

CALLS = 1000
# Up to about as long as a call takes.
WAITS = [step / 10_000 for step in range(1, 21)]


def recorded(node):
    """How many keys were created, by the audit trail."""
    lines = whole_lines(node.folder / "audit.json").splitlines()
    records = [json.loads(line) for line in lines if '"CreateKey"' in line]
    return sum("errorCode" not in record for record in records)


def keys(node):
    pages = node.client().get_paginator("list_keys").paginate()
    return sum(len(page["Keys"]) for page in pages)


def test_calls_that_nobody_waited_for(generated):  # noqa: F811
    service = importlib.import_module(f"{PACKAGE}.service_pb2_grpc")
    request = message("CreateKeyRequest")()
    with running(size=1) as cluster:
        node = cluster.await_leader()
        before, given_up = keys(node), 0
        with node.channel() as channel:
            create = service.KeyManagementServiceStub(channel).CreateKey
            create(request)
            for number in range(CALLS):
                wait = WAITS[number % len(WAITS)]
                if number % 2:
                    call = create.future(request, timeout=wait)
                else:
                    call = create.future(request)
                    time.sleep(wait)
                    call.cancel()
                try:
                    call.result()
                except (grpc.RpcError, grpc.FutureCancelledError):
                    given_up += 1
        assert given_up > CALLS / 20, "the callers waited too long"

        def found():
            return keys(node) - before, recorded(node)

        eventually(lambda: len(set(found())) == 1, 5, found)
        assert found()[0] > CALLS / 4, "too few calls came as far as a change"

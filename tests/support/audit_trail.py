"""Reads audit trails as their users do: the plain file, `keystead audit` and LookupEvents."""

import base64
import contextlib
import functools
import json
import os
import subprocess

import pytest
from botocore.exceptions import ClientError
from support.node import (
    ACCOUNT,
    CREDENTIALS,
    OTHER_ACCOUNT,
    Node,
    Server,
    binary,
    clean_environment,
    whole_lines,
)
from support.services import printed


def request_id(reply):
    return reply["ResponseMetadata"]["RequestId"]


def failed(call, **parameters):
    """Makes a call that must fail, and returns its reply."""
    with pytest.raises(ClientError) as caught:
        call(**parameters)
    return caught.value.response


def parse_lines(text):
    """Splits at every character that Python takes for the end of a line, as some shippers do."""
    return [json.loads(line) for line in text.splitlines()]


def in_file(server):
    """The records in the plain file."""
    return parse_lines(whole_lines(server.folder / "audit.json"))


def records_of(server, reply):
    """The records of a request in the plain file."""
    return [record for record in in_file(server) if record.get("requestID") == request_id(reply)]


def record_of(server, reply):
    [record] = records_of(server, reply)
    return record


def request_ids(records):
    return [record.get("requestID") for record in records]


def keystead(*arguments, env=None, cwd=None):
    """Runs a command to its end. Its output keeps every carriage return."""
    done = subprocess.run(
        [binary(), *arguments],
        env=env or clean_environment(),
        cwd=cwd,
        capture_output=True,
        timeout=60,
    )
    done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
    return done


def output(done):
    """What a command printed, which must have succeeded."""
    assert done.returncode == 0, done.stderr
    return done.stdout


def exported(server, *filters):
    """The records that an operator finds, oldest first."""
    return parse_lines(output(server.run("audit", "export", *filters)))


def lookup(cloudtrail, attribute=None, value=None, **parameters):
    """The events of all pages of LookupEvents."""
    if attribute:
        parameters["LookupAttributes"] = [{"AttributeKey": attribute, "AttributeValue": value}]
    pages = cloudtrail.get_paginator("lookup_events").paginate(**parameters)
    return [event for page in pages for event in page["Events"]]


def records_in(events):
    return [json.loads(event["CloudTrailEvent"]) for event in events]


def add_account(server, account=OTHER_ACCOUNT):
    """Creates an account, and returns the access key of its root."""
    return printed(server, "account", "create", account)


@contextlib.contextmanager
def development_node(*arguments, environment=None):
    """A `keystead dev` with two accounts."""
    accounts = [f"--account={one}:{':'.join(CREDENTIALS[one])}" for one in (ACCOUNT, OTHER_ACCOUNT)]
    node = Node([*arguments, *accounts], environment or {}).start()
    try:
        yield node
    finally:
        assert node.stop() == 0, node.output()


@contextlib.contextmanager
def started(server):
    """Runs a server that has a cluster already."""
    server.configure().start()
    try:
        yield server
    finally:
        assert server.stop() == 0, server.output()


def used_by_release(folder, release):
    """Returns a stopped server that a released program has run, and the ARN of a key that it used
    once for Encrypt."""
    server = Server(folder)
    server.program = release.program()
    with started(server.initialise()):
        kms = server.client()
        key = kms.create_key()["KeyMetadata"]["Arn"]
        kms.encrypt(KeyId=key, Plaintext=b"secret")
    server.program = None
    return server, key


def make_noise(kms, key, kilobytes):
    """Adds records that take about this much room when they are packed. Returns the last reply."""
    contexts = ({"a": base64.b64encode(os.urandom(6000)).decode()} for _ in range(kilobytes // 6))
    generate = functools.partial(kms.generate_data_key, KeyId=key, NumberOfBytes=1)
    return [generate(EncryptionContext=context) for context in contexts][-1]


def exported_with_gaps(server, *filters):
    """The records that an operator finds after a loss, which the command must name."""
    done = server.run("audit", "export", *filters)
    assert done.returncode == 1 and "lacks records" in done.stderr, done.stderr
    return parse_lines(done.stdout)

"""Machines start at another time. With libfaketime, TLS sees that time too, in any build."""

import json
import pathlib
import time

import pytest
from support import health
from support.cluster import running
from support.node import eventually

DAY = 86_400
PATIENCE_SECONDS = 60
# Several rounds of the scheduler, and of the members' comparisons.
A_WHILE = 4
LIBRARY = next(pathlib.Path("/usr").glob("lib*/*/faketime/libfaketime.so.1"), None)

pytestmark = pytest.mark.skipif(LIBRARY is None, reason="libfaketime is not installed")


def set_clock(node, days):
    node.environment |= {
        "LD_PRELOAD": str(LIBRARY),
        "FAKETIME": f"+{days}d",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        "NO_FAKE_STAT": "1",
    }


def start_later(cluster, nodes, days):
    cluster.stop()
    for node in nodes:
        set_clock(node, days)
        node.launch()
    cluster.settle()


def await_clock(node, days):
    """A change moves the Region's clock."""
    node.answer("root", "rotate-domain-key")
    earliest = time.strftime("%F", time.gmtime(time.time() + (days - 1) * DAY))
    eventually(lambda: node.status()["Clock"] > earliest, PATIENCE_SECONDS, node.last_words)
    time.sleep(A_WHILE)


def test_two_clocks_that_are_far_ahead_destroy_no_key():
    with running() as cluster:
        node, kms = cluster.nodes[0], cluster.nodes[0].client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        blob = kms.encrypt(KeyId=key, Plaintext=b"secret")["CiphertextBlob"]
        kms.schedule_key_deletion(KeyId=key, PendingWindowInDays=30)
        start_later(cluster, cluster.nodes[:2], 400)
        await_clock(node, 400)
        assert node.status()["Keys"] == 1
        assert node.situations() == ["ClockLeapt"]
        health.see(node, "ClockLeapt")

        start_later(cluster, cluster.nodes, 0)
        done = node.run("cluster", "confirm-time", "--yes")
        assert done.returncode == 1 and "reset-time" in done.stderr
        node.done("cluster", "reset-time", "--yes")
        assert node.situations() == ["Serving"]
        health.see_end(node, "ClockLeapt")
        kms.cancel_key_deletion(KeyId=key)
        kms.enable_key(KeyId=key)
        assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"secret"


def test_weekends_without_power_raise_no_alarm():
    with running() as cluster:
        for days in 3, 6:
            start_later(cluster, cluster.nodes, days)
            await_clock(cluster.nodes[0], days)
            for node in cluster.nodes:
                assert node.situations() == ["Serving"], json.dumps(node.status())
                leap = node.metric(f'keystead_clock_leap_seconds{{region="{cluster.region}"}}')
                assert round(leap / DAY) == 3

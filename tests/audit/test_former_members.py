"""What S3 has of members that are gone. The tests share one cluster."""

import contextlib
import gzip
import subprocess
import sys
import time
import types
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from support.audit_trail import (
    exported,
    keystead,
    lookup,
    make_noise,
    output,
    records_in,
    request_id,
    request_ids,
)
from support.cluster import running
from support.node import ACCOUNT, REGION, eventually
from support.seaweed import Seaweed
from support.tools import tool

BUCKET, NODES = "audit", ("nodes", "nodes-secret")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Only the first member delivers without being stopped."""
    with contextlib.closing(Seaweed(tool("seaweedfs"), tmp_path_factory.mktemp("weed"))) as store:
        store.start_storage()
        audit = {
            "deliver_to": f"s3://{BUCKET}/trail",
            "s3_endpoint": store.endpoint,
            "deliver_every": "1h",
        }
        keys = {"AWS_ACCESS_KEY_ID": NODES[0], "AWS_SECRET_ACCESS_KEY": NODES[1]}
        with running(environment=keys) as cluster:
            rights = [f"{right}:{BUCKET}" for right in ("Write", "Read", "List")]
            store.admit({NODES: rights[:2], cluster.accounts[ACCOUNT]: rights[1:]})
            store.start_gateway()
            store.s3.create_bucket(Bucket=BUCKET)
            store.s3.put_object(Bucket=BUCKET, Key="warm", Body=bytes(10_000))
            first, cluster.settings = cluster.nodes[0], {"audit": audit}
            first.own = {"audit": {"deliver_every": "1s", "max_size": "1MiB"}}
            for node in cluster.nodes:
                node.configure().restart()
            key = first.client().create_key()["KeyMetadata"]["KeyId"]
            yield types.SimpleNamespace(store=store, cluster=cluster, first=first, key=key)


def log_files(store):
    listed = store.s3.list_objects_v2(Bucket=BUCKET, Prefix=f"trail/AWSLogs/{ACCOUNT}/CloudTrail/")
    names = [one["Key"] for one in listed.get("Contents", [])]
    return {name: store.s3.get_object(Bucket=BUCKET, Key=name)["Body"].read() for name in names}


def files_with(store, request):
    return {
        name: data
        for name, data in log_files(store).items()
        if request.encode() in gzip.decompress(data)
    }


def test_a_member_that_was_stopped_is_searched_and_validated_in_s3(site, tmp_path):
    first, gone, requests = site.first, site.cluster.nodes[1], []
    for _ in range(2):
        kms = gone.client()
        requests += [request_id(kms.encrypt(KeyId=site.key, Plaintext=b"x")) for _ in range(5)]
        assert gone.stop() == 0
        if len(requests) == 5:
            gone.start().done("root", "rotate", "--yes")
            # On a busy machine, making the new RSA key may take longer than a stop waits.
            keys = gone.client("cloudtrail").list_public_keys
            eventually(lambda keys=keys: len(keys()["PublicKeyList"]) == 2, 60, gone.last_words)
    said = first.answer("cluster", "remove", gone.name).stderr
    assert "S3 has its records" in said, gone.output()
    assert request_ids(exported(first, "--operation", "Encrypt")) == requests
    events = lookup(
        first.client("cloudtrail"), "EventName", "Encrypt", PaginationConfig={"PageSize": 3}
    )
    assert request_ids(records_in(events)) == requests[::-1]
    first.done("audit", "verify")
    status = first.client("cloudtrail").get_trail_status
    assert status(Name=first.name)["IsLogging"] and not status(Name=gone.name)["IsLogging"]

    trail = f"--trail-arn=arn:aws:cloudtrail:{REGION}:{ACCOUNT}:trail/{gone.name}"
    start = f"--start-time={(datetime.now(UTC) - timedelta(days=1)).date()}"
    command = [Path(sys.executable).with_name("aws"), "cloudtrail", "validate-logs", trail, start]
    shell = first.shell(AWS_ENDPOINT_URL_S3=site.store.endpoint)
    done = subprocess.run(command, env=shell, capture_output=True, text=True, timeout=60)
    assert "log files valid" in output(done) and "INVALID" not in done.stdout + done.stderr

    [(name, data)] = files_with(site.store, requests[0]).items()
    (tmp_path / "file.gz").write_bytes(data)
    assert requests[0] in output(keystead("audit", "export", "--file", tmp_path / "file.gz"))
    forged = gzip.compress(gzip.decompress(data).replace(b":root", b":user/eve"))
    site.store.s3.put_object(Bucket=BUCKET, Key=name, Body=forged)
    done = first.run("audit", "export", "--operation", "Encrypt")
    assert done.returncode == 1 and "was changed" in done.stderr and "user/eve" not in done.stdout
    site.store.s3.put_object(Bucket=BUCKET, Key=name, Body=data)


def test_a_search_with_a_start_reads_what_retention_has_dropped(site):
    first, only = site.first, ["--operation", "ListAliases"]
    request = request_id(first.client().list_aliases())
    for _ in range(3):
        last = request_id(make_noise(first.client(), site.key, 400))
        eventually(lambda last=last: files_with(site.store, last), 60, first.last_words)
    eventually(lambda: exported(first, *only) == [], 30, first.last_words)
    assert request_ids(exported(first, *only, "--since", "1h")) == [request]

    site.store.kill("s3")
    undelivered = request_id(first.client().list_aliases())
    last = request_id(make_noise(first.client(), site.key, 1300))
    eventually(
        lambda: undelivered not in first.run("audit", "export", *only).stdout, 60, first.last_words
    )
    site.store.start_gateway()
    eventually(lambda: files_with(site.store, last), 90, first.last_words)
    time.sleep(2)
    done = first.run("audit", "export", *only, "--since", "1h")
    assert done.returncode == 1 and request in done.stdout


def test_a_full_log_file_is_smaller_than_16_mib(site):
    node = site.cluster.nodes[2]
    # If the node's first delivery has failed, its repetition can split these records.
    for _ in range(2):
        last = request_id(make_noise(node.client(), site.key, 11_500))
        node.restart()
        eventually(lambda last=last: files_with(site.store, last), 60, node.last_words)
        largest = max(len(gzip.decompress(data)) for data in log_files(site.store).values())
        if largest > 14 << 20:
            break
    assert 14 << 20 < largest < 16 << 20


def test_the_leader_delivers_the_changes_of_a_member_that_was_lost(site):
    first, lost = site.first, site.cluster.add(4).configure().start()
    first.lead()
    # A node delivers once when it has started.
    time.sleep(4)
    request = request_id(lost.client().schedule_key_deletion(KeyId=site.key))
    time.sleep(2)
    eventually(lambda: not first.metric("keystead_audit_waiting_changes"), 60, first.last_words)
    lost.kill()
    assert not files_with(site.store, request)
    first.lead()
    assert "warning" in first.answer("cluster", "remove", lost.name).stderr
    eventually(lambda: files_with(site.store, request), 60, first.last_words)

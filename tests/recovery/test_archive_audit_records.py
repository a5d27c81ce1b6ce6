"""A restore brings back the audit records from the very start and end of each archive."""

import json
import time

from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    lose_site,
    new_key,
    restore,
    settings,
)
from support.audit_trail import exported_with_gaps
from support.bucket import Handler, bucket
from support.cluster import running
from support.node import eventually


def assert_record_is_restored(cluster, place, operation):
    [node] = cluster.nodes
    await_archived(node)
    restore(lose_site(cluster), place)
    assert len(exported_with_gaps(node, "--operation", operation)) == 1
    gaps = json.loads(node.run("audit", "search", "--output", "json").stdout)["Gaps"]
    assert [gap for gap in gaps if gap["Log"] == "changes"] == []


def test_the_last_records_before_a_recovery(tmp_path):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        new_key(node.client())
        time.sleep(1.5)  # The metric is updated once a second.
        # The record leaves the state, but an idle cluster archives that step only a minute later.
        waiting = "keystead_audit_waiting_changes"
        eventually(lambda: node.metric(waiting) == 0, PATIENCE_SECONDS, node.last_words)
        node.kill()
        node.done("cluster", "recover", "--yes", "--replace-original")
        node.start()
        assert_record_is_restored(cluster, cluster.place, "CreateKey")
        assert "after a crash or a restore" in node.run("audit", "verify").stdout


def test_the_first_records_of_a_cluster_with_a_slow_bucket(tmp_path, monkeypatch):
    answer_listing = Handler.list
    first_request = []

    def answer_late_at_first(handler, prefix, delimited):
        if "archive-" in prefix:
            first_request[:] = first_request or [time.monotonic()]
            time.sleep(max(0, first_request[0] + 3 - time.monotonic()))
        answer_listing(handler, prefix, delimited)

    monkeypatch.setattr(Handler, "list", answer_late_at_first)
    credentials = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    place = "s3://kept/place"
    with bucket(tmp_path) as store:
        backup = settings(tmp_path, place, s3_endpoint=store.endpoint, s3_region="us-east-1")
        with running(backup, credentials, size=1) as cluster:
            assert_record_is_restored(cluster, tmp_path / "place", "InitCluster")

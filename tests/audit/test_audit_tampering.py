"""A node whose audit files were altered keeps the evidence, alerts, and goes on serving."""

import base64
import json
import re
import uuid

import pytest
from audit import tampering_runs
from audit.coverage_runs import trail_of
from support import health
from support.audit_trail import exported, keystead, output, record_of
from support.cluster import running
from support.node import eventually


@pytest.fixture
def node():
    with running(size=1) as cluster:
        yield cluster.nodes[0]


def signed_record(node):
    record = record_of(node, node.client().list_keys())
    node.done("audit", "verify")
    return record


def append(file, record):
    with file.open("a") as out:
        print(json.dumps(record, separators=(",", ":")), file=out)


def await_alert(node):
    eventually(lambda: node.metric("keystead_audit_damaged") == 1, 30, node.last_words)
    assert node.is_ready


def test_random_alterations_change_no_answer_or_fail_verify():
    tally = tampering_runs.run_all(range(12))
    assert tally["found"] and not tally["failed"]


def test_an_empty_file_beside_a_packed_segment_drops_nothing(node):
    record, log = signed_record(node), trail_of(node) / "requests"
    node.restart()
    eventually(lambda: not min(log.glob("*.tree")).with_suffix(".jsonl").exists(), 30, node.output)
    assert node.stop() == 0
    min(log.glob("*.tree")).with_suffix(".jsonl").touch()
    await_alert(node.start())
    health.see(node, "AuditDamaged")
    assert exported(node, "--id", record["eventID"]) == [record]
    assert node.run("audit", "verify").returncode == 1


def test_a_copy_of_a_signed_record_does_not_override_it(node):
    record = signed_record(node)
    node.kill()
    append(max(trail_of(node).glob("requests/*.jsonl")), record | {"userIdentity": {"arn": "eve"}})
    node.start()
    assert exported(node, "--id", record["eventID"]) == [record]
    proved = re.search(r"extra (\S+)", node.done("audit", "prove", record["eventID"]))[1]
    assert json.loads(base64.b64decode(proved)) == record
    await_alert(node)
    [evidence] = trail_of(node).glob("evidence/*")
    assert '"eve"' in evidence.read_text()
    done = node.run("audit", "verify")
    assert done.returncode == 1 and evidence.name in done.stdout


@pytest.mark.parametrize("place", ["requests/*.jsonl", "reserve"])
def test_verify_and_proofs_name_an_adopted_record(node, place, tmp_path):
    record, invented = signed_record(node), str(uuid.uuid4())
    node.kill()
    (trail_of(node) / "reserve").write_text("")
    append(max(trail_of(node).glob(place)), record | {"eventID": invented})
    node.start().client().list_keys()
    node.restart().client().list_keys()
    assert "requests: adopted: record" in node.done("audit", "verify")
    check = ["audit", "verify", "--verifier-key", node.done("audit", "key").strip(), "--proof"]
    for event, is_adopted in (invented, True), (record["eventID"], False):
        (tmp_path / "proof").write_text(node.done("audit", "prove", event))
        done = keystead(*check, tmp_path / "proof")
        assert event in output(done) and ("adopted" in done.stderr) == is_adopted


@pytest.mark.parametrize("keeps_plan", [True, False])
def test_a_node_that_has_signed_imports_nothing(node, keeps_plan):
    record, invented = signed_record(node), str(uuid.uuid4())
    assert node.stop() == 0
    append(node.folder / "audit.json", record | {"eventID": invented})
    if not keeps_plan:
        (trail_of(node) / "earlier.json").unlink()
    await_alert(node.start())
    assert exported(node, "--id", invented) == []
    assert len(exported(node, "--operation", "RefuseAuditImport")) == 1


def test_a_record_that_is_overwritten_while_the_node_runs_is_a_gap(node):
    record = signed_record(node)
    with max(trail_of(node).glob("requests/*.jsonl")).open("r+b") as file:
        file.seek(file.read().index(record["eventID"].encode()))
        file.write(bytes(16))
    done = node.run("audit", "search", "--operation", "ListKeys")
    assert done.returncode == 1 and "lacks records" in done.stderr
    await_alert(node)

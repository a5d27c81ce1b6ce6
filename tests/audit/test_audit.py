"""The audit trail of a cluster, also when members and files are lost."""

import concurrent.futures
import contextlib
import functools
import json
import shutil

import pytest
from audit import audit_runs
from audit.audit_runs import change_of, exported, is_packed, segments
from botocore.exceptions import ClientError
from support import health
from support.audit_trail import exported_with_gaps
from support.cluster import running
from support.cluster_fixtures import cluster_key, cluster_kms  # noqa: F401
from support.expect import refused
from support.node import Server, eventually, whole_lines
from support.releases import CLUSTER_VERSION, SECOND
from support.sealing import seal_file, unformed

PATIENCE_SECONDS = 60
WITHOUT_SEARCH = SECOND


def request_id(reply):
    return reply["ResponseMetadata"]["RequestId"]


def records_in(text):
    return [json.loads(line) for line in text.splitlines()]


def export(node, *filters):
    """The records of all members; none may lack any."""
    done = node.run("audit", "export", *filters)
    assert done.returncode == 0, done.stderr
    return records_in(done.stdout)


def in_plain_file(node, request):
    records = records_in(whole_lines(node.folder / "audit.json"))
    return [record for record in records if record.get("requestID") == request]


def log_of(node, name):
    return node.folder / "audit.json.d" / name


def lookup(node, key, **more):
    """The pages of lookup-events for a key."""
    attributes = [{"AttributeKey": "ResourceName", "AttributeValue": key}]
    trail, pages = node.client("cloudtrail"), []
    while True:
        page = trail.lookup_events(LookupAttributes=attributes, **more)
        pages.append([json.loads(event["CloudTrailEvent"]) for event in page["Events"]])
        if "NextToken" not in page:
            return pages
        more["NextToken"] = page["NextToken"]


def findings(node):
    """What verify finds, for the members on which it finds something."""
    done = node.run("audit", "verify", "--output", "json")
    trails = json.loads(done.stdout)["Trails"]
    assert {trail["Name"]: trail["Failure"] for trail in trails} == {
        member.name: None for member in node.cluster.nodes
    }
    found = {trail["Name"]: trail["Findings"] for trail in trails if trail["Findings"]}
    assert done.returncode == (1 if found else 0), done.stderr
    return found


def extent(journal):
    """The numbers of the records of a closed segment."""
    header, *_, last = records_in(journal.read_text())
    return range(header["tree"]["size"], last["tree"]["size"])


def remove(journal):
    for file in list(journal.parent.glob(f"{journal.stem}.*")):
        file.unlink()


@contextlib.contextmanager
def stopped(node):
    assert node.stop() == 0, node.last_words()
    try:
        yield
    finally:
        node.cluster.start()


@contextlib.contextmanager
def unable_to_record(node):
    """A directory stands in the place of the node's plain file."""
    file = node.folder / "audit.json"
    aside = file.rename(file.with_suffix(".aside"))
    eventually(lambda: replaces(file), PATIENCE_SECONDS, node.last_words)
    try:
        yield
    finally:
        file.rmdir()
        aside.rename(file)


def replaces(file):
    """Puts a directory there, unless the node is faster with a new file."""
    file.unlink(missing_ok=True)
    with contextlib.suppress(FileExistsError):
        file.mkdir()
    return file.is_dir()


@pytest.mark.root
def test_kills_full_disks_and_removed_files():
    figures, problems = audit_runs.run(count=2_000, seed=1)
    print(figures)
    assert not problems, "\n".join(problems)


@pytest.mark.root
def test_a_disk_that_fills_within_a_write_repeats_no_change_in_the_plain_file():
    """Changes that come together are written together, and the disk may take only the first."""
    size, callers = audit_runs.MIN_DISK_BYTES // 4, 8
    with (
        running(size=1, within=functools.partial(audit_runs.audit_disk, size)) as cluster,
        contextlib.ExitStack() as stack,
        concurrent.futures.ThreadPoolExecutor(callers) as pool,
    ):
        [node] = cluster.nodes
        filling = audit_runs.disk_of(node) / "filling"
        connections = [stack.enter_context(audit_runs.Connection(node)) for _ in range(callers)]
        for _ in range(20):
            audit_runs.fill(filling, size)
            list(pool.map(lambda connection: connection.call("CreateKey", {}), connections))
            filling.unlink()
            node.await_serving()
        keys = connections[0].listing("ListKeys", "Keys", Limit=1000)
        effects = {("CreateKey", key["KeyId"]) for key in keys}
        cluster.stop()
        assert effects
        assert records_in((audit_runs.disk_of(node) / "audit.json").read_text())
        assert audit_runs.check_plain_files([node], effects) == []


def test_lookup_events_pages_through_the_records_of_all_members(cluster, key):
    clients = [node.client() for node in cluster.nodes]
    requests = [request_id(kms.describe_key(KeyId=key)) for kms in clients * 4]
    for number, kms in enumerate(clients):
        tags = [{"TagKey": str(number), "TagValue": "set"}]
        requests.append(request_id(kms.tag_resource(KeyId=key, Tags=tags)))
    for node in cluster.nodes:
        pages = lookup(node, key, MaxResults=4)
        assert max(map(len, pages)) == 4
        records = [record for page in pages for record in page]
        order = [(record["eventTime"], record["eventID"]) for record in records]
        assert order == sorted(order, reverse=True)
        *later, created = records
        assert created["eventName"] == "CreateKey"
        assert sorted(record["requestID"] for record in later) == sorted(requests)


def test_a_search_without_a_member_says_so(cluster, key):
    asked, away = cluster.await_leader(), cluster.followers[0]
    here, there = (request_id(node.client().describe_key(KeyId=key)) for node in (asked, away))
    with stopped(away):
        with pytest.raises(ClientError, match=f"ServiceUnavailableException.*{away.name}"):
            lookup(asked, key)
        done = asked.run("audit", "search", "--key-id", key, "--output", "json")
        assert done.returncode == 1 and away.name in done.stderr, done.stderr
        found = {record["requestID"] for record in json.loads(done.stdout)["Records"]}
        assert here in found and there not in found
    assert {here, there} <= {record["requestID"] for record in export(asked, "--key-id", key)}


def test_the_error_for_an_unknown_node_lists_the_members(cluster):
    for command in ("verify", "checkpoints"):
        done = cluster.await_leader().run("audit", command, "--node", "node")
        assert done.returncode == 1 and "the members are node-1, node-2, node-3" in done.stderr


def test_a_node_that_cannot_record_keeps_voting(cluster, key):
    leader, (mute, away) = cluster.await_leader(), cluster.followers
    process = mute.process
    with unable_to_record(mute):
        with refused("KMSInternalException", status=500):
            mute.client().describe_key(KeyId=key)
        assert mute.get("readyz") == 503
        [situation] = json.loads(mute.done("diagnose", "--log", "/dev/null"))["Node"]["Situations"]
        assert "the audit trail cannot be written" in situation["Meaning"]
        assert health.see(mute, "AuditFailing", asked=leader)["Member"] == mute.name
        assert away.stop() == 0, away.last_words()
        request = request_id(leader.client().create_alias(AliasName="alias/voted", TargetKeyId=key))
        with refused("KMSInternalException", status=500):
            mute.client().create_alias(AliasName="alias/refused", TargetKeyId=key)
    cluster.start()
    assert mute.process is process
    health.see_end(mute, "AuditFailing")
    aliases = mute.client().list_aliases(KeyId=key)["Aliases"]
    assert [alias["AliasName"] for alias in aliases] == ["alias/voted"]
    assert len(export(leader, "--operation", "ResumeAuditTrail")) == 1

    def has_caught_up():
        files = log_of(mute, "changes").glob("*.jsonl*")
        with exported("--id", request, "--file", *files) as (_, records):
            return len(list(records)) == 1

    eventually(has_caught_up, PATIENCE_SECONDS, mute.last_words)
    assert findings(leader) == {}


@pytest.mark.core
def test_the_record_of_a_change_outlives_the_node_that_took_it():
    with running() as cluster:
        lost, (survivor, other) = cluster.await_leader(), cluster.followers
        node_id, created = lost.node_id, lost.client().create_key()
        lost.kill()
        shutil.rmtree(log_of(lost, "changes").parent)
        lost.empty()
        cluster.settle()
        survivor.done("cluster", "remove", node_id)
        for node in (survivor, other):
            [record] = export(node, "--id", request_id(created))
            assert change_of(record)
            made = record["responseElements"]["keyMetadata"]
            assert made["keyId"] == created["KeyMetadata"]["KeyId"]
            [[notice, found]] = lookup(node, made["keyId"])
            assert (notice["eventName"], found) == ("AuditRecordsMissing", record)


def test_a_removed_file_is_never_passed_over_in_silence():
    with running() as cluster:
        asked, node = cluster.await_leader(), cluster.followers[0]
        key = asked.client().create_key()["KeyMetadata"]["KeyId"]
        lost = request_id(node.client().describe_key(KeyId=key))
        node.restart()
        kept = request_id(node.client().describe_key(KeyId=key))
        journal = segments(log_of(node, "requests"))[0]
        eventually(lambda: is_packed(journal), PATIENCE_SECONDS, node.last_words)
        numbers = extent(journal)
        remove(journal)

        def assert_is_told():
            records = [record for page in lookup(asked, key) for record in page]
            requests = {record.get("requestID") for record in records}
            assert kept in requests and lost not in requests
            [notice] = [each for each in records if each["eventName"] == "AuditRecordsMissing"]
            details = notice["serviceEventDetails"]
            assert (details["member"], details["log"]) == (node.name, "requests")
            done = asked.run("audit", "search", "--key-id", key)
            assert done.returncode == 1 and f"{node.name} lacks records" in done.stderr
            assert_missing(findings(asked), node, numbers)

        assert_is_told()
        node.restart()
        assert_is_told()


def assert_missing(found, node, numbers):
    """These records of the node's requests are all that verify names. Returns the finding."""
    assert list(found) == [node.name]
    [finding] = found[node.name]
    assert (finding["kind"], finding["log"]) == ("missing", "requests")
    assert range(finding["first"], finding["first"] + finding["count"]) == numbers
    return finding


@pytest.mark.parametrize("how", ["removed", "cut"])
def test_verify_names_a_cut_end(how):
    with running(size=1) as cluster:
        [node] = cluster.nodes
        key = node.client().create_key()["KeyMetadata"]["KeyId"]

        def stop_with_a_plain_end():
            """A node that stops slowly may still pack its last segment."""
            kms = node.start().client()
            for _ in range(5):
                kms.describe_key(KeyId=key)
            assert node.stop() == 0, node.output()
            return segments(log_of(node, "requests"))[-1].with_suffix(".jsonl").exists()

        assert node.stop() == 0, node.output()
        eventually(stop_with_a_plain_end, PATIENCE_SECONDS, node.output)
        journal = segments(log_of(node, "requests"))[-1]
        numbers = extent(journal)
        if how == "removed":
            remove(journal)
        else:
            file = journal.with_suffix(".jsonl")
            file.write_bytes(b"".join(file.read_bytes().splitlines(keepends=True)[:-3]))
            numbers = numbers[-3:]
        node.start()
        finding = assert_missing(findings(node), node, numbers)
        if how == "removed":
            assert "was cut off" in finding["detail"]
            done = node.run("audit", "export", "--operation", "RestartAuditTree")
            assert done.returncode == 1 and len(records_in(done.stdout)) == 1


def test_verify_refuses_the_checkpoints_of_another_member(cluster, key):
    node, other, _ = cluster.nodes
    file = cluster.folder / "checkpoints"
    eventually(lambda: other.run("audit", "checkpoints").returncode == 0, 30, cluster.describe)
    file.write_text(other.run("audit", "checkpoints").stdout)
    done = node.run("audit", "verify", "--node", node.name, "--checkpoints", file)
    assert (done.returncode, done.stdout) == (1, "")
    assert f"those of the member {other.name}" in done.stderr


def test_a_recovery_has_a_record():
    with running() as cluster:
        survivor = cluster.await_leader()
        request = request_id(survivor.client().create_key())
        assert survivor.stop() == 0, survivor.last_words()
        cluster.kill()
        survivor.done("cluster", "recover", "--yes")
        for start in (survivor.start, survivor.restart):
            start()
            [record] = exported_with_gaps(survivor, "--operation", "RecoverCluster")
            assert record["eventSource"] == "admin.keystead"
            assert record["userIdentity"]["type"] == "Operator"
        assert len(export(survivor, "--id", request)) == 1
        survivor.done("audit", "verify", "--node", survivor.name)


def test_a_backup_and_its_restoration_have_records(cluster):
    node, file = cluster.nodes[0], cluster.folder / "backup"
    node.done("backup", "create", file)
    assert len(export(node, "--operation", "CreateBackup")) == 1
    other = Server(cluster.folder / "other", {"seal": {"path": str(seal_file(node))}}).configure()
    done = other.run("backup", "restore", file, "--yes")
    assert done.returncode == 0, done.stderr
    other.start()
    try:
        [record] = exported_with_gaps(other, "--operation", "RestoreBackup")
        assert record["eventSource"] == "admin.keystead"
        assert record["userIdentity"]["type"] == "Operator"
        done = other.run("audit", "verify")
        assert done.returncode == 1 and "the cluster was restored" in done.stderr
        assert "as they were written" in done.stdout
    finally:
        assert other.stop() == 0, other.output()


@pytest.mark.release
def test_an_upgrade_keeps_every_record():
    def upgrade(node):
        with stopped(node):
            node.program = None

    def call_each():
        for node in cluster.nodes:
            kms = node.client()
            tags = [{"TagKey": str(len(requests)), "TagValue": "set"}]
            for reply in (kms.tag_resource(KeyId=key, Tags=tags), kms.describe_key(KeyId=key)):
                requests[request_id(reply)] = node

    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = WITHOUT_SEARCH.program()
        new, *old = cluster.form().nodes
        created = new.client().create_key()
        key, requests = created["KeyMetadata"]["KeyId"], {request_id(created): new}
        call_each()
        upgrade(new)
        call_each()
        for request, taker in requests.items():
            counts = [len(in_plain_file(node, request)) for node in cluster.nodes]
            assert counts == [int(node is taker) for node in cluster.nodes]
        with pytest.raises(ClientError, match="ServiceUnavailableException"):
            lookup(new, key)

        for node in old:
            upgrade(node)
        eventually(
            lambda: all(node.polled_status().cluster_version == CLUSTER_VERSION for node in old),
            PATIENCE_SECONDS,
            cluster.describe,
        )
        before = set(requests)
        call_each()
        eventually(
            lambda: new.run("audit", "export").returncode == 0, PATIENCE_SECONDS, cluster.describe
        )
        records = export(new, "--key-id", key)
        assert sorted(record["requestID"] for record in records) == sorted(requests)
        since = [record for record in records if record["requestID"] not in before]
        assert [each["eventName"] for each in since if change_of(each)] == ["TagResource"] * 3
        found = [record["requestID"] for page in lookup(old[0], key) for record in page]
        assert sorted(found) == sorted(requests)
        # The members sign their trails a moment after the cluster version has risen.
        eventually(
            lambda: new.run("audit", "verify").returncode == 0,
            PATIENCE_SECONDS,
            lambda: new.run("audit", "verify").stdout,
        )
        assert findings(new) == {}


@pytest.mark.release
def test_the_records_of_a_rollback_can_be_searched():
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = WITHOUT_SEARCH.program()
        node, requests = cluster.form().nodes[0], []
        for program in (None, WITHOUT_SEARCH.program(), None, None):
            requests.append(request_id(node.client().list_keys()))
            with stopped(node):
                node.program = program

        def found():
            records = records_in(node.run("audit", "export", "--operation", "ListKeys").stdout)
            return sorted(record["requestID"] for record in records)

        eventually(lambda: found() == sorted(requests), PATIENCE_SECONDS, found)

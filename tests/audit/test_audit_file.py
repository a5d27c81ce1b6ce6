"""The files of the audit trail: rotation, size limits, and disks that are moved or full."""

import base64
import contextlib
import errno
import json
import os
import re
import signal
import subprocess

import pytest
import urllib3
from botocore.exceptions import ClientError
from support import health
from support.audit_trail import add_account, exported, output, request_id, started, used_by_release
from support.expect import refused
from support.node import OTHER_ACCOUNT, Server, eventually, serving
from support.releases import FIRST, SECOND

CALLS = 20
ROTATION = {"rotate_at": "64KiB", "rotate_keep": 2}
DISK_BYTES = 4 << 20


def lines(path):
    return path.read_text().splitlines()


def request_ids(path):
    return [json.loads(line).get("requestID") for line in lines(path)]


def ask(kms):
    """Makes calls; returns their ids."""
    asked = [kms.list_keys() for _ in range(CALLS)]
    return [answer["ResponseMetadata"]["RequestId"] for answer in asked]


@pytest.mark.parametrize("member", ["KeySpec", "CustomerMasterKeySpec"])
def test_create_key_records_the_spec_under_either_name(tmp_path, member):
    with serving(tmp_path) as server:
        answer = server.client().create_key(KeyUsage="SIGN_VERIFY", **{member: "ECC_NIST_P256"})
        request_id = answer["ResponseMetadata"]["RequestId"]
        [record] = [line for line in lines(tmp_path / "audit.json") if request_id in line]
        assert json.loads(record)["requestParameters"]["keySpec"] == "ECC_NIST_P256"


def test_a_file_that_is_rotated(tmp_path):
    with serving(tmp_path) as server:
        kms, trail = server.client(), tmp_path / "audit.json"
        first = ask(kms)
        old = trail.rename(tmp_path / "audit.1")
        second = ask(kms)
        assert request_ids(old)[-CALLS:] == first
        assert request_ids(trail) == second
        trail.unlink()
        third = ask(kms)
        assert request_ids(trail) == third
        server.process.send_signal(signal.SIGHUP)
        eventually(lambda: "SIGHUP" in server.output(), 10, server.output)
        fourth = ask(kms)
        assert request_ids(trail) == third + fourth


def use(kms, key):
    """Makes a call whose record has 7 KB that hardly compress; returns its id."""
    context = {"random": base64.b64encode(os.urandom(4500)).decode()}
    return request_id(kms.encrypt(KeyId=key, Plaintext=b"x", EncryptionContext=context))


def use_until_refused(kms, key, most):
    """Returns the ids of the calls that were answered."""
    answered = []
    with refused("KMSInternalException", status=500):
        for _ in range(most):
            answered.append(use(kms, key))
    return answered


def new_key(kms):
    return kms.create_key()["KeyMetadata"]["KeyId"]


def found(server, *filters):
    return [record["requestID"] for record in exported(server, *filters)]


def metric(server, name):
    text = urllib3.request("GET", f"{server.operations}/metrics", retries=False).data.decode()
    return float(re.search(rf"^{re.escape(name)} (\S+)$", text, re.MULTILINE)[1])


def rotated(folder):
    return sorted(folder.glob("audit.json.rotated-" + "[0-9]" * 13))


def test_the_node_rotates_the_file_and_deletes_only_its_own(tmp_path):
    endings = [".1", ".2.gz", ".rotated-old", ".rotated-1.gz", ".earlier-1", "x.rotated-1"]
    foreign = [tmp_path / f"audit.json{ending}" for ending in endings]
    for file in foreign:
        file.write_text("foreign")
    with serving(tmp_path, {"audit": ROTATION}) as server:
        kms = server.client()
        key = new_key(kms)
        answered = [use(kms, key) for _ in range(45)]
        files = rotated(tmp_path)
        assert len(files) == 2
        assert all(64 << 10 <= file.stat().st_size < 80 << 10 for file in files)
        kept = [one for file in [*files, tmp_path / "audit.json"] for one in request_ids(file)]
        assert kept == answered[-len(kept) :]
        assert found(server, "--operation", "Encrypt") == answered
    assert {file.read_text() for file in foreign} == {"foreign"}


@pytest.mark.release
@pytest.mark.parametrize("release", [FIRST, SECOND], ids=str)
def test_rotation_keeps_the_file_of_a_release(tmp_path, release):
    """These releases had only the plain file. Later ones also have each record in the directory."""
    server, key = used_by_release(tmp_path, release)
    written = (tmp_path / "audit.json").read_bytes()
    server.settings = {"audit": ROTATION}
    with started(server):
        kms = server.client()
        for _ in range(45):
            use(kms, key)
    [earlier] = tmp_path.glob("audit.json.earlier-*")
    assert earlier.read_bytes().startswith(written)
    assert len(rotated(tmp_path)) == 2


def test_the_oldest_requests_are_dropped_at_the_limit(tmp_path):
    dropped = 'keystead_audit_dropped_total{reason="size"}'
    with serving(tmp_path, {"audit": {"max_size": "1MiB"}}) as server:
        kms = server.client()
        key = new_key(kms)
        assert metric(server, dropped) == 0
        answered = [use(kms, key) for _ in range(280)]

        def drops():
            records = exported(server, "--operation", "DropAuditRecords")
            return [record["serviceEventDetails"] for record in records]

        def has_settled():
            fits = metric(server, "keystead_audit_bytes") <= 1 << 20
            return fits and 0 < metric(server, dropped) == sum(drop["count"] for drop in drops())

        eventually(has_settled, 30, server.output)
        assert {(drop["log"], drop["reason"]) for drop in drops()} == {("requests", "size")}
        kept = found(server, "--operation", "Encrypt")
        assert 0 < len(kept) < len(answered)
        assert kept == answered[-len(kept) :]
        assert len(found(server, "--key", key, "--operation", "CreateKey")) == 1
        assert "as they were written" in output(server.run("audit", "verify"))
        health.see(server, "AuditRecordsDropped")


def test_a_foreign_file_with_the_name_of_a_segment_stays(tmp_path):
    foreign = tmp_path / "audit.json.d" / "requests" / "000000000001.jsonl"
    foreign.parent.mkdir(parents=True)
    foreign.write_text("This is no record.\n")
    with serving(tmp_path, {"audit": {"max_size": "1MiB"}}) as server:
        kms = server.client()
        key = new_key(kms)
        for _ in range(280):
            use(kms, key)
        dropped = 'keystead_audit_dropped_total{reason="size"}'
        eventually(lambda: metric(server, dropped) > 0, 30, server.output)
    assert foreign.read_text() == "This is no record.\n"


def test_a_node_stops_at_the_limit_until_it_is_raised(tmp_path):
    with serving(tmp_path, {"audit": {"max_size": "1MiB", "when_full": "stop"}}) as server:
        kms, answered = server.client(), []
        key = new_key(kms)

        def stays_stopped():
            """Packing a segment makes some room, so the first refusal need not be the last."""
            answered.extend(use_until_refused(kms, key, 2000))
            return not server.is_ready

        eventually(stays_stopped, 30, server.output)
        health.see(server, "AuditLimitNears")
        output(server.run("status"))
    server.settings["audit"]["max_size"] = "100MiB"
    with started(server):
        health.see_end(server, "AuditLimitNears")
        answered.append(use(server.client(), key))
        assert found(server, "--operation", "Encrypt", "--result", "success") == answered
        assert found(server, "--operation", "DropAuditRecords") == []


@contextlib.contextmanager
def outage(server):
    """Gives a function to call while the trail cannot be written; the block then ends the outage.
    No change may lack its record, operators go on working, and the node recovers by itself."""
    kms = server.client()
    key = new_key(kms)
    add_account(server)

    def during():
        use_until_refused(kms, key, 50)
        for change in (kms.schedule_key_deletion, kms.disable_key):
            with refused("KMSInternalException", status=500):
                change(KeyId=key)
        assert not server.is_ready
        assert metric(server, "keystead_audit_failing") == 1
        output(server.run("status"))
        output(server.run("account", "suspend", OTHER_ACCOUNT))

    yield during
    eventually(lambda: server.is_ready, 30, server.output)
    answered = ask(kms)
    assert found(server, "--operation", "ListKeys") == answered
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "Enabled"
    assert found(server, "--operation", "ScheduleKeyDeletion,DisableKey", "--result", "ok") == []

    def missing():
        names = {record["eventName"] for record in exported(server)}
        return {"Status", "SuspendAccount", "ResumeAuditTrail"} - names

    eventually(lambda: not missing(), 10, missing)
    [suspension] = exported(server, "--operation", "SuspendAccount")
    assert suspension["requestParameters"] == {"account": OTHER_ACCOUNT}
    assert "as they were written" in output(server.run("audit", "verify"))


def test_the_path_becomes_a_directory(tmp_path):
    file = tmp_path / "audit.json"
    with serving(tmp_path) as server, outage(server) as check:
        file.unlink()
        file.mkdir()
        check()
        file.rmdir()


def test_a_node_does_not_start_if_the_path_is_a_directory(tmp_path):
    server, file = Server(tmp_path).initialise(), tmp_path / "audit.json"
    file.mkdir()
    done = server.run("server")
    assert done.returncode == 1
    assert str(file) in done.stderr


def test_the_directory_of_the_file_is_moved(tmp_path):
    file = tmp_path / "log" / "audit.json"
    settings = {"audit": {"path": str(file), "directory": str(tmp_path / "trail")}}
    with serving(tmp_path, settings) as server:
        kms = server.client()
        first = ask(kms)
        moved = file.parent.rename(tmp_path / "moved")
        second = ask(kms)
        assert server.is_ready
        assert request_ids(moved / file.name)[-CALLS:] == first
        assert request_ids(file) == second


def test_the_directory_of_the_trail_is_moved(tmp_path):
    """The node goes on, and a search says that it lacks the earlier records."""
    with serving(tmp_path) as server:
        kms = server.client()
        ask(kms)
        (tmp_path / "audit.json.d").rename(tmp_path / "moved")
        eventually(lambda: ask(kms) and (tmp_path / "audit.json.d").exists(), 30, server.output)
        answered = ask(kms)
        assert server.is_ready
        done = server.run("audit", "export", "--operation", "ListKeys")
        assert all(one in done.stdout for one in answered)
        assert done.returncode == 1 and "lacks records" in done.stderr
        assert server.run("audit", "verify").returncode == 1


@contextlib.contextmanager
def small_disk(folder):
    folder.mkdir()
    options = ["-t", "tmpfs", "-o", f"size={DISK_BYTES}"]
    subprocess.run(["mount", *options, "keystead-test", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", folder], check=True)


def fill(disk):
    """Fills a small disk with a file, and returns that."""
    size = os.statvfs(disk)
    assert disk.is_mount() and size.f_blocks * size.f_frsize == DISK_BYTES
    with pytest.raises(OSError) as caught:
        (disk / "filling").write_bytes(bytes(DISK_BYTES))
    assert caught.value.errno == errno.ENOSPC
    return disk / "filling"


@pytest.mark.root
def test_a_full_disk(tmp_path):
    disk = tmp_path / "disk"
    trail = disk / "audit.json"
    with small_disk(disk), serving(tmp_path, {"audit": {"path": str(trail)}}) as server:
        with outage(server) as check:
            filling = fill(disk)
            check()
            filling.unlink()
        whole = []
        for line in lines(trail):
            with contextlib.suppress(json.JSONDecodeError):
                whole.append(json.loads(line)["eventName"])
        assert len(lines(trail)) - len(whole) <= 1
        assert (whole.count("ListKeys"), whole.count("SuspendAccount")) == (CALLS, 1)


@pytest.mark.root
def test_a_change_that_meets_the_full_disk_first_has_its_record(tmp_path):
    disk = tmp_path / "disk"
    settings = {"audit": {"path": str(disk / "audit.json")}}
    with small_disk(disk), serving(tmp_path, settings) as server:
        kms, filling = server.client(), fill(disk)
        for _ in range(3):
            with contextlib.suppress(ClientError):
                kms.create_key(Description="d" * 8000)
        assert not server.is_ready
        filling.unlink()
        eventually(lambda: server.is_ready, 30, server.output)
        keys = sorted(key["KeyArn"] for key in kms.list_keys()["Keys"])
        records = exported(server, "--operation", "CreateKey", "--result", "success")
        assert sorted(record["resources"][0]["ARN"] for record in records) == keys

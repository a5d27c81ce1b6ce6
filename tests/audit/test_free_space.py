"""The trail keeps a floor of free space, and `keystead health` says when space will run out."""

import contextlib
import json
import os
import subprocess
import time

import pytest
from support import health
from support.audit_trail import (
    exported,
    exported_with_gaps,
    make_noise,
    output,
    request_id,
    request_ids,
    started,
)
from support.bucket import NAME, bucket
from support.node import eventually, serving

MIB = 1 << 20
DISK_BYTES = 8 * MIB
FLOOR_BYTES = DISK_BYTES // 20
DAY_SECONDS = 24 * 3600


@pytest.fixture
def disk(tmp_path):
    folder = tmp_path / "disk"
    folder.mkdir()
    options = ["-t", "tmpfs", "-o", f"size={DISK_BYTES}"]
    subprocess.run(["mount", *options, "keystead-test", folder], check=True)
    yield folder
    # The test restore of a backup runs in a process of its own, which ends a moment after its node.
    subprocess.run(["umount", "--lazy", folder], check=True)


def free_bytes(disk, disk_bytes=DISK_BYTES):
    size = os.statvfs(disk)
    assert disk.is_mount() and size.f_blocks * size.f_frsize == disk_bytes
    return size.f_bavail * size.f_frsize


def occupy(disk, most=DISK_BYTES, disk_bytes=DISK_BYTES):
    """Adds to another program's file, but no more than the small disk has free."""
    contents = bytes(min(most, free_bytes(disk, disk_bytes)))
    # The node may take the last blocks first.
    with contextlib.suppress(OSError), (disk / "other").open("ab", buffering=0) as file:
        file.write(contents)


def on_disk(disk, **audit):
    """The limit gives segments of 256 KiB. No test reaches it."""
    return {"audit": {"directory": str(disk / "trail"), "max_size": "4MiB", **audit}}


def write_records(server, disk):
    """Writes about 1 MiB of records. Returns a key, and the id of one of the first requests."""
    kms = server.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    first = request_id(kms.encrypt(KeyId=key, Plaintext=b"x"))
    make_noise(kms, key, 1024)
    # Packing would free space too.
    eventually(lambda: len(list(disk.glob("trail/requests/*.jsonl"))) <= 1, 30, server.output)
    return key, first


def drop_reasons(server):
    records = exported(server, "--operation", "DropAuditRecords")
    return {record["serviceEventDetails"]["reason"] for record in records}


@pytest.mark.root
def test_old_requests_make_room_only_with_the_setting(tmp_path, disk):
    with serving(tmp_path, on_disk(disk)) as server:
        key, first = write_records(server, disk)
        health.see(server, "DropForSpaceOff")
        occupy(disk)
        assert health.see(server, "DiskFillsUp")["Severity"] == "Critical"
        (disk / "other").unlink()
        health.see_end(server, "DiskFillsUp")
        assert request_ids(exported(server, "--operation", "Encrypt")) == [first]

    server.settings = on_disk(disk, drop_for_space=True)
    with started(server):
        health.see_end(server, "DropForSpaceOff")
        eventually((disk / "trail/dropped").exists, 30, server.output)
        occupy(disk)
        eventually(lambda: free_bytes(disk) >= FLOOR_BYTES and server.is_ready, 30, server.output)
        server.client().generate_data_key(KeyId=key, NumberOfBytes=1)
        eventually(lambda: drop_reasons(server) == {"space"}, 30, server.output)
        assert exported_with_gaps(server, "--operation", "Encrypt", "--since", "1h") == []
        assert len(exported(server, "--operation", "CreateKey")) == 1
        assert "as they were written" in output(server.run("audit", "verify"))
        assert health.see(server, "AuditRecordsAtRisk")["Severity"] == "Warning"
        (disk / "other").unlink()
        health.see_end(server, "AuditRecordsAtRisk")


@pytest.mark.root
def test_undelivered_records_go_only_as_new_ones_need_the_room(tmp_path, disk):
    """The floor of this disk is 12.8 MiB, and another program leaves 4 MiB."""
    size = 256 * MIB
    subprocess.run(["mount", "-o", f"remount,size={size}", disk], check=True)
    with serving(tmp_path, on_disk(disk, drop_for_space=True, max_size="16MiB")) as server:
        key, first = write_records(server, disk)
        make_noise(server.client(), key, 256)
        eventually(lambda: len(list(disk.glob("trail/requests/*.jsonl"))) <= 1, 30, server.output)
        occupy(disk, free_bytes(disk, size) - 4 * MIB, size)
        health.see(server, "DiskFillsUp")
        # The node looks at its disk twice a second.
        time.sleep(2)
        assert drop_reasons(server) == set()
        assert request_ids(exported(server, "--operation", "Encrypt")) == [first]

        def has_dropped():
            make_noise(server.client(), key, 512)
            return drop_reasons(server) == {"space"}

        eventually(has_dropped, 60, server.output)
        assert server.is_ready and free_bytes(disk, size) > MIB


@pytest.mark.root
def test_delivered_records_make_room_and_are_still_found(tmp_path, disk):
    credentials = {"AWS_ACCESS_KEY_ID": "writer", "AWS_SECRET_ACCESS_KEY": "secret"}
    with bucket(tmp_path / "bucket") as store:
        place = {"deliver_to": f"s3://{NAME}/trail", "s3_endpoint": store.endpoint}
        settings = on_disk(disk, drop_for_space=True, deliver_every="1s", **place)
        with serving(tmp_path, settings, credentials) as server:
            key, first = write_records(server, disk)

            def delivered_count():
                state = disk / "trail/delivery.json"
                return state.exists() and json.loads(state.read_text())["extent"]["end"]

            eventually(lambda: delivered_count() > 150, 60, server.output)
            # The node reports a delivery to the cluster before it begins the next one.
            count = delivered_count()
            server.client().describe_key(KeyId=key)
            eventually(lambda: delivered_count() > count, 60, server.output)
            eventually((disk / "trail/dropped").exists, 30, server.output)
            occupy(disk)
            eventually(lambda: free_bytes(disk) >= FLOOR_BYTES, 60, server.output)
            eventually(lambda: "delivered" in drop_reasons(server), 30, server.output)
            eventually(lambda: server.is_ready, 30, server.output)
            found = exported(server, "--operation", "Encrypt", "--since", "1h")
            assert request_ids(found) == [first]


@pytest.mark.root
def test_growth_is_announced_ahead_also_after_a_restart(tmp_path, disk):
    clock, measurements = tmp_path / "clock", disk / "trail/growth.json"
    with serving(tmp_path, on_disk(disk), {"KEYSTEAD_TEST_CLOCK": str(clock)}) as server:

        def measured_days():
            health.ask(server)
            return measurements.exists() and len(json.loads(measurements.read_text())["samples"])

        for day in range(8):
            occupy(disk, MIB // 8)
            draft = tmp_path / "next-clock"
            draft.write_text(str(day * DAY_SECONDS))
            draft.rename(clock)
            eventually(lambda day=day: measured_days() > day, 60, server.output)
    with started(server):
        assert health.see(server, "DiskFillsUp")["Severity"] == "Warning"
        subprocess.run(["mount", "-o", f"remount,size={8 * DISK_BYTES}", disk], check=True)
        health.see_end(server, "DiskFillsUp")


@pytest.mark.root
@pytest.mark.parametrize(("section", "setting"), [("backup", "folder"), ("audit", "path")])
def test_other_disks_are_watched_and_their_files_named(tmp_path, disk, section, setting):
    path = str(disk / section)
    settings = {"audit": {"directory": str(tmp_path / "trail")}}
    settings.setdefault(section, {})[setting] = path
    with serving(tmp_path, settings) as server:
        occupy(disk, free_bytes(disk) - MIB // 2)
        finding = health.see(server, "DiskFillsUp")
        assert finding["Subject"] == path
        assert f"{path} take" in finding["Cause"]
        (disk / "other").unlink()
        health.see_end(server, "DiskFillsUp")

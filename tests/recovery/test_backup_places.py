"""Backups in S3 and in directories: a store that is silent, and what `restore` chooses."""

import json
import socket
from uuid import uuid4

import pytest
from support.bucket import NAME, bucket
from support.node import REGION, Server, eventually, serving

CREDENTIALS = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage"}


def scheduled_name(day, cluster):
    return f"2026-01-{day:02}T000000Z-{cluster}-{1:016x}-{2:016x}-{REGION}.backup"


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A backup, the id of its cluster, and its seal file."""
    folder = tmp_path_factory.mktemp("made")
    with serving(folder) as server:
        assert server.run("backup", "create", folder / "backup").returncode == 0
        facts = server.run("backup", "verify", folder / "backup", "--output", "json").stdout
    return (folder / "backup").read_bytes(), json.loads(facts)["ClusterId"], folder / "seal.key"


@pytest.mark.parametrize("kind", ["directory", "s3"])
def test_restore_takes_the_newest_backup_of_one_cluster(tmp_path, made, kind):
    def restore(place):
        return server.run("backup", "restore", place, "--yes", **CREDENTIALS)

    (backup, cluster, seal), top = made, tmp_path / "bucket/prod"
    newest, foreign = top / "b" / scheduled_name(2, cluster), top / scheduled_name(3, uuid4())
    for file in (top / "c" / scheduled_name(1, cluster), top / "notes.txt", newest, foreign):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(backup if file == newest else b"another")
    place = f"s3://{NAME}/prod" if kind == "s3" else str(top)
    with bucket(top.parent) as storage:
        # The store needs no Region.
        settings = {"seal": {"path": str(seal)}, "backup": {"s3_endpoint": storage.endpoint}}
        server = Server(tmp_path / "server", settings).configure()
        done = restore(place)
        assert done.returncode == 1 and "several clusters" in done.stderr, done.stderr
        assert "no backup" in restore(f"{place}/notes.txt").stderr
        foreign.unlink()
        done = restore(place)
    assert done.returncode == 0, done.stderr
    assert f"The newest backup is {place}/b/{newest.name}." in done.stderr


@pytest.mark.parametrize("ignores_ranges", [False, True])
def test_restore_survives_throttling_and_broken_downloads(tmp_path, made, ignores_ranges):
    backup, _, seal = made
    (tmp_path / "one.backup").write_bytes(backup)
    with bucket(tmp_path) as storage:
        storage.refused_downloads = [(503, "SlowDown")] * 4
        storage.broken_downloads = 3
        storage.ignores_ranges = ignores_ranges
        settings = {"seal": {"path": str(seal)}, "backup": {"s3_endpoint": storage.endpoint}}
        server = Server(tmp_path / "server", settings).configure()
        done = server.run("backup", "restore", f"s3://{NAME}/one.backup", "--yes", **CREDENTIALS)
    assert done.returncode == 0, done.stderr
    assert storage.broken_downloads == 0


@pytest.mark.slow
def test_a_store_that_never_answers_is_a_failure(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        backup = {"folder": str(tmp_path / "backups"), "copy_to": ["s3://kept"], "s3_region": "a"}
        backup["s3_endpoint"] = f"http://127.0.0.1:{silent.getsockname()[1]}"
        server = Server(tmp_path / "server", {"backup": backup}, CREDENTIALS).initialise()
        server.configure().start()
        try:
            eventually(lambda: "cannot copy the backup" in server.output(), 90, server.output)
            assert "timed out" in server.output() or "timeout" in server.output()
        finally:
            assert server.stop() == 0, server.output()

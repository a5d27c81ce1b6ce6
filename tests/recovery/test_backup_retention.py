"""Retention counts and removes only the cluster's own backups, in every kind of place."""

import contextlib
import json
import os
import shutil
import tomllib

import pytest
from support import health
from support.archives import unpack
from support.bucket import NAME, bucket
from support.cluster import running
from support.node import ACCOUNT, ROOT, Server, eventually

PATIENCE_SECONDS = 90
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage"}
DAY = 24 * 3600


class Places:
    """`backup.folder`, a directory for copies, and a prefix in a bucket."""

    def __init__(self, top, storage):
        self.storage = storage
        self.all = self.folder, self.directory, self.prefix = (
            top / "backups",
            top / "copies",
            storage.folder / "prod",
        )
        for place in self.all:
            place.mkdir(parents=True)

    def settings(self, **more):
        backup = {
            "folder": str(self.folder),
            "copy_to": [str(self.directory), f"s3://{NAME}/prod"],
            "s3_region": "eu-west-1",
            "s3_endpoint": self.storage.endpoint,
        }
        return {"backup": backup | more}

    def put(self, name, contents, day=0):
        for place in self.all:
            (place / name).parent.mkdir(exist_ok=True)
            (place / name).write_bytes(contents)
            os.utime(place / name, (day * DAY, day * DAY))


@pytest.fixture
def places(tmp_path):
    with bucket(tmp_path / "bucket") as storage:
        yield Places(tmp_path, storage)


class Released:
    """A cluster that version 0.1.0 made, and a backup that this version wrote of it."""

    def __init__(self, folder):
        unpack(ROOT / "tests/data/e3eb8a6.tar.gz", folder)
        (folder / "seal.key").chmod(0o400)
        self.folder, self.backup = folder, (folder / "backup.keystead").read_bytes()
        self.region = tomllib.loads((folder / "keystead.toml").read_text())["region"]

    def name(self, day):
        """As the releases name their backups."""
        return f"2020-01-{day:02}T000000Z-{self.region}.backup"

    def server(self, settings):
        return Server(self.folder, settings | {"": {"region": self.region}}, CREDENTIALS)

    def of_another_cluster(self):
        other = Server(self.folder / "other", {"": {"region": self.region}}).initialise()
        with started(other):
            other.run("backup", "create", other.folder / "backup").check_returncode()
        return (other.folder / "backup").read_bytes()


@pytest.fixture
def released(tmp_path):
    """The time since the data was frozen would be a leap of the clock, which holds retention."""
    released = Released(tmp_path / "node")
    with started(released.server({})) as node:
        node.run("root", "rotate-domain-key").check_returncode()
    return released


@contextlib.contextmanager
def started(server):
    server.configure().start()
    try:
        yield server
    finally:
        assert server.stop() == 0, server.output()


def files(place):
    """Their contents, by their paths in the place."""
    found = (path for path in place.rglob("*.backup") if path.is_file())
    return {str(path.relative_to(place)): path.read_bytes() for path in found}


def copied(node):
    """The names of the backups that it copied, once for each place."""
    lines = (json.loads(line) for line in node.output().splitlines() if "backup copied" in line)
    return [line["fields"]["name"] for line in lines]


def await_copies(node, count=1, known=()):
    """Waits until so many new backups have reached both places for copies."""

    def new():
        names = [name for name in copied(node) if name not in known]
        return {name for name in names if names.count(name) == 2}

    eventually(lambda: len(new()) >= count, PATIENCE_SECONDS, node.output)


def test_a_copy_counts_although_an_old_one_cannot_be_removed(places, released):
    old = released.name(1)
    places.put(old, released.backup, 1)
    places.storage.deletable = False
    with started(released.server(places.settings(keep=1))) as node:

        def in_bucket():
            schedule = node.run("backup", "schedule", "--output", "json").stdout
            return json.loads(schedule)["Copies"][1]

        def has_tried():
            status = in_bucket()
            return status["Failure"] or status.get("RemovalFailure")

        eventually(has_tried, PATIENCE_SECONDS, node.output)
        status = in_bucket()
        assert status["Failure"] is None and status["AgeSeconds"] < DAY
        assert old in status["RemovalFailure"]
        assert "cannot remove an old backup" in node.output()
        assert len(files(places.prefix)) == 2
        assert old in health.see(node, "BackupNotRemoved")["Cause"]
        places.storage.deletable = True
        health.see_end(node, "BackupNotRemoved", seconds=PATIENCE_SECONDS)
        assert old not in files(places.prefix)


def test_a_backup_of_a_wrong_clock_is_not_taken_for_the_newest(places, released):
    ahead = released.name(1).replace("2020", "2999")
    places.put(ahead, released.backup, 1)
    with started(released.server(places.settings(keep=1))) as node:
        await_copies(node, known=[ahead])
    for place in places.all:
        [kept] = files(place)
        assert not kept.startswith("2999")

    places.put(ahead, released.backup, 1)
    shutil.rmtree(node.folder / "data")
    done = node.run("backup", "restore", places.directory, "--yes", **CREDENTIALS)
    assert (
        done.returncode == 0 and f"The newest backup is {places.directory}/{kept}" in done.stderr
    ), done.stderr


def test_only_own_backups_go_also_those_of_a_release(places, released):
    own = [released.name(day) for day in (3, 4, 5)]
    foreign = released.of_another_cluster()
    others = {
        released.name(1): foreign,
        released.name(2): b"no backup",
        released.name(9): foreign,
        f"2020/{released.name(1)}": released.backup,
        f"archive/{released.name(1)}": released.backup,
        f"keep-{released.name(1)}": released.backup,
    }
    for day, name in enumerate(own, 1):
        places.put(name, released.backup, day)
    for name, contents in others.items():
        places.put(name, contents)
    with started(released.server(places.settings(keep=3))) as node:
        await_copies(node, known=own)
    for place in places.all:
        found = files(place)
        assert {name: found.get(name) for name in others} == others, place
        *kept, new = sorted(found.keys() - others.keys())
        assert kept == own[1:] and new not in own, place
    assert node.logged("keeping backups that this cluster cannot prove it wrote")


def test_a_file_with_the_same_name_is_neither_replaced_nor_taken_for_the_copy(places, released):
    name, foreign = released.name(1), released.of_another_cluster()
    places.put(name, foreign)
    (places.folder / name).write_bytes(released.backup)
    with started(released.server(places.settings(keep=1))) as node:
        await_copies(node)
    for place in (places.directory, places.prefix):
        found = files(place)
        assert found.pop(name) == foreign
        assert list(found.values()) == [released.backup]


@pytest.mark.slow
def test_a_bucket_that_cannot_be_read(places, released):
    """Only a header would tell whose backup the one of a release is."""
    places.storage.readable = False
    (places.prefix / released.name(1)).write_bytes(released.backup)
    with started(released.server(places.settings(keep=1, every="1s"))) as node:
        await_copies(node, 2)
    found = files(places.prefix)
    assert found.pop(released.name(1), None) == released.backup
    assert sorted(set(copied(node)))[0] not in found and found


@pytest.mark.parametrize("successor", ["new", "restored"])
def test_the_backups_of_a_lost_cluster_stay(places, tmp_path, successor):
    settings = places.settings(keep=1)
    with started(Server(tmp_path / "node", settings, CREDENTIALS).initialise()) as node:
        await_copies(node)
    before = {place: files(place) for place in places.all}
    [name] = before[places.folder]
    shutil.rmtree(node.folder / "data")
    settings["backup"]["every"] = "1s"
    if successor == "new":
        options = ["--account", ACCOUNT, "--ignore-earlier-cluster"]
        node.configure().run("cluster", "init", *options).check_returncode()
    else:
        node.run("backup", "restore", places.folder / name, "--yes").check_returncode()
    with started(node):
        await_copies(node, 2, known=[name])
    first = min(set(copied(node)) - {name})
    for place in places.all:
        found = files(place)
        assert found.pop(name, None) == before[place][name], place
        assert found and first not in found, place


@pytest.mark.slow
def test_members_that_share_a_place_keep_their_backups_of_the_same_second(places):
    with running(environment=CREDENTIALS) as cluster:
        cluster.stop()
        for node in cluster.nodes:
            node.own = places.settings(keep=3, folder=str(node.folder / "backups"))
            node.configure()
        cluster.start()
        for node in cluster.nodes:
            await_copies(node)
        made = [item for node in cluster.nodes for item in files(node.folder / "backups").items()]
    for place in (places.directory, places.prefix):
        assert sorted(files(place).items()) == sorted(made)


@pytest.mark.slow
def test_members_that_share_the_backup_directory(tmp_path):
    def verified(node):
        return node.output().count("scheduled backup verified")

    with running({"backup": {"folder": str(tmp_path), "every": "1ms", "keep": 1}}) as cluster:
        nodes = cluster.nodes
        eventually(lambda: min(map(verified, nodes)) > 1, PATIENCE_SECONDS, cluster.last_words)
        assert not [node for node in nodes if "its test restore failed" in node.output()]
    # Of six or more. Each member may have been testing one.
    assert 1 <= len(files(tmp_path)) <= 1 + len(nodes)

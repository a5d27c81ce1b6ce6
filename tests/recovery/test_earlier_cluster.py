"""New nodes create no empty cluster beside the audit trail or the backups of an earlier one."""

import contextlib
import secrets
import shutil
import socket

import pytest
from support.node import REGION, eventually
from support.sealing import unformed

PATIENCE_SECONDS = 60
REFUSED = "refusing to create an empty cluster"
UNREADABLE = "cannot look for an earlier cluster's files"


@contextlib.contextmanager
def new_nodes(**settings):
    with unformed({"cluster": {"expect": 2} | settings}, size=2) as cluster:
        (cluster.folder / "join.secret").write_text(secrets.token_hex(16))
        (cluster.folder / "seal.key").write_bytes(secrets.token_bytes(32))
        (cluster.folder / "seal.key").chmod(0o400)
        yield cluster


def launch_until(cluster, text):
    def is_logged():
        assert not any(node.is_ready for node in cluster.nodes)
        return all(text in node.output() for node in cluster.nodes)

    for node in cluster.nodes:
        node.configure().launch()
    eventually(is_logged, PATIENCE_SECONDS, cluster.last_words)


def assert_refused(cluster, files):
    """The files are not those of the node that would create the cluster."""
    why = f"node-2 has found an earlier cluster's {files}"
    launch_until(cluster, REFUSED)
    assert all(why in node.output() for node in cluster.nodes), cluster.last_words()
    done = cluster.nodes[0].run("cluster", "create")
    assert done.returncode == 1 and why in done.stderr and "keystead recover" in done.stderr
    assert not any(node.is_ready for node in cluster.nodes)
    cluster.nodes[0].done("cluster", "create", "--ignore-earlier-cluster")
    cluster.settle()


@pytest.mark.parametrize(
    "left", ["audit.json.d", pytest.param("audit.json", marks=pytest.mark.slow)]
)
def test_a_trail_is_left(left):
    with new_nodes() as cluster:
        cluster.start().nodes[1].new_account()
        cluster.stop()
        kept = cluster.nodes[1].folder / left
        aside = kept.rename(cluster.folder / "aside")
        for node in cluster.nodes:
            shutil.rmtree(node.folder)
            node.folder.mkdir()
        aside.rename(kept)
        assert_refused(cluster, f"audit records in {kept}")


@pytest.mark.parametrize("place", ["folder", "copy_to"])
def test_a_backup_is_left(place):
    with new_nodes(create_on_request=place == "folder") as cluster:
        left = cluster.folder / "left"
        left.mkdir()
        (left / f"2026-01-05T030000.000Z-{REGION}.backup").touch()
        backup = {"folder": str(cluster.folder / "backups")} | {place: str(left)}
        cluster.nodes[1].own["backup"] = backup
        assert_refused(cluster, f"backups in {left}")


def test_own_files_and_other_regions_do_not_count():
    with new_nodes(create_on_request=True) as cluster:
        (cluster.folder / "2026-01-05T030000.000Z-ap-south-1.backup").touch()
        cluster.nodes[1].own["backup"] = {"folder": str(cluster.folder)}
        for end in (cluster.stop, cluster.kill):
            launch_until(cluster, "all nodes have empty data directories")
            end()
        for node in cluster.nodes:
            node.launch()
        cluster.nodes[0].done("cluster", "create")
        cluster.settle()


@pytest.mark.slow
def test_a_silent_bucket_delays_creation_but_not_joining():
    with new_nodes() as cluster, socket.create_server(("127.0.0.1", 0)) as silent:
        backup = {
            "folder": str(cluster.folder / "backups"),
            "copy_to": "s3://backups",
            "s3_region": REGION,
            "s3_endpoint": f"http://127.0.0.1:{silent.getsockname()[1]}",
        }
        access = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}

        def start_with_bucket(node):
            node.own["backup"] = backup
            node.environment |= access | {"AWS_EC2_METADATA_DISABLED": "true"}
            node.configure()
            cluster.start()
            return node.output()

        assert UNREADABLE in start_with_bucket(cluster.nodes[1])
        assert UNREADABLE not in start_with_bucket(cluster.add(3))


def test_a_node_without_seeds_is_sent_to_recover():
    with unformed({}, size=1) as cluster:
        [node] = cluster.nodes
        left = cluster.folder / "left"
        left.mkdir()
        node.own |= {"backup": {"folder": str(left)}, "cluster": {"seeds": []}}
        (cluster.folder / "join.secret").write_text(secrets.token_hex(16))
        assert "cluster init" in node.configure().run("server").stderr
        (left / f"2026-01-05T030000.000Z-{REGION}.backup").touch()
        advice = node.run("server").stderr
        assert "keystead recover" in advice and "cluster init" not in advice

"""No mode of what the commands create depends on the umask."""

import contextlib
import os
import stat
import subprocess

import pytest
from protocols.kubernetes.plugin import Plugin
from support.cluster import running
from support.node import Node, binary, eventually

PRIVATE = {"directory": {0o700}, "file": {0o600}, "socket": {0o600}}


@contextlib.contextmanager
def umask(mask):
    before = os.umask(mask)
    try:
        yield
    finally:
        os.umask(before)


def modes(*folders):
    """The modes in these directories and of themselves, by kind. Seal files are always 0400."""
    found = {}
    for path in (path for folder in folders for path in [folder, *folder.rglob("*")]):
        # A running node removes files.
        with contextlib.suppress(FileNotFoundError):
            mode = path.lstat().st_mode
            kind = {stat.S_IFDIR: "directory", stat.S_IFSOCK: "socket"}.get(
                stat.S_IFMT(mode), "file"
            )
            if path.name != "seal.key":
                found.setdefault(kind, set()).add(stat.S_IMODE(mode))
    return found


@pytest.mark.parametrize("mask", [0, 0o027], ids=oct)
def test_server_backups_and_plugin(tmp_path, mask):
    backups = tmp_path / "backups"
    with running(size=1) as cluster, Plugin(cluster) as plugin:
        [node] = cluster.nodes
        with umask(mask):
            plugin.start()
        assert modes(plugin.socket.parent) == {"directory": {0o700}, "socket": {0o600}}

        node.done("backup", "create", tmp_path / "backup")
        assert node.stop() == 0
        node.empty()
        node.own = {"backup": {"folder": str(backups)}}
        node.configure()
        with umask(mask):
            node.done("backup", "restore", tmp_path / "backup", "--yes")
            node.start()
        eventually(lambda: "scheduled backup verified" in node.output(), 60, node.output)
        assert modes(node.data, backups) == PRIVATE


def test_development_node(tmp_path):
    with umask(0):
        node = Node(["--data-dir", tmp_path / "new/data"]).start()
    found = modes(tmp_path / "new")
    assert node.stop() == 0
    assert found == PRIVATE


@pytest.mark.parametrize("mask", [0, 0o077], ids=oct)
def test_man_pages_are_for_all_users(tmp_path, mask):
    subprocess.run([binary(), "man-pages", tmp_path / "man1"], check=True, umask=mask)
    assert modes(tmp_path / "man1") == {"directory": {0o755}, "file": {0o644}}

"""The drill: a cluster is gone, and a backup and three shares are all that is left.

Somebody who types what docs/recover/lost-site.md says, and nothing else, gets a cluster that opens
the old ciphertexts.
"""

import json
import os
import pathlib
import re
import shutil

import pytest
from support.cluster import running
from support.node import binary, clean_environment
from support.sealing import add, seal_file, unformed
from support.typist import Typist
from support.writers import check_opens, writing

DOCUMENT = pathlib.Path(__file__).parents[2] / "docs/recover/lost-site.md"
HEADING = "### Restore a backup"


def commands():
    """The lines of the first block of commands under the heading."""
    section = DOCUMENT.read_text().split(f"\n{HEADING}\n", 1)[1]
    return re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1].splitlines()


def keys_in(server, backup):
    """How many keys are in a backup, and their digest."""
    done = server.run("backup", "verify", backup, "--output", "json")
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    return found["Keys"], found["KeysDigest"]


@pytest.mark.slow
def test_by_the_book(tmp_path):
    with running(size=3) as cluster:
        _, shares = add(cluster.nodes[0], "--shares", "3/5")
        with writing(cluster.nodes[1]) as written:
            pass
        backup = tmp_path / "monday.keystead"
        cluster.nodes[2].done("backup", "create", backup)
        before = keys_in(cluster.nodes[0], backup)
        accounts = cluster.accounts
        cluster.stop()
        for node in cluster.nodes:
            shutil.rmtree(node.folder)
        seal_file(cluster.nodes[0]).unlink()

    with unformed(size=1) as cluster:
        [node], cluster.accounts = cluster.nodes, accounts
        restore, serve = commands()
        assert restore.startswith("keystead backup restore ") and serve == "keystead server"
        # The document's name of the file is an example, and that of the configuration the default.
        restore = restore.replace("/backups/monday.keystead", str(backup))
        configuration = pathlib.Path(node.configuration)
        assert configuration.name == "keystead.toml"
        (tmp_path / "keystead").symlink_to(binary())
        path = f"{tmp_path}:{os.environ['PATH']}"
        person = Typist(restore, configuration.parent, clean_environment(PATH=path))
        status = person.answer([*shares[1:4], "yes"])
        assert status == 0 and person.answered == 4, person.said
        node.start()
        check_opens(node, written)
        node.done("backup", "create", tmp_path / "again")
        assert keys_in(node, tmp_path / "again") == before

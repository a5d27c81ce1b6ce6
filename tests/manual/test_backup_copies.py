"""Copies of scheduled backups in a bucket, for which moto stands, and in a directory."""

import json

import pytest
from manual.machine import eventually

KEPT = 2
BACKUPS = """
[backup]
folder = "/backups"
every = "1s"
keep = {kept}
copy_to = ["s3://kept/keystead/", "/mnt/other-site"]
s3_region = "eu-west-1"
s3_endpoint = "http://localhost:4566"
"""
STORAGE = "--endpoint-url http://localhost:4566 --region eu-west-1"


@pytest.fixture(scope="module")
def node(configured):
    [machine] = configured("kms-0")
    path = "/etc/keystead/keystead.toml"
    machine.write(path, machine.read(path) + BACKUPS.format(kept=KEPT))
    machine.environment |= {"AWS_ACCESS_KEY_ID": "AKIASTORAGE", "AWS_SECRET_ACCESS_KEY": "secret"}
    machine.run("mkdir -p /mnt/other-site")
    machine.write("/mnt/other-site/of-somebody-else", "")
    return machine


def copies(node):
    """What `keystead backup status` says of each place."""
    said = json.loads(node.run("keystead backup status --output json"))
    return {copy["Place"]: copy for copy in said["Copies"]}


@pytest.mark.slow
def test_copies_outlive_the_machine(node):
    node.follow("keystead cluster init --account 123456789012\nkeystead server")
    bucket, folder = "s3://kept/keystead/", "/mnt/other-site"
    # Nothing waits for a storage that is away, and everybody is told.
    eventually(lambda: copies(node)[bucket]["Failure"], 60)
    eventually(lambda: copies(node)[folder]["AgeSeconds"] is not None, 60)
    assert copies(node)[folder]["Failure"] is None

    node.serve("moto_server --port 4566")
    create = f"aws {STORAGE} s3 mb s3://kept >/dev/null && echo made || true"
    eventually(lambda: "made" in node.run(create), 60)
    node.run(f"echo x | aws {STORAGE} s3 cp - {bucket}of-somebody-else")
    eventually(lambda: copies(node)[bucket]["AgeSeconds"] is not None, 60)
    assert copies(node)[bucket]["Failure"] is None

    def listed():
        lines = node.run(f"aws {STORAGE} s3 ls {bucket}").splitlines()
        return [line.split()[-1] for line in lines]

    first = set(listed())
    eventually(lambda: len(set(listed()) - first) > KEPT - 1, 60)
    names = listed()
    assert "of-somebody-else" in names and len(names) <= KEPT + 1
    assert "of-somebody-else" in node.run(f"ls {folder}")
    newest = max(name for name in names if name.endswith(".backup"))
    node.run(f"aws {STORAGE} s3 cp {bucket}{newest} /tmp/copy")
    assert "KeysDigest" in node.run("keystead backup verify /tmp/copy")

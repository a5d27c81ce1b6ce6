"""A byte order mark or a space that came with a new passphrase locks nobody out."""

import subprocess

import pytest
from support.node import binary
from support.releases import RELEASES
from support.sealing import NO_FILE, PASSPHRASE, initialise, start_sealed, unformed

MARK = "\ufeff"


@pytest.mark.release
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.version)
def test_a_file_opens_the_seal_that_it_made_with_a_release(tmp_path, release):
    file = tmp_path / "passphrase"
    file.write_bytes(f"{MARK}{PASSPHRASE}\r\n".encode())
    with unformed(NO_FILE, size=1) as cluster:
        [node] = cluster.nodes
        node.program = release.program()
        initialise(node.configure(), "--passphrase", secret=file.read_bytes().decode())
        node.program = None
        start_sealed(node).done("unseal", "--secret-file", file)
        node.await_serving()


def test_the_typed_passphrase_opens_a_kit(tmp_path):
    def prepare(options, passphrase):
        command = [binary(), "cluster", "prepare", *options.split()]
        done = subprocess.run(command, cwd=tmp_path, input=passphrase.encode(), capture_output=True)
        assert done.returncode == 0, done.stderr
        return done.stderr.decode()

    warnings = prepare("prod --region eu-central-1 --machines a.example", f"{MARK}{PASSPHRASE} \n")
    prepare("next --kit prod/recovery-kit.txt", PASSPHRASE)
    assert "ends with a space" in warnings and PASSPHRASE not in warnings

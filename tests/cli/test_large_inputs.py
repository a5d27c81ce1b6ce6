"""A command that reads a small file whole stops at the stated limit."""

import subprocess

import pytest
from support.audit_trail import development_node
from support.node import binary

# Without the limit, the command fails at this size, and does not take the machine's memory.
ADDRESS_SPACE = 2 << 30
COMMANDS = [
    "credentials revoke --yes --certificate FILE",
    "kmip enrol large --certificate FILE",
    "kmip enrol large --csr FILE",
    "diagnose --config FILE",
    "diagnose --config empty.toml --log FILE",
]


@pytest.fixture(scope="module")
def node():
    with development_node() as node:
        yield node


def refusal(node, folder, line):
    (folder / "empty.toml").touch()
    command = ["prlimit", f"--as={ADDRESS_SPACE}", binary(), *line.split()]
    with subprocess.Popen(["cat", "/dev/zero"], stdout=subprocess.PIPE) as endless:
        how = {"env": node.shell(), "cwd": folder, "capture_output": True, "text": True}
        done = subprocess.run(command, stdin=endless.stdout, timeout=60, **how)
        endless.kill()
    assert done.returncode == 1, done.stderr
    return done.stderr


@pytest.mark.parametrize("line", COMMANDS)
def test_an_endless_file_is_refused(node, tmp_path, line):
    assert "larger than 64 MiB" in refusal(node, tmp_path, line.replace("FILE", "/dev/zero"))


@pytest.mark.parametrize("name", ["huge.pem", "/dev/stdin"])
def test_a_huge_file_and_a_pipe_are_refused(node, tmp_path, name):
    with open(tmp_path / "huge.pem", "wb") as sparse:
        sparse.truncate(3 << 30)
    said = refusal(node, tmp_path, COMMANDS[0].replace("FILE", name))
    assert name in said and "larger than 64 MiB" in said

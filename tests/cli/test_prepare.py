"""`keystead cluster prepare` writes private files, and all of them or none."""

import os
import signal
import subprocess

import pytest
from support.node import binary

# So many that the test can stop the command while it writes their folders.
MACHINES = [f"kms-{number}.example" for number in range(99)]
DRAFTS = ".keystead-unfinished-*"
ATTEMPTS = 20


def start(directory, name):
    options = ["--region", "eu-central-1", "--machines", ",".join(MACHINES)]
    process = subprocess.Popen(
        [binary(), "cluster", "prepare", name, *options],
        cwd=directory,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
        umask=0,
    )
    process.stdin.write("open sesame, please\n")
    process.stdin.close()
    return process


def signal_while_it_writes(directory, number):
    """Returns the directory in which a run got the signal while its draft existed."""
    for attempt in range(ATTEMPTS):
        (folder := directory / str(attempt)).mkdir()
        with start(folder, "prod") as process:
            while process.poll() is None and not os.listdir(folder):
                pass
            process.send_signal(signal.SIGSTOP)
            is_writing = any(folder.glob(DRAFTS))
            process.send_signal(number)
            process.send_signal(signal.SIGCONT)
        if is_writing:
            return folder
    pytest.fail("no run was stopped while it wrote")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_during_the_write_leaves_a_complete_and_private_directory(tmp_path, number):
    folder = signal_while_it_writes(tmp_path, number)
    assert os.listdir(folder) == ["prod"]
    secrets = folder.glob("prod/machines/*/secrets.enc")
    assert sorted(file.parent.name for file in secrets) == sorted(MACHINES)
    assert (folder / "prod/recovery-kit.txt").exists()
    assert [path for path in folder.rglob("*") if path.stat().st_mode & 0o077] == []


def test_the_next_run_names_the_draft_of_a_killed_run(tmp_path):
    folder = signal_while_it_writes(tmp_path, signal.SIGKILL)
    [draft] = folder.iterdir()
    with start(folder, "prod") as process:
        assert f"{draft.name}; delete it" in process.stderr.read()
    assert process.returncode == 0

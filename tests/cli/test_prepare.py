"""`keystead cluster prepare` writes private files, and all of them or none."""

import json
import os
import signal
import subprocess

import pytest
from support.node import binary, clean_environment
from support.releases import RELEASES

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


def prepare(program, directory, *options):
    command = [program, "cluster", "prepare", directory, *options]
    typed = "open sesame, please\n"
    return subprocess.run(command, input=typed, capture_output=True, text=True, check=True).stdout


def knows_all_settings(release, configuration):
    """The check goes on to the files that the settings name, and misses the certificate."""
    command = [release.program(), "config", "check", "--config", configuration]
    done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True)
    return "is not a setting" not in done.stderr


@pytest.mark.release
def test_it_names_the_oldest_release_that_takes_its_folders(tmp_path):
    releases = {release.version: release for release in RELEASES}
    new = "--region=eu-central-1", "--machines=a.example"
    prepare(releases["0.5.0"].program(), tmp_path / "old", *new)
    old_kit = f"--kit={tmp_path}/old/recovery-kit.txt"
    for name, options, expected in [
        ("new", new, "0.6.0"),
        ("kept", [old_kit], "0.5.0"),
        ("renewing", [old_kit, "--remove=auto-renew"], "0.6.0"),
    ]:
        result = json.loads(prepare(binary(), tmp_path / name, *options, "--json"))
        assert result.get("MinimumRelease") == expected, name
        configuration = f"{result['Machines'][0]['Folder']}/keystead.toml"
        assert knows_all_settings(releases[expected], configuration), name
        assert knows_all_settings(releases["0.5.0"], configuration) == (expected == "0.5.0"), name
    assert "need Keystead 0.6.0 or later" in prepare(binary(), tmp_path / "text", *new)


def test_a_drill_needs_the_release_of_its_cluster(tmp_path):
    new = "--region=eu-central-1", "--machines=a.example", "--backups=/mnt/backups"
    prepare(binary(), tmp_path / "new", *new)
    drill = f"--kit={tmp_path}/new/recovery-kit.txt", "--drill-machine=d.example", "--json"
    assert json.loads(prepare(binary(), tmp_path / "drill", *drill))["MinimumRelease"] == "0.6.0"

"""The power cuts of `scripts/long ten-years` drop what was not synced, and keep the rest."""

import os
import subprocess

import pytest
from long.ten_years.disk import Disk, NotOwnDiskError

pytestmark = pytest.mark.root


def run(line):
    subprocess.run(line, shell=True, check=True)


@pytest.fixture
def new_disk(tmp_path):
    """All disks are mounted at one folder, so each hides the one before it."""
    disks = []

    def make():
        disks.append(Disk(run, "", str(tmp_path), str(tmp_path / "disk"), 16 << 20))
        return disks[-1]

    yield make
    for disk in disks:
        run(f"umount {disk.folder}")


def sync(*paths):
    for path in paths:
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


def after_a_cut(disk):
    disk.cut_power()
    disk.restore_power()
    return {file.name: file.read_text() for file in disk.path.iterdir() if file.is_file()}


def test_only_synced_contents_and_names_survive(new_disk):
    disk = new_disk()
    synced = dict.fromkeys(("kept", "overwritten", "extended", "renamed", "removed"), "old")
    for name, text in synced.items():
        (disk.path / name).write_text(text)
        sync(disk.path / name, disk.path)
    for name, mode in (("overwritten", "r+"), ("extended", "a"), ("created", "x")):
        with (disk.path / name).open(mode) as file:
            file.write("new")
    (disk.path / "renamed").rename(disk.path / "other")
    (disk.path / "removed").unlink()
    assert after_a_cut(disk) == synced


@pytest.mark.parametrize(("syncs_draft", "expected"), [(True, "new"), (False, "")])
def test_a_replaced_file_is_empty_unless_its_draft_was_synced(new_disk, syncs_draft, expected):
    disk = new_disk()
    file, draft = disk.path / "file", disk.path / "draft"
    file.write_text("old")
    sync(file, disk.path)
    draft.write_text("new")
    if syncs_draft:
        sync(draft)
    draft.rename(file)
    sync(disk.path)
    assert after_a_cut(disk) == {"file": expected}


def test_no_other_file_system_is_cut_or_filled(new_disk):
    hidden, other = new_disk(), new_disk()
    with pytest.raises(NotOwnDiskError):
        hidden.cut_power()
    with pytest.raises(NotOwnDiskError):
        hidden.fill("large")
    (other.path / "file").write_text("it still takes writes")

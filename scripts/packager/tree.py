"""Files in memory, and their archives. Order, owners and times never come from this machine."""

import gzip
import io
import os
import tarfile
from dataclasses import dataclass
from pathlib import Path, PurePosixPath


@dataclass(frozen=True)
class Entry:
    """A file if it has data, a symbolic link if it has a target, else a directory."""

    data: bytes | None = None
    mode: int = 0o644
    target: str = ""
    owner: int = 0


# By relative path.
Tree = dict[str, Entry]
DIRECTORY = Entry(mode=0o755)


def under(folder: str, tree: Tree) -> Tree:
    """The same entries in a directory."""
    return {f"{folder}/{path}": entry for path, entry in tree.items()}


def with_parents(tree: Tree) -> Tree:
    """The entries and the directories above them, sorted."""
    parents = {str(up): DIRECTORY for path in tree for up in PurePosixPath(path).parents[:-1]}
    return dict(sorted((parents | tree).items()))


def tar(tree: Tree, time: int) -> bytes:
    """An archive without compression."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path, entry in with_parents(tree).items():
            info = tarfile.TarInfo(path)
            info.mode, info.mtime, info.uid, info.gid = entry.mode, time, entry.owner, entry.owner
            if entry.data is None:
                info.type = tarfile.SYMTYPE if entry.target else tarfile.DIRTYPE
            info.size, info.linkname = len(entry.data or b""), entry.target
            archive.addfile(info, io.BytesIO(entry.data or b""))
    return buffer.getvalue()


def compressed(data: bytes, level: int = 9) -> bytes:
    """gzip without a time in its header."""
    return gzip.compress(data, level, mtime=0)


def write(tree: Tree, folder: Path, time: int) -> None:
    """Puts files and directories on the disk, for a tool that packs them."""
    entries = {".": DIRECTORY} | with_parents(tree)
    for path, entry in entries.items():
        if entry.data is None:
            (folder / path).mkdir()
        else:
            (folder / path).write_bytes(entry.data)
    for path, entry in entries.items():
        (folder / path).chmod(entry.mode)
        os.utime(folder / path, (time, time))

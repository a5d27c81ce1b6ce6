"""Runs a program of another architecture with QEMU. As a script: FOLDER DEBS ARCHITECTURE."""

import os
import shutil
import sys
from pathlib import Path

from . import architectures, base
from .tools import Failure
from .tree import with_parents


def emulator(architecture: architectures.Architecture) -> str:
    """Fails if it is not installed."""
    if found := shutil.which(f"qemu-{architecture.machine}"):
        return found
    raise Failure(f"a program for {architecture.name} needs Debian's package qemu-user here")


def prefix(architecture: architectures.Architecture, debs: Path, root: Path) -> list[str]:
    """What precedes the program in a command. Writes the libraries of the image to `root`."""
    if architecture.is_native:
        return []
    system = base.system(base.packages(debs, architecture=architecture))
    # QEMU looks for every file below the root first, so that has only libraries.
    libraries = {path: it for path, it in system.items() if path.startswith(("lib", "usr/lib"))}
    root.mkdir(parents=True)
    for path, entry in with_parents(libraries).items():
        if entry.target:
            is_absolute = entry.target.startswith("/")
            os.symlink(f"{root}{entry.target}" if is_absolute else entry.target, root / path)
        elif entry.data is None:
            (root / path).mkdir()
        else:
            (root / path).write_bytes(entry.data)
    return [emulator(architecture), "-L", str(root)]


if __name__ == "__main__":
    folder, debs, name = sys.argv[1:]
    [chosen] = [it for it in architectures.ALL if it.name == name]
    print(*prefix(chosen, Path(debs), Path(folder)), sep="\n")

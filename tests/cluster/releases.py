"""The released programs. Every later program must work with them."""

import dataclasses
import hashlib
import lzma
import os
import pathlib
import tempfile

import pytest
from node import ROOT

# That of the program under test.
CLUSTER_VERSION = 10
# Beside the checkout.
FOLDER = ROOT.parent / "shared" / "releases"
CACHE = pathlib.Path(os.environ.get("KEYSTEAD_CACHE", "~/.cache/keystead")).expanduser()


@dataclasses.dataclass(frozen=True)
class Release:
    """`file` is in FOLDER/COMMIT; `sha256` is that of the unpacked program."""

    version: str
    commit: str
    cluster_version: int
    file: str
    sha256: str

    def __str__(self):
        return self.version

    def program(self):
        """Its path; it is unpacked once for all runs. Skips the test if the release is missing."""
        packed = FOLDER / self.commit / self.file
        program = CACHE / "releases" / self.commit / "keystead"
        if not packed.exists():
            pytest.skip(f"release {self} is not in {packed}")
        if not program.exists():
            unpacked = lzma.decompress(packed.read_bytes())
            assert hashlib.sha256(unpacked).hexdigest() == self.sha256, f"{packed} is not {self}"
            program.parent.mkdir(parents=True, exist_ok=True)
            # Others may look for it at the same time.
            with tempfile.TemporaryDirectory(dir=program.parent) as folder:
                draft = pathlib.Path(folder) / "keystead"
                draft.write_bytes(unpacked)
                draft.chmod(0o755)
                draft.rename(program)
        return program


# The oldest first. The program of 0.2.0 says that it is 0.1.0.
RELEASES = [
    Release(
        version="0.1.0",
        commit="e3eb8a6",
        cluster_version=8,
        file="keystead.xz",
        sha256="5e2d6e172e5e050387ae54f4be814850d6410a9a9ab0d6bc3c7545d3315e36a4",
    ),
    Release(
        version="0.2.0",
        commit="74d126e",
        cluster_version=9,
        file="keystead-0.2.0.xz",
        sha256="488ce7f40cbba88b0c8ccf4d910c5becb18347ffbd4d42eb5befae0371db4aa0",
    ),
]
FIRST, LAST = RELEASES[0], RELEASES[-1]

"""The released programs. Every later program must work with them."""

import dataclasses
import hashlib
import lzma
import os
import pathlib
import tempfile

import pytest

# That of the program under test.
CLUSTER_VERSION = 14
CACHE = pathlib.Path(os.environ.get("KEYSTEAD_CACHE", "~/.cache/keystead")).expanduser()


@dataclasses.dataclass(frozen=True)
class Release:
    """`file` is in KEYSTEAD_RELEASES/COMMIT; `sha256` is that of the unpacked program."""

    version: str
    commit: str
    cluster_version: int
    file: str
    sha256: str

    def __str__(self):
        return self.version

    def program(self):
        """Its path: in the folder KEYSTEAD_RELEASES, or else as scripts/build-release made it.
        Skips the test if there is neither."""
        if folder := os.environ.get("KEYSTEAD_RELEASES"):
            return self.unpack(pathlib.Path(folder) / self.commit / self.file)
        built = CACHE / "releases" / self.commit / "built/keystead"
        if not built.exists():
            pytest.skip(f"release {self} is missing; `scripts/build-release {self}` builds it")
        return built

    def unpack(self, packed):
        """It is unpacked once for all runs."""
        assert packed.exists(), f"KEYSTEAD_RELEASES lacks release {self}: there is no {packed}"
        program = CACHE / "releases" / self.commit / "keystead"
        if not program.exists():
            try:
                unpacked = lzma.decompress(packed.read_bytes())
            except lzma.LZMAError as error:
                pytest.fail(f"{packed} is damaged: {error}")
            assert hashlib.sha256(unpacked).hexdigest() == self.sha256, f"{packed} is not {self}"
            program.parent.mkdir(parents=True, exist_ok=True)
            # Others may look for it at the same time.
            with tempfile.TemporaryDirectory(dir=program.parent) as folder:
                draft = pathlib.Path(folder) / "keystead"
                draft.write_bytes(unpacked)
                draft.chmod(0o755)
                draft.rename(program)
        return program


# The oldest first; scripts/build-release reads these lines.
# The program of 0.2.0 says that it is 0.1.0, and those from 0.3.0 on add "-dev".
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
    Release(
        version="0.3.0",
        commit="afd3e0a",
        cluster_version=10,
        file="keystead-0.3.0.xz",
        sha256="4f86f6b8b0c2cc09cc11ed2d25040d511f2d48621c7924fcfa23b8121ec74ece",
    ),
    Release(
        version="0.4.0",
        commit="57a5a93",
        cluster_version=11,
        file="keystead-0.4.0.xz",
        sha256="9445fff6e48c231eb16391531858fbbc52686dd8f81f047d3cec8cec3b57aaad",
    ),
    Release(
        version="0.5.0",
        commit="7e81e49",
        cluster_version=12,
        file="keystead-0.5.0.xz",
        sha256="8950cbee45a91d1c8ceb1cc29a5ae5b4c9f2de5bb51f6bb6b5998a6fc8cff916",
    ),
    Release(
        version="0.6.0",
        commit="0d76c38",
        cluster_version=13,
        file="keystead-0.6.0.xz",
        sha256="ec7e2d9a42ebe2eabfba2c9fe78168643ba8ad57526b1474c4be005f216fa564",
    ),
]
FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH = RELEASES[:6]
LAST = RELEASES[-1]
WITH_SIGNED_TRAIL = RELEASES[2:]
# These also have Tang, stored tokens, declared mounts and dual control.
WITH_STORED_KEYS = RELEASES[4:]
# These also know the origins of credentials, renew certificates, and record their settings.
WITH_REVOCATIONS = RELEASES[5:]


def mostly_the_last(releases):
    """Returns parameters with which a test always runs for the last release, and for the earlier
    ones only in the sample of the slow tests."""
    return [*(pytest.param(one, marks=pytest.mark.slow) for one in releases[:-1]), releases[-1]]

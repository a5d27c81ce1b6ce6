"""The program and the PKCS#11 module of the packages, and packages of the first release."""

import fcntl
import os
import pathlib

import pytest
from packager import base, formats, image
from packager.release import Release, help_files
from support import releases
from support.containers import file_of, run


@pytest.fixture(scope="session")
def program(tmp_path_factory):
    folder = tmp_path_factory.mktemp("archive")
    run("tar", "-xf", file_of("tar.gz"), "--strip-components=1", cwd=folder)
    return folder / "bin/keystead"


@pytest.fixture(scope="session")
def packaged_module(tmp_path_factory):
    folder = tmp_path_factory.mktemp("module")
    run("tar", "-xf", file_of("tar.gz", module=True), "--strip-components=1", cwd=folder)
    return folder / "lib/pkcs11/libkeystead-pkcs11.so"


@pytest.fixture(scope="session")
def debs():
    return pathlib.Path(os.environ["KEYSTEAD_IMAGE_DEBS"])


@pytest.fixture(scope="session")
def old(tmp_path_factory, program, debs):
    """A folder with all forms of it. It had no packages, and cannot write its own man pages."""
    first = releases.FIRST.program()
    folder = tmp_path_factory.mktemp("old")
    folder.chmod(0o755)
    release = Release(first, releases.FIRST.version, 1_700_000_000, help_files(program), level=1)
    for make in (formats.archive, formats.deb, formats.rpm, formats.wheel):
        make(release, folder)
    image.image(release, base.system(base.packages(debs)), folder)
    return folder


@pytest.fixture
def alone():
    """For tests that use the published ports or the tag `latest`. /run is that of this run."""
    with open("/run/ports.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield

"""Each format spells the version in its own way, and all files name that of Cargo.toml."""

import itertools
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
from packager import versions
from packager.tools import Failure
from packaging.version import Version

ROOT = Path(__file__).resolve().parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
MAVEN = VERSION.replace("-dev", "-SNAPSHOT")
POM = r"<artifactId>keystead-testcontainers</artifactId>\s*<version>(.*)</version>"
ASCENDING = [
    "0.2.0",
    versions.of_commit("0.2.0", 1_800_000_000),
    "0.3.0-dev",
    versions.of_commit("0.3.0-dev", 1_800_000_000),
    versions.of_commit("0.3.0-dev", 1_800_000_001),
    "0.3.0",
]


@pytest.mark.parametrize(
    ("file", "pattern", "expected"),
    [
        ("deploy/helm/keystead/Chart.yaml", r"\n(?:appV|v)ersion: (.*)", VERSION),
        ("deploy/kubernetes/kustomization.yaml", r"newTag: (.*)", VERSION),
        ("testcontainers/node/package.json", r'"version": "(.*)"', VERSION),
        ("testcontainers/python/pyproject.toml", r'\nversion = "(.*)"', str(Version(VERSION))),
        ("testcontainers/java/pom.xml", POM, MAVEN),
        ("examples/testcontainers/java/pom.xml", POM, MAVEN),
        ("tests/deploy/testcontainers/java/pom.xml", POM, MAVEN),
        ("docs/use/test-suites.md", r"keystead-testcontainers:([^`]*)", MAVEN),
    ],
)
def test_a_file_names_the_version_of_the_program(file, pattern, expected):
    assert set(re.findall(pattern, (ROOT / file).read_text())) == {expected}


def test_pip_sorts_them():
    spelled = list(map(versions.for_python, ASCENDING))
    assert spelled == [str(version) for version in sorted(set(map(Version, spelled)))]


@pytest.mark.skipif(not shutil.which("dpkg"), reason="dpkg is not installed")
def test_dpkg_sorts_them():
    for earlier, later in itertools.pairwise(map(versions.for_system, ASCENDING)):
        subprocess.run(["dpkg", "--compare-versions", earlier, "lt", later], check=True)


@pytest.mark.parametrize("version", ["v1", "1.2", "1.2.3-rc.1", "1.2.3~dev", "1.2.3-dev.post4"])
def test_other_forms_are_refused(version):
    with pytest.raises(Failure, match=r"write it like 1\.2\.3"):
        versions.checked(version)

"""What all packages have in common: the program, its version, and the files that come with it."""

import datetime
import re
import tempfile
import tomllib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from . import architectures, versions
from .tools import ROOT, run, text
from .tree import Entry, Tree, compressed

SUMMARY = "Self-hosted key management service with the AWS KMS API"
DESCRIPTION = "The aws command, the AWS SDKs, SOPS and Terraform work with it unchanged."
LICENSE = "Apache-2.0"
COMPLETIONS = {
    "bash": "bash-completion/completions/keystead",
    "fish": "fish/vendor_completions.d/keystead.fish",
    "zsh": "zsh/site-functions/_keystead",
}


@dataclass
class Release:
    """`shared` are the files for share/; `time` is the time of every file; `level` is gzip's."""

    program: Path
    version: str
    time: int
    shared: Tree
    level: int
    fips: bool = False

    @property
    def name(self) -> str:
        """Of the packages and the image. The program has one name in both builds."""
        return "keystead-fips" if self.fips else "keystead"

    @cached_property
    def architecture(self) -> architectures.Architecture:
        return architectures.of_program(self.program)

    @cached_property
    def executable(self) -> Entry:
        return Entry(self.program.read_bytes(), 0o755)

    @cached_property
    def glibc(self) -> str:
        """The newest version of glibc that has a symbol which the program needs."""
        needed = text("readelf", "--version-info", self.program)
        return f"2.{max(map(int, re.findall(r'GLIBC_2[.]([0-9]+)', needed)))}"

    @cached_property
    def needs_libstdcxx(self) -> bool:
        """True for a program that Cargo built alone."""
        return "libstdc++" in text("readelf", "--dynamic", self.program)

    @property
    def timestamp(self) -> str:
        return f"{datetime.datetime.fromtimestamp(self.time, datetime.UTC):%Y-%m-%dT%H:%M:%SZ}"


def commit_time() -> int:
    """When the commit that is checked out was made."""
    return int(text("git", "log", "-1", "--no-show-signature", "--format=%ct"))


def commit_version() -> str:
    """The workspace's version at its tag. Elsewhere it also has the commit's time."""
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    if f"v{version}" in text("git", "tag", "--points-at", "HEAD").split():
        return versions.checked(version)
    return versions.of_commit(version, commit_time())


def source(path: str, mode: int = 0o644) -> Entry:
    """A file of the checkout."""
    return Entry((ROOT / path).read_bytes(), mode)


def help_files(*program: str | Path) -> Tree:
    """Completions and man pages, which the program generates, and the manual."""
    files = {
        path: Entry(run(*program, "completions", shell)) for shell, path in COMPLETIONS.items()
    }
    with tempfile.TemporaryDirectory() as folder:
        run(*program, "man-pages", folder)
        for page in Path(folder).iterdir():
            files[f"man/man1/{page.name}.gz"] = Entry(compressed(page.read_bytes()))
    # Messages name these pages, and a site in trouble may have no other copy.
    for page in sorted([*ROOT.glob("docs/**/*.md"), ROOT / "docs/images/concepts.svg"]):
        files[f"doc/keystead/{page.relative_to(ROOT)}"] = Entry(page.read_bytes())
    return files | {"doc/keystead/settings.md": source("docs/reference/settings.md")}

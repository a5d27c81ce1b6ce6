"""The program as a product: its name, its version, and the files that come with it."""

import tempfile
import tomllib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from . import versions
from .product import Product
from .tools import ROOT, run, text
from .tree import Entry, Tree, compressed

COMPLETIONS = {
    "bash": "bash-completion/completions/keystead",
    "fish": "fish/vendor_completions.d/keystead.fish",
    "zsh": "zsh/site-functions/_keystead",
}


@dataclass
class Release(Product):
    """The ordinary build of the program, or the FIPS build."""

    fips: bool = False

    summary = "Self-hosted key management service with the AWS KMS API"
    description = "The aws command, the AWS SDKs, SOPS and Terraform work with it unchanged."
    sbom_type = "application"

    @property
    def name(self) -> str:
        """Of the packages and the image. The program has one name in both builds."""
        return "keystead-fips" if self.fips else "keystead"

    @cached_property
    def executable(self) -> Entry:
        return Entry(self.binary.read_bytes(), 0o755)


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

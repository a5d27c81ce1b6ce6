"""The files of the repository, and the links and headings of its Markdown pages."""

import re
import subprocess
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

CODE_BLOCK = r"^ *(?P<fence>`{3,}).*?^ *(?P=fence)"
# Code is matched too, so that nothing in it is taken for a link.
CODE_OR_LINK = re.compile(CODE_BLOCK + r"|`[^`]+`|\]\((?P<address>[^)\s]+)\)", re.M | re.S)
SCHEME = re.compile(r"\w+:")


@dataclass(frozen=True)
class Link:
    """A link inside the repository: how it is written, and where it leads."""

    address: str
    target: Path
    anchor: str

    @classmethod
    def on_page(cls, page: Path, address: str) -> Link:
        name, _, anchor = address.partition("#")
        target = (page.parent / name).resolve() if name else page
        return cls(address, target, anchor)


def project_files(root: Path) -> list[Path]:
    """The files that Git tracks. An unpacked archive has no Git, and all its files count."""
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=root, capture_output=True, text=True)
    if listed.stdout:
        paths = [root / name for name in listed.stdout.split("\0")]
    else:
        paths = sorted(root.rglob("*"))
    return [path for path in paths if path.is_file()]


def text_of(file: Path) -> str | None:
    """The contents of a file, or None if it is not text."""
    try:
        return file.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return None


def is_internal(address: str | None) -> bool:
    return address is not None and not SCHEME.match(address)


def links(page: Path) -> list[Link]:
    addresses = [found["address"] for found in CODE_OR_LINK.finditer(page.read_text())]
    return [Link.on_page(page, address) for address in addresses if is_internal(address)]


def replace_links(page: Path, new_address: Callable[[Link], str]) -> str:
    """The text of a page, with a new address for each link inside the repository."""

    def replace(found: re.Match[str]) -> str:
        if not is_internal(found["address"]):
            return found[0]
        link = Link.on_page(page, found["address"])
        return f"]({new_address(link)})"

    return CODE_OR_LINK.sub(replace, page.read_text())


def anchors(page: Path) -> set[str]:
    """The names that GitHub gives the headings of a page. A repeated heading gets a number."""
    found = set()
    seen: Counter[str] = Counter()
    text = re.sub(CODE_BLOCK, "", page.read_text(), flags=re.M | re.S)
    for heading in re.findall(r"^#+ (.+)$", text, re.M):
        plain = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading).lower()
        name = re.sub(r"[^\w\- ]", "", plain).replace(" ", "-")
        found.add(f"{name}-{seen[name]}" if seen[name] else name)
        seen[name] += 1
    return found

"""Checks the links in the repository, and that a reader can find each page of the manual."""

import functools
import re
from collections.abc import Iterator
from pathlib import Path

from .moved import TABLE, moved, pointer_pages
from .named_files import missing_files
from .sources import Link, anchors, links, project_files, text_of

# Messages, alerts and comments name a page by its path in the repository. In a string, the
# path may follow an escaped line break.
NAMED_PAGE = re.compile(r"(?:(?<![\w/-])|(?<=\\n))(?:\.\./)*(docs/[\w/-]+\.md)(?:#([\w-]+))?")


def mistakes(root: Path) -> list[str]:
    return [*broken_links(root), *missing_files(root), *unlisted_pages(root)]


def references(root: Path, file: Path) -> list[Link]:
    """The links of a Markdown page, or the pages of the manual that another file names."""
    if file.suffix == ".md":
        return links(file)
    if file == root / TABLE:
        return list(moved(root).values())
    text = text_of(file) or ""
    if "docs/" not in text:
        return []
    return [Link(found[0], root / found[1], found[2] or "") for found in NAMED_PAGE.finditer(text)]


def broken_links(root: Path) -> Iterator[str]:
    anchors_of = functools.cache(anchors)
    for file in project_files(root):
        for link in references(root, file):
            where = f"{file.relative_to(root)}: {link.address}"
            names_heading = link.anchor and link.target.suffix == ".md"
            if not link.target.is_relative_to(root):
                yield f"{where}: this is outside the repository"
            elif not link.target.exists():
                yield f"{where}: there is no such file"
            elif names_heading and link.anchor not in anchors_of(link.target):
                yield f"{where}: there is no such heading"


def unlisted_pages(root: Path) -> Iterator[str]:
    """Each page is in the index, and in the summary from which the site gets its menu."""
    manual = root / "docs"
    listings = manual / "SUMMARY.md", manual / "README.md"
    pages = set(manual.rglob("*.md")) - set(listings) - pointer_pages(root)
    for listing in listings:
        for page in sorted(pages - {link.target for link in links(listing)}):
            yield f"{page.relative_to(root)}: add this page to {listing.relative_to(root)}"

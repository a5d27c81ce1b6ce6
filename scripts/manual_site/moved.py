"""The earlier addresses of the manual's pages, and where their text is now.

Each row of moved.tsv has both addresses, relative to `docs`.
"""

from pathlib import Path

from .sources import Link

TABLE = "scripts/manual_site/moved.tsv"


def moved(root: Path) -> dict[Link, Link]:
    table, index = root / TABLE, root / "docs/README.md"
    rows = [line.split("\t") for line in table.read_text().splitlines()] if table.exists() else []
    return {Link.on_page(index, old): Link.on_page(index, new) for old, new in rows}


def pointer_pages(root: Path) -> set[Path]:
    """The pages that stay in the repository only because a release names them."""
    return {old.target for old in moved(root) if not old.anchor}

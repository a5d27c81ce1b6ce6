"""What scripts/site runs, with mdBook's program and the folder for the site as arguments."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from . import check_html, check_sources
from .book import Book

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# mdBook empties its output folder. This file shows that the folder has only an earlier site.
MARKER = ".keystead-site"


def may_replace(site: Path) -> bool:
    if not site.exists():
        return True
    if not site.is_dir():
        return False
    return (site / MARKER).exists() or not any(site.iterdir())


def build(mdbook: str, site: Path) -> list[str]:
    """Builds the site, and returns what is wrong with it."""
    with tempfile.TemporaryDirectory() as temporary:
        book = Book(ROOT, Path(temporary, "src"))
        book.write()
        Path(temporary, "book.toml").write_text((HERE / "book.toml").read_text() + book.redirects())
        shutil.copy(HERE / "manual.css", temporary)
        command = [mdbook, "build", temporary, "--dest-dir", str(site)]
        variables = os.environ | {"MDBOOK_LOG": "warn"}
        done = subprocess.run(command, env=variables, stderr=subprocess.PIPE, text=True)
    if site.exists():
        (site / MARKER).touch()
    # mdBook only warns of text that a reader would not see, such as a <NAME> outside backticks.
    warnings = done.stderr.splitlines()
    if done.returncode != 0:
        return [*warnings, f"error: mdBook failed with status {done.returncode}"]
    return [*warnings, *check_html.broken_links(site)]


def main() -> None:
    mdbook, folder = sys.argv[1:]
    site = Path(folder).resolve()
    if not may_replace(site):
        sys.exit(f"error: {site} exists and is not an earlier site; name a new or empty folder")
    mistakes = check_sources.mistakes(ROOT) or build(mdbook, site)
    if mistakes:
        sys.exit("\n".join(mistakes))
    print(f"All links resolve. Open {site / 'index.html'}")


if __name__ == "__main__":
    main()

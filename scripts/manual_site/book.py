"""Copies the manual into the form that mdBook needs.

The pages are written for a repository's browser, so they link to README.md files, to folders, and
to files outside the manual. In the copy each of these is a page, and the site needs no other host.
"""

import os
import re
import shutil
from pathlib import Path

from .moved import moved
from .sources import Link, project_files, replace_links, text_of

IMAGES = (".png", ".svg")
APPENDIX = "Files of the repository"


class Book:
    def __init__(self, root: Path, folder: Path) -> None:
        self.root = root
        self.manual = root / "docs"
        self.folder = folder
        self.files = project_files(root)
        # Each file and folder that the copied pages link to.
        self.linked = {self.manual / "SUMMARY.md"} | {new.target for new in moved(root).values()}

    def write(self) -> None:
        """Copies the summary, and everything that links lead to from there."""
        copied: set[Path] = set()
        while pending := self.linked - copied:
            for source in pending:
                self.copy(source)
            copied |= pending
        self.write_appendix()

    def redirects(self) -> str:
        """The table of book.toml that leads from each earlier address to its text."""

        def html(page: Path) -> Path:
            return self.destination(page).with_suffix(".html")

        def with_anchor(path: object, link: Link) -> str:
            return f"{path}#{link.anchor}" if link.anchor else str(path)

        table = "\n[output.html.redirect]\n"
        for old, new in moved(self.root).items():
            source = with_anchor(html(old.target).relative_to(self.folder), old)
            target = with_anchor(os.path.relpath(html(new.target), html(old.target).parent), new)
            table += f'"/{source}" = "{target}"\n'
        return table

    def destination(self, source: Path) -> Path:
        if source.is_relative_to(self.manual):
            path = self.folder / source.relative_to(self.manual)
        else:
            # book.toml keeps `files` out of the search. Web servers hide names with a leading dot.
            section = "repository" if source.suffix == ".md" else "files"
            names = [re.sub(r"^\.", "dot-", name) for name in source.relative_to(self.root).parts]
            path = self.folder.joinpath(section, *names)
        if source.name == "README.md":
            return path.with_name("index.md")
        if source.suffix in (".md", *IMAGES):
            return path
        return path.with_name(f"{path.name}.md")

    def follow(self, page: Path, link: Link) -> str:
        """Adds the target of a link to the book, and returns the link's address there."""
        readme = link.target / "README.md"
        target = readme if readme.exists() else link.target
        self.linked.add(target)
        path = os.path.relpath(self.destination(target), self.destination(page).parent)
        return f"{path}#{link.anchor}" if link.anchor else path

    def copy(self, source: Path) -> None:
        destination = self.destination(source)
        destination.parent.mkdir(parents=True, exist_ok=True)
        if source.suffix in IMAGES:
            shutil.copyfile(source, destination)
        elif source.suffix == ".md":
            destination.write_text(replace_links(source, lambda link: self.follow(source, link)))
        else:
            body = self.listing(source) if source.is_dir() else code_block(source)
            destination.write_text(f"# `{source.relative_to(self.root)}`\n\n{body}")

    def listing(self, folder: Path) -> str:
        text = ""
        for file in self.files:
            if file.is_relative_to(folder):
                name = str(file.relative_to(folder))
                address = self.follow(folder, Link(name, file, anchor=""))
                text += f"- [`{name}`]({address})\n"
        return text

    def write_appendix(self) -> None:
        """Lists the pages from outside the manual, as mdBook builds only those in the summary."""
        entries = ""
        for source in sorted(self.linked):
            if source.is_relative_to(self.manual) or source.suffix in IMAGES:
                continue
            address = self.destination(source).relative_to(self.folder)
            entries += f"  - [`{source.relative_to(self.root)}`]({address})\n"
        (self.folder / "appendix.md").write_text(f"# {APPENDIX}\n\n{entries}")
        with (self.folder / "SUMMARY.md").open("a") as summary:
            summary.write(f"- [{APPENDIX}](appendix.md)\n{entries}")


def code_block(file: Path) -> str:
    text = text_of(file)
    if text is None:
        return "This file is not text. Take it from the repository.\n"
    fence = "```"
    while fence in text:
        fence += "`"
    return f"{fence}{file.suffix.removeprefix('.')}\n{text.rstrip()}\n{fence}\n"

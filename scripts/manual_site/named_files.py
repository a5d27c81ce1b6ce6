"""Checks that the source files and folders which pages and comments name exist."""

import re
from collections.abc import Iterator
from pathlib import Path

from .sources import project_files, text_of

COMMENTS = {
    ".rs": r"//.*",
    ".proto": r"//.*",
    ".py": r'''(?s:""".*?""")|(?<!\S)# .*''',
    ".toml": r"#.*",
    ".yaml": r"#.*",
    ".yml": r"#.*",
    ".sh": r"#.*",
    "": r"#.*",
}
# A path from the root of the repository, or the end of a source file's path.
NAMED = re.compile(
    r"(?<![\w./$}*<>{-])"
    r"((?:crates|scripts|tests|fuzz|bench|contributing|docs|deploy|proto)/[\w./-]*\w"
    r"|\w[\w./-]*\.(?:rs|proto))"
    r"(?![\w/*{<-]|\.\w)"
)
# These pages are maps of the source, so each path in them is ours, also that of a folder.
MAPS = re.compile(r"contributing/architecture\.md|crates/.*/README\.md")
FOLDER = re.compile(r"`([a-z][\w-]*(?:/[\w-]+)+|[a-z][\w-]*(?=/…?`))/?…?`")
LINK_ADDRESS = re.compile(r"\]\([^)\s]+\)")
# A name with a placeholder, or a file of Google's.
NOT_OURS = re.compile(r"/[A-Z]{4,}[/.](?!md)|^google/")
# It describes earlier releases.
CHANGELOG = "CHANGELOG.md"


def path_endings(root: Path, files: list[Path]) -> set[str]:
    """Each way to name a file or a folder: the end of its path, with or without `src`."""
    endings = set()
    for file in files:
        whole = file.relative_to(root).parts
        for parts in whole, tuple(part for part in whole if part != "src"):
            for end in range(1, len(parts) + 1):
                endings |= {"/".join(parts[start:end]) for start in range(end)}
    return endings


def prose_of(file: Path) -> str:
    """The text of a page, or the comments of a source file."""
    if file.suffix == ".md":
        return LINK_ADDRESS.sub("]", file.read_text())
    if file.suffix not in COMMENTS:
        return ""
    return "\n".join(re.findall(COMMENTS[file.suffix], text_of(file) or ""))


def missing_files(root: Path) -> Iterator[str]:
    files = project_files(root)
    endings = path_endings(root, files)
    for file in files:
        place = file.relative_to(root).as_posix()
        if place == CHANGELOG:
            continue
        prose = prose_of(file)
        folders = FOLDER.findall(prose) if MAPS.fullmatch(place) else []
        for name in sorted({*NAMED.findall(prose), *folders} - endings):
            if not NOT_OURS.search(name):
                yield f"{place}: {name}: there is no such file"

"""What a program or a shared library needs and offers, as readelf reports it."""

import re
from pathlib import Path

from .tools import text


def newest_glibc(file: Path) -> str:
    """The newest version of glibc that has a symbol which the file needs."""
    needed = text("readelf", "--version-info", file)
    return f"2.{max(map(int, re.findall(r'GLIBC_2[.]([0-9]+)', needed)))}"


def needs_libstdcxx(file: Path) -> bool:
    return "libstdc++" in text("readelf", "--dynamic", file)


def has_nodelete(file: Path) -> bool:
    """Whether the library stays in memory after dlclose."""
    dynamic_section = text("readelf", "--dynamic", file)
    return re.search(r"\(FLAGS_1\).*\bNODELETE\b", dynamic_section) is not None


def exported_symbols(file: Path) -> set[str]:
    """The symbols that the file defines for other files of its process."""
    table = text("readelf", "--dyn-syms", "--wide", file)
    # On arm64, a note such as [VARIANT_PCS] may stand between the visibility and the section.
    row = r"\b(?:GLOBAL|WEAK|UNIQUE) +\w+ +(?:\[.*\] +)?(\w+) +(\S+)"
    return {name for section, name in re.findall(row, table) if section != "UND"}

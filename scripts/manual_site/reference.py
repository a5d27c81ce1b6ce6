"""Reads the generated pages of commands, settings and metrics."""

import re
from pathlib import Path

COMMANDS = Path("docs/reference/commands.md")
OPTION_ROW = re.compile(r"^\| `(?:-\w, )?(--[\w-]+)[^`]*` \|(.*)\|$", re.M)
OPTION_DEFAULT = re.compile(r"\[default: ([^]]*)\]|default: (.*?)(?: \[|\s*$)")


def settings(root: Path) -> dict[str, str]:
    """The default of each setting. A setting in a list of tables is named `table.name`."""
    defaults = {}
    for line in (root / "docs/reference/settings.md").read_text().splitlines():
        if line.startswith("| `"):
            cells = [cell.strip() for cell in line.split("|")[1:-1]]
            name = ".".join(re.findall(r"[\w.]+", cells[0]))
            defaults[name] = cells[-3].strip("`")
    return defaults


def option_default(description: str) -> str:
    found = OPTION_DEFAULT.search(description)
    return found[1] or found[2] if found else ""


def commands(root: Path) -> dict[str, dict[str, str]]:
    """The options of each command, with their defaults."""
    page = (root / COMMANDS).read_text()
    options = {}
    for section in page.split("\n## ")[1:]:
        command = section.partition("\n")[0]
        rows = OPTION_ROW.findall(section)
        options[command] = {name: option_default(description) for name, description in rows}
    return options


def common_options(root: Path) -> set[str]:
    """The options that the page explains once, and leaves out of the table of each command."""
    introduction = (root / COMMANDS).read_text().partition("\n## ")[0]
    return set(re.findall(r"--[\w-]+", introduction))


def metrics(root: Path) -> set[str]:
    page = (root / "docs/reference/metrics.md").read_text()
    return set(re.findall(r"^\| `(\w+)`", page, re.M))

"""The commands of the README and the manual, and which of them no test runs."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANUAL = sorted(str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md"))
CONTRIBUTING = sorted(str(page.relative_to(ROOT)) for page in (ROOT / "contributing").glob("*.md"))
PAGES = ("README.md", "deploy/README.md", *MANUAL, *CONTRIBUTING)
# tests/clients/recipes runs each of these pages, except for any section that is named beside it.
# It checks that it leaves out no other block.
CLIENT_PAGES = {"docs/use/clients.md": "Profiles", "docs/use/libraries.md": None}
# tests/deploy/helm runs these pages and sections, and checks that it leaves out no block.
KUBERNETES_PAGES = (
    "docs/start/helm.md",
    "docs/recover/helm-runbooks.md",
    "deploy/kubernetes/README.md",
)
KUBERNETES_SECTIONS = (("docs/reference/earlier-upgrades.md", "From 0.3.0 or earlier"),)
PART = re.compile(r"^(#+) ([^\n]+)$|^ *```(\w+)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
SHELL = ("sh", "bash", "console")
NOT_RUN = ROOT / "tests/manual/not-run.md"


def not_run():
    """The page and first line of the blocks that not-run.md lists."""
    rows = re.findall(r"^\| ([\w./-]+) \| `(.+?)` \|", NOT_RUN.read_text(), re.MULTILINE)
    return {tuple(row) for row in rows}


def page_text(page, section=None):
    """The text of a page, or of one section: a heading with its subheadings."""
    text = (ROOT / page).read_text()
    if section is None:
        return text
    headings = [part for part in PART.finditer(text) if part[2]]
    named = [part for part in headings if part[2] == section]
    assert len(named) == 1, f"{page} has {len(named)} headings {section!r}"
    start, level = named[0].start(), len(named[0][1])
    ends = (part.start() for part in headings if part.start() > start and len(part[1]) <= level)
    return text[start : next(ends, len(text))]


def recipe_text(page):
    """The part of a page about clients that tests/clients/recipes runs."""
    text, other_section = page_text(page), CLIENT_PAGES[page]
    return text.replace(page_text(page, other_section), "") if other_section else text


def recipe_headings():
    """The pages and headings whose commands tests/clients/recipes runs."""
    return {
        (page, heading)
        for page, other_section in CLIENT_PAGES.items()
        for heading in blocks(page)
        if not other_section or heading not in blocks(page, section=other_section)
    }


def kubernetes_headings():
    """The pages and headings whose commands tests/deploy/helm runs."""
    parts = (*((page, None) for page in KUBERNETES_PAGES), *KUBERNETES_SECTIONS)
    return {(page, heading) for page, section in parts for heading in blocks(page, section=section)}


def blocks(page, languages=SHELL, left_out=frozenset(), section=None):
    """The blocks of a page or of one of its sections, by the heading that they stand under."""
    found, heading = {}, ""
    for part in PART.finditer(page_text(page, section)):
        if part[2]:
            heading = part[2]
        elif part[3] in languages and (page, first_line(part[4])) not in left_out:
            found.setdefault(heading, []).append(part[4])
    return found


def first_line(block):
    """A block's first command, without the comment behind it."""
    return re.split(r"\s+#|\s*\n", block)[0]


def shown(block):
    """The commands of a block that has prompts, each with what it prints."""
    commands = []
    for line in block.splitlines():
        if line.startswith("$ "):
            commands.append([line.removeprefix("$ "), ""])
        elif commands[-1][0].endswith("\\"):
            commands[-1][0] += f"\n{line}"
        else:
            commands[-1][1] += f"{line}\n"
    return [tuple(command) for command in commands]

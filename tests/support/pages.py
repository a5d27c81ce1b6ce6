"""The commands of the README and the manual, and which of them no test runs."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANUAL = sorted(str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md"))
PAGES = ("README.md", "deploy/README.md", *MANUAL)
# tests/clients/recipes runs these, and checks that it leaves out no block.
CLIENT_PAGES = ("docs/use/clients.md", "docs/use/libraries.md")
# The same holds for tests/deploy/helm and these.
KUBERNETES_PAGES = (
    "docs/start/helm.md",
    "docs/recover/helm-runbooks.md",
    "deploy/kubernetes/README.md",
)
PART = re.compile(r"^(#+) ([^\n]+)$|^ *```(\w+)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
SHELL = ("sh", "bash", "console")
NOT_RUN = ROOT / "tests/manual/not-run.md"


def not_run():
    """The page and first line of the blocks that not-run.md lists."""
    rows = re.findall(r"^\| ([\w./-]+) \| `(.+?)` \|", NOT_RUN.read_text(), re.MULTILINE)
    return {tuple(row) for row in rows}


def blocks(page, languages=SHELL, left_out=frozenset()):
    """The blocks of a page, by the heading that they stand under."""
    found, heading = {}, ""
    for part in PART.finditer((ROOT / page).read_text()):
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

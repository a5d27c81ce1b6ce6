"""Checks that pages have the passages of the constants files, with the values of the code."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import reference, spellings
from .rust_constants import NoValue, Value, Workspace

FOLDER = Path("tests/manual/constants")
# Each number of this page must be in a passage.
LIMITS = "docs/reference/limits.md"
# A number that is not part of a name, such as S3 or HTTP/2, and that is no HTTP status.
# A number after "about" is a measurement, which no constant has.
NUMBER = re.compile(r"(?<![\w/#.,-])(?<!HTTP )(?<!about )\d+(?:[.,]\d+)*")
PAGE_LINE = re.compile(r"\[([\w./-]+)\]")
PLACEHOLDER = re.compile(r"\{([\w./-]+ /.+?/|[\w./-]+ [\w. -]+)\}")


@dataclass(frozen=True)
class Passage:
    """A line of a constants file: where it is, the page that it is about, and its text."""

    place: str
    page: str
    text: str


class Code:
    """The values that the braces of a passage can name."""

    def __init__(self, root: Path) -> None:
        self.workspace = Workspace(root)
        self.settings = reference.settings(root)
        self.commands = reference.commands(root)

    def value(self, placeholder: str) -> Value:
        source, _, name = placeholder.partition(" ")
        if source == "setting":
            return default_of(name, self.settings)
        if source == "option":
            command, _, option = name.rpartition(" ")
            return default_of(option, self.commands.get(command, {}))
        file = self.workspace.file(source)
        if name.startswith("/"):
            return self.workspace.literal(file, name[1:-1])
        return self.workspace.constant(file, name)


def default_of(name: str, defaults: dict[str, str]) -> Value:
    if not defaults.get(name):
        raise NoValue(f"the generated reference has no default of {name}")
    return spellings.parse_default(defaults[name])


def passages(file: Path) -> Iterator[Passage]:
    page = ""
    for number, line in enumerate(file.read_text().splitlines(), start=1):
        text = line.strip()
        if heading := PAGE_LINE.fullmatch(text):
            page = heading[1]
        elif text and not text.startswith("#"):
            yield Passage(f"{file.name}:{number}", page, text)


def on_one_line(text: str) -> str:
    return re.sub(r"\s+", " ", text)


def page_text(root: Path, page: str) -> str:
    if not (root / page).is_file():
        raise NoValue("there is no such page")
    return on_one_line((root / page).read_text())


def find(passage: Passage, text: str, code: Code) -> list[re.Match[str]]:
    """Each place where a page has a passage. The groups of a match are the values."""
    pieces = PLACEHOLDER.split(passage.text)
    literals = [on_one_line(literal) for literal in pieces[::2]]
    placeholders = pieces[1::2]
    if not placeholders:
        raise NoValue("the passage names no value in braces")
    values = [code.value(placeholder) for placeholder in placeholders]
    pattern = re.escape(literals[0])
    for index, value in enumerate(values):
        name = placeholders[index].split()[-1]
        rest = "…".join(literals[index + 1 :])
        pattern += f"({spellings.pattern(value, name, rest)}){re.escape(literals[index + 1])}"
    found = list(re.finditer(pattern, text))
    if not found:
        described = " and ".join(map(spellings.describe, values))
        raise NoValue(f"the page does not say this with the code's value, {described}")
    return found


def unchecked_numbers(text: str, checked: list[re.Match[str]]) -> Iterator[str]:
    """Each number of a page that is no value of a passage, with the words around it."""
    values = [match.span(index + 1) for match in checked for index in range(match.re.groups)]
    for number in NUMBER.finditer(text):
        if not any(start <= number.start() < end for start, end in values):
            context = text[max(0, number.start() - 30) : number.end() + 30]
            yield f"{context}\n    no passage in {FOLDER} ties {number[0]} to the code"


def mistakes(root: Path, files: list[Path]) -> list[str]:
    """The mistakes of these constants files, or of all if the list is empty."""
    code = Code(root)
    found = []
    checked: dict[str, list[re.Match[str]]] = {} if files else {LIMITS: []}
    for file in files or sorted((root / FOLDER).glob("*.txt")):
        for passage in passages(file):
            try:
                matches = find(passage, page_text(root, passage.page), code)
                checked.setdefault(passage.page, []).extend(matches)
            except NoValue as error:
                found.append(f"{passage.place}: {passage.page}: {passage.text}\n    {error}")
    if LIMITS in checked:
        numbers = unchecked_numbers(page_text(root, LIMITS), checked[LIMITS])
        found += [f"{LIMITS}: {number}" for number in numbers]
    return found

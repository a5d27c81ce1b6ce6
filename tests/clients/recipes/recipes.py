"""The sections of the pages about clients, and a reader who follows one block by block.

A `sh` block has commands, a `console` block has commands with their output, and a `text` block has
lines of a server's log. Any other block is a file: the sentence before it ends with its name.
"""

import dataclasses
import re

from clients.recipes.shell import WAIT_SECONDS, wait_until
from support.pages import CLIENT_PAGES, PART, SHELL, recipe_text, shown


@dataclasses.dataclass(frozen=True)
class Block:
    language: str
    text: str
    # The prose between the previous block and this one.
    before: str


def sections():
    """The blocks under each heading that has some."""
    found = {}
    for page in CLIENT_PAGES:
        text, end = recipe_text(page), 0
        for part in PART.finditer(text):
            if part[2]:
                heading = part[2]
            else:
                block = Block(part[3], part[4], text[end : part.start()].strip())
                found.setdefault(heading, []).append(block)
            end = part.end()
    return found


def prints(output, expected):
    """Whether the output has these lines. Blanks and line breaks may differ; `…` is any text."""
    pieces = [r"\s+".join(map(re.escape, piece.split())) for piece in expected.split("…")]
    start, end = r"^\s*" if pieces[0] else "", r"\s*$" if pieces[-1] else ""
    pattern = start + ".*?".join(filter(None, pieces)) + end
    return bool(re.search(pattern, output, re.MULTILINE | re.DOTALL))


class Recipe:
    def __init__(self, heading, shell):
        self.shell = shell
        self.left = sections()[heading]
        named = re.match(r"Permissions: (.+)", self.left[0].before)
        self.permissions = set(re.findall(r"kms:\w+", named[1])) if named else set()

    def replace(self, old, new):
        self.left = [dataclasses.replace(b, text=b.text.replace(old, new)) for b in self.left]

    def next(self):
        """Writes the files up to the next block of commands, and gives that block."""
        while (block := self.left.pop(0)).language not in SHELL:
            name = re.search(r"`([\w.]+)`:$", block.before)
            assert name, f"no file name at the end of: {block.before}"
            (self.shell.folder / name[1]).write_text(block.text)
        return block

    def works(self):
        """The next commands succeed, and print what the page shows."""
        block = self.next()
        commands = shown(block.text) if block.language == "console" else [(block.text, "")]
        for command, expected in commands:
            output = self.shell.run(command)
            assert not expected or prints(output, expected), f"{command}\n{output}"

    def logs(self):
        """The running server logs the next block."""
        block, log = self.left.pop(0), self.shell.log
        assert block.language == "text"
        wait_until(lambda: prints(log.read_text(), block.text), log.read_text)

    def fails(self):
        """The next command fails with the message that the page shows."""
        [(command, expected)] = shown(self.next().text)
        assert expected.strip("… \n"), f"the page shows no message for {command}"
        status, output = self.shell.attempt(command, WAIT_SECONDS)
        assert status != 0, f"{command} succeeded:\n{output}"
        assert prints(output, expected), f"{command}\n{output}"

"""Types the commands of a page at a terminal, and compares what they print with the page."""

import fcntl
import os
import pty
import re
import select
import struct
import termios
import time

from support.pages import shown

COLUMNS = 80
SECONDS = 120
READER_SECONDS = 30
PROMPT = "<prompt>"
QUESTION = 'Enter "yes" to continue: '
# In a page, this line stands for any number of lines.
OMISSION = "..."
# What differs from run to run. A value in the page matches any value of the same kind.
VARIABLE_VALUES = {
    "<uuid>": r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b",
    "<node id>": r"\b[0-9a-f]{16}\b",
    "<access key>": r"\bAKIA\w{16}\b",
    "<time>": r"\b\d\d:\d\d:\d\dZ|(?<=T)\d\d:\d\d:\d\d(\.\d+)?Z",
    "<date>": r"\b\d{4}-\d\d-\d\d",
    "<process>": r"(?<=^\[1\] )\d+$",
    "<size>": r"\d+(?= bytes)",
    "<index>": r"(?<=log index )\d+",
    "<version>": r"\b\d+\.\d+\.\d+(-dev)?$",
    "<home>": r"/home/you(?=/)|/root(?=/)",
    "<base64>": r"[\w+/]{60,}=*",
}


class Terminal:
    """An interactive shell on a machine."""

    def __init__(self, machine):
        environment = machine.shell_environment(PS1=PROMPT, TERM="dumb")
        self.pid, self.screen = pty.fork()
        if self.pid == 0:
            fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 50, COLUMNS, 0, 0))
            shell = machine.command(f"PS1='{PROMPT}' exec bash --norc --noediting -i")
            os.execvpe(shell[0], shell, environment)
        self._read_to_prompt()

    def close(self):
        os.close(self.screen)
        os.waitpid(self.pid, 0)

    def type(self, command):
        """Returns what the terminal shows after the command itself."""
        os.write(self.screen, f"{command}\n".encode())
        return self._read_to_prompt().replace("\r\n", "\n").removeprefix(f"{command}\n")

    def _read_to_prompt(self):
        printed = b""
        deadline = time.monotonic() + SECONDS
        while not printed.endswith(PROMPT.encode()):
            ready, _, _ = select.select([self.screen], [], [], max(0, deadline - time.monotonic()))
            assert ready, f"the command does not end:\n{printed.decode()}"
            printed += os.read(self.screen, 65536)
            if printed.endswith(QUESTION.encode()):
                os.write(self.screen, b"yes\n")
        return printed.decode().removesuffix(PROMPT)

    def follow(self, block, repeatable=(), normalise=str):
        """Types the commands of a block. A reader is slower than a test, so the `repeatable` ones,
        which must change nothing, are typed again until their output fits."""
        for command, expected in shown(block):
            deadline = time.monotonic() + (READER_SECONDS if command in repeatable else 0)
            while not fits(normalise(printed := self.type(command)), normalise(expected)):
                assert time.monotonic() < deadline, (
                    f"$ {command}\n{printed}\nThe page says:\n{expected}"
                )
                time.sleep(0.2)


def comparable_lines(text):
    for kind, pattern in VARIABLE_VALUES.items():
        text = re.sub(pattern, kind, text, flags=re.MULTILINE)
    return [" ".join(line.split()) for line in text.splitlines()]


def fits(printed, expected):
    """Whether the output has the page's lines in their order, apart from the variable values."""
    pattern = "".join(
        "(?:.*\n)*" if line == OMISSION else f"{re.escape(line)}\n"
        for line in comparable_lines(expected)
    )
    return bool(re.fullmatch(pattern, "".join(f"{line}\n" for line in comparable_lines(printed))))

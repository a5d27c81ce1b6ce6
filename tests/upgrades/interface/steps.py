"""Reads steps.txt, and derives the other forms in which a user writes a step."""

import json
import pathlib
import re
import typing

import jmespath

EXPORT = re.compile(r"^export (\w+)='?([^'\n]*)", re.M)
JSON_OPTION = re.compile(r" --(?:json|output[ =]json)(?!\S)")
FORMAT_OPTION = re.compile(r" --(?:output|format)[ =]")
INPUT = " <<< "


class Step(typing.NamedTuple):
    status: str
    text: str
    keeps: str

    @property
    def is_command(self):
        return self.status != "prepare" and not self.text[0].isupper()

    def expects(self, status):
        if self.status[:1].isdigit():
            return str(status) in self.status.split(",")
        return status in (0, 200, 204)

    def kept(self, output):
        """The values that an output gives to the later steps."""
        values = dict(EXPORT.findall(output))
        for keep in self.keeps.split():
            name, _, path = keep.partition("=")
            if path:
                values[name] = jmespath.search(path, json.loads(output or "{}"))
            else:
                values.setdefault(name, output.strip())
        return values

    def in_other_format(self):
        """The command without its option for JSON, or with one if it names no format. It keeps
        nothing. Returns None if there is no such form."""
        if not self.is_command or self.status == "start":
            return None
        command, mark, piped = self.text.partition(INPUT)
        if JSON_OPTION.search(command):
            command = JSON_OPTION.sub("", command)
        elif FORMAT_OPTION.search(command):
            return None
        else:
            command += " --json"
        return self._replace(text=command + mark + piped, keeps="")

    def without_yes(self):
        return self._replace(text=re.sub(r" --yes(?!\S)", "", self.text))


def read():
    text = pathlib.Path(__file__).with_name("steps.txt").read_text()
    pattern = r"^(?:([\d,]+|await|start|profile|prepare): )?([^#\n].*?)(?: => (.*))?$"
    return [Step(*parts) for parts in re.findall(pattern, text, re.M)]

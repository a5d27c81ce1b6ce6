"""Checks that the commands, options, settings, metrics and alerts which pages name exist."""

import json
import re
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path
from typing import Any

from . import reference
from .sources import CODE_BLOCK

BLOCK_OR_SPAN = re.compile(rf"(?P<block>{CODE_BLOCK})|`(?P<span>[^`]+)`", re.M | re.S)
# The program's name where a shell expects a command, and the arguments that follow it.
INVOCATION = re.compile(
    r"(?:^|[|;&(`$]|\bsudo(?: -u \S+)?|\bssh \S+| --|\w=\S*) *keystead ([a-z][^|;&)`#\n]*)", re.M
)
QUOTED = re.compile(r"""'[^']*'|"[^"$]*"|\$\([^()]*\)""")
SETTING = re.compile(r"(?<![\w./-])([a-z_]+)\.([a-z_0-9.]+)(?=$| ?=)")
FILE_OR_HOST = re.compile(
    r"\.(?:rs|md|py|txt|jsonl?|toml|ya?ml|hcl|env|proto|pem|crt|key|cred|sock|keystead|example)$"
)
METRIC = re.compile(r"(?<![\w/-])keystead_[a-z0-9_]+\b(?![*…:]|\.\w)")
ALERT = re.compile(r"\bKeystead[A-Z]\w+")
# These pages tell what the names of earlier releases have become.
ABOUT_EARLIER_RELEASES = re.compile(r"upgrad")
# The labels of this page's formats begin like commands, so only its blocks are checked.
FORMATS = "cryptography.md"
# These only look like our names. They belong to a format, a test, a library or another program.
LOOKALIKES = re.compile(
    r"`keystead bearer token`|`kmip oasis`|`health\.see\w*`|`security\.vault\.secret`"
    r"|keystead_pkcs11|keystead_testcontainers|KeysteadContainer"
)
CHART_SCHEMA = Path("deploy/helm/keystead/values.schema.json")
ALERT_RULES = Path("deploy/monitoring/alerts.yaml")


def chart_values(schema: dict[str, Any]) -> Iterator[str]:
    """The names of the Helm chart's values, which share their sections with the settings."""
    for name, inner_schema in schema.get("properties", {}).items():
        yield name
        yield from (f"{name}.{inner_name}" for inner_name in chart_values(inner_schema))


class Names:
    """The names that the current program and its alert rules have."""

    def __init__(self, root: Path) -> None:
        self.commands = reference.commands(root)
        self.common_options = reference.common_options(root)
        self.nouns = {command.split()[0] for command in self.commands}
        self.settings = set(reference.settings(root))
        self.sections = {name.partition(".")[0] for name in self.settings if "." in name}
        self.settings |= set(chart_values(json.loads((root / CHART_SCHEMA).read_text())))
        self.metrics = reference.metrics(root)
        self.alerts = set(ALERT.findall((root / ALERT_RULES).read_text()))

    def wrong_in_command(self, arguments: str) -> Iterator[str]:
        words = arguments.split()
        names = list(takewhile(re.compile(r"[a-z][a-z-]*").fullmatch, words))
        beginnings = [" ".join(names[:count]) for count in range(len(names), 0, -1)]
        command = next((name for name in beginnings if name in self.commands), None)
        if command:
            known = {*self.commands[command], *self.common_options}
            for option in re.findall(r"(?<!\S)--[a-z][\w-]*", arguments):
                if option not in known:
                    yield f"`keystead {command}` has no option {option}"
        elif names and names[0] != "help" and not self.is_group(beginnings[0]):
            yield f"there is no command `keystead {beginnings[0]}`"

    def is_group(self, words: str) -> bool:
        return any(command.startswith(f"{words} ") for command in self.commands)

    def wrong_in_block(self, block: str) -> Iterator[str]:
        lines = QUOTED.sub("''", block.replace("\\\n", " "))
        substitutions = re.findall(r"\$\([^()]*\)", block)
        for arguments in INVOCATION.findall("\n".join([lines, *substitutions])):
            yield from self.wrong_in_command(arguments)

    def wrong_in_span(self, span: str) -> Iterator[str]:
        """Prose may leave out the program's name before a command."""
        if span.partition(" ")[0] in self.nouns and " " in span:
            span = f"keystead {span}"
        yield from self.wrong_in_block(span)
        setting = SETTING.match(span)
        if setting and setting[1] in self.sections and not FILE_OR_HOST.search(setting[0]):
            is_table = any(name.startswith(f"{setting[0]}.") for name in self.settings)
            if setting[0] not in self.settings and not is_table:
                yield f"there is no setting {setting[0]}"

    def wrong_in_page(self, page: Path) -> Iterator[str]:
        text = LOOKALIKES.sub("", page.read_text())
        for code in BLOCK_OR_SPAN.finditer(text):
            if code["block"]:
                yield from self.wrong_in_block(code["block"])
            elif page.name != FORMATS:
                yield from self.wrong_in_span(code["span"].replace("\n", " "))
        for metric in METRIC.findall(text):
            if not {metric, re.sub(r"_(?:bucket|count|sum)$", "", metric)} & self.metrics:
                yield f"there is no metric {metric}"
        for alert in set(ALERT.findall(text)) - self.alerts:
            yield f"there is no alert {alert}"


def mistakes(root: Path) -> list[str]:
    names = Names(root)
    pages = [root / "README.md", *root.glob("docs/**/*.md"), *root.glob("contributing/*.md")]
    return [
        f"{page.relative_to(root)}: {mistake}"
        for page in sorted(pages)
        if not ABOUT_EARLIER_RELEASES.search(page.name) and page != root / reference.COMMANDS
        for mistake in sorted(set(names.wrong_in_page(page)))
    ]

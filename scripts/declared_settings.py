"""Reads the table of settings, for the manual, the chart's tests and the interface's record."""

import re
from dataclasses import dataclass
from pathlib import Path

TABLE = "crates/node/config/src/settings/table.rs"
ROW = re.compile(
    r'\w+ = \("([\w.]*)", "(\w+)", (\w+), (\w+)(?:\("([^"]*)"\))?, (\w+),\s+"([^"]*)"\);'
)
ROW_START = re.compile(r"^ +[A-Z_0-9]+ =", re.MULTILINE)


@dataclass(frozen=True)
class Setting:
    section: str
    name: str
    type: str
    # The variant of `Fallback`, and its text.
    fallback: str
    default: str
    setting_class: str
    description: str
    is_in_table_array: bool

    @property
    def full_name(self) -> str:
        return f"{self.section}.{self.name}" if self.section else self.name

    @property
    def variable(self) -> str:
        return "KEYSTEAD_" + self.full_name.replace(".", "_").upper()


def read(root: Path) -> list[Setting]:
    text = (root / TABLE).read_text()
    table_arrays = text.index("TABLE_ARRAY_SETTINGS {")
    settings = []
    for row in ROW.finditer(text):
        section, name, value_type, fallback, default, setting_class, description = row.groups("")
        is_in_array = row.start() > table_arrays
        settings.append(
            Setting(
                section,
                name,
                value_type,
                fallback,
                default,
                setting_class,
                description,
                is_in_array,
            )
        )
    if len(settings) != len(ROW_START.findall(text)):
        raise ValueError(f"a row of {TABLE} does not have the usual form")
    return settings

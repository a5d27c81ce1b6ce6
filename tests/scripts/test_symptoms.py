"""The page of symptoms leads to every alert, and has every situation of `keystead diagnose`."""

import pathlib
import re

ROOT = pathlib.Path(__file__).parents[2]


def names_under(heading):
    """The quoted names in the first column of a section's table."""
    page = (ROOT / "docs/recover/symptoms.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    first_column = re.findall(r"^\| (.*?) \|", section, re.MULTILINE)
    return set(re.findall(r"`(\w+)`", " ".join(first_column)))


def test_every_alert_has_a_row_here_or_among_the_conditions():
    rules = (ROOT / "deploy/monitoring/alerts.yaml").read_text()
    conditions = (ROOT / "docs/reference/conditions.md").read_text()
    of_conditions = set(re.findall(r"\| `(\w+)` \|$", conditions, re.MULTILINE))
    assert names_under("Alerts") | of_conditions == set(re.findall(r"- alert: (\w+)", rules))


def test_every_situation_has_a_row():
    files = (
        "crates/commands/cli/src/cluster/diagnose/situation.rs",
        "crates/base/health/src/service.rs",
    )
    source = "".join((ROOT / file).read_text() for file in files)
    situations = {"Serving", *re.findall(r"Condition::(\w+)", source)}
    assert names_under("Results of diagnose") == situations

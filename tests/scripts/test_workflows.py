"""The workflows run the long checks that guard a promise, and the pages name them correctly."""

import os
import re

import pytest
import yaml
from scripts.functions import ROOT

WORKFLOWS = sorted((ROOT / ".github/workflows").glob("*.yml"))
CHECKS = {file.name for file in (ROOT / "scripts/long.d").iterdir() if os.access(file, os.X_OK)}
# GitHub ends a job on its own runners after six hours.
RUNNER_MINUTES = 360
# It builds the program again for each bug, and the bugs change only with a commit.
BY_HAND = {"past-bugs"}


def section(page, title):
    text = (ROOT / "contributing" / page).read_text()
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0]


def jobs_of(file):
    return yaml.safe_load(file.read_text())["jobs"].values()


def is_scheduled(file):
    # YAML takes the key `on` for a boolean.
    return "schedule" in yaml.safe_load(file.read_text())[True]


def matrix_of(job):
    return job.get("strategy", {}).get("matrix", {}).get("include", [])


def checks_in_workflow(file):
    names = set()
    for job in jobs_of(file):
        scripts = [job.get("with", {}).get("commands", "")]
        scripts += [step.get("run", "") for step in job.get("steps", [])]
        for entry in matrix_of(job) or [{}]:
            text = "\n".join(scripts).replace("${{ matrix.check }}", entry.get("check", ""))
            names.update(re.findall(r"scripts/long (\S+)", text))
    return names


def checks_on_release_page():
    """The names in the table of the workflow `promises`, and those in the table for a person."""
    text = section("releasing.md", "2. Test the commit")
    tables = re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE)
    scheduled, by_hand = (set(re.findall(r"`([\w-]+)[^`]*`", table)) for table in tables)
    return scheduled, by_hand


def checks_of_promises():
    text = section("testing.md", "The promises") + section("testing.md", "Simulations")
    names = set(re.findall(r"`scripts/long ([\w-]+)", text))
    # A list has the script only before its first name.
    return names | CHECKS.intersection(re.findall(r"`([\w-]+)[ `]", text))


def test_only_checks_that_exist_are_named():
    in_workflows = set().union(*map(checks_in_workflow, WORKFLOWS))
    named = in_workflows.union(*checks_on_release_page(), checks_of_promises())
    assert named - CHECKS == set()


def test_each_check_of_a_promise_is_scheduled():
    promised = checks_of_promises()
    assert promised >= {"simulation", "chaos", "disasters", "fuzz"}
    scheduled = set().union(*map(checks_in_workflow, filter(is_scheduled, WORKFLOWS)))
    assert promised - scheduled == BY_HAND


def test_the_release_page_says_which_checks_the_workflow_runs():
    scheduled, by_hand = checks_on_release_page()
    assert scheduled == checks_in_workflow(ROOT / ".github/workflows/promises.yml")
    assert by_hand >= BY_HAND


def test_each_time_limit_fits_a_runner():
    entries = [entry for file in WORKFLOWS for job in jobs_of(file) for entry in matrix_of(job)]
    assert entries
    assert [entry for entry in entries if entry["minutes"] > RUNNER_MINUTES] == []


@pytest.mark.parametrize("file", WORKFLOWS, ids=lambda file: file.name)
def test_each_action_is_pinned_to_a_commit(file):
    uses = re.findall(r"\buses: (.*)", file.read_text())
    pinned = r"\./\S+|\S+@[0-9a-f]{40} # v\d+\.\d+\.\d+"
    assert uses
    assert [action for action in uses if not re.fullmatch(pinned, action)] == []

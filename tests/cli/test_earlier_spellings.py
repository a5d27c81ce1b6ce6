"""An earlier spelling of a command prints the rows and headings that its scripts read."""

import re

import pytest
from support.cluster import running
from support.node import eventually


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """Copies of backups fail here, because it is below a file."""
    (file := tmp_path_factory.mktemp("copies") / "file").touch()
    return file / "copies"


@pytest.fixture(scope="module")
def node(tmp_path_factory, place):
    backup = {"folder": str(tmp_path_factory.mktemp("backups")), "copy_to": [str(place)]}
    with running({"backup": backup | {"every": "1s"}}, size=1) as cluster:
        yield cluster.nodes[0]


def test_backup_schedule_shows_a_failed_copy_in_its_row(node, place):
    section = rf"(?m)^Copies\n.*\nFailure +\S.*\nPlace +{place}$"
    eventually(lambda: re.search(section, node.done("backup", "status")), 60, node.last_words)
    earlier, present = node.done("backup", "schedule"), node.done("backup", "status")
    row = rf'(?m)^Copies +{{.*"Failure":".*"Place":"{place}"'
    assert re.search(row, earlier) and re.search(section, earlier), earlier
    assert not re.search(row, present)


def test_report_keeps_its_heading(node):
    earlier, present = node.done("report"), node.done("cluster", "report")
    heading = "Statements that the first release read otherwise: none."
    assert heading in earlier and heading not in present
    assert all("Policy statements to review: none." in said for said in (earlier, present))

"""docs/access/console.md; tests/console has the tests in a browser."""

import re

import pytest
from manual.machine import eventually

PAGE = "docs/access/console.md"


@pytest.mark.runs(PAGE, "Try the console")
def test_the_demo(machines, text):
    [machine] = machines("laptop")
    machine.follow(*text(PAGE, "Try the console"))
    eventually(lambda: "# Ready." in machine.read("/tmp/served"))
    [link] = re.findall(r"# Console: (\S+)", machine.read("/tmp/served"))
    assert "alias/payroll" in machine.run(f"curl --silent --location --cookie-jar jar '{link}'")

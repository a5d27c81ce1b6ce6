"""Every command of the manual's pages for Kubernetes has a test here."""

import ast
from pathlib import Path

from support.pages import kubernetes_headings


def test_every_command_runs():
    run = set()
    for file in Path(__file__).parent.glob("test_*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "pytest.mark.runs":
                page, *headings = (argument.value for argument in node.args)
                run |= {(page, heading) for heading in headings}
    assert run == kubernetes_headings()

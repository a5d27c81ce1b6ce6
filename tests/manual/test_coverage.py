"""Every command of the README and the manual runs here, or stands in not-run.md with its reason."""

import pytest
from manual.conftest import COLLECTED
from support.pages import PAGES, blocks, first_line, kubernetes_headings, not_run, recipe_headings


def test_every_command_runs():
    marks = [mark for item in COLLECTED for mark in item.iter_markers("runs")]
    if not marks:
        pytest.skip("only some of the tests were asked for")
    run = {(mark.args[0], heading) for mark in marks for heading in mark.args[1:]}
    there = {(page, heading) for page in PAGES for heading in blocks(page, left_out=not_run())}
    there -= recipe_headings() | kubernetes_headings()
    assert there - run == set(), "no test runs the commands under these headings"
    assert run - there == set(), "tests name headings without commands"


def test_what_does_not_run_is_there():
    there = {
        (page, first_line(block))
        for page in PAGES
        for under in blocks(page).values()
        for block in under
    }
    assert not_run() - there == set(), "not-run.md lists commands that no page has"

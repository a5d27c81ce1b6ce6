"""Every section has a test. conftest.py checks that a test runs all blocks of its section."""

import re

import pytest
from clients.recipes import test_recipes, test_seal_move
from clients.recipes.recipes import prints, sections
from support.pages import CLIENT_PAGES, ROOT, page_text, recipe_text

TEXT = "".join(map(recipe_text, CLIENT_PAGES))
PINS = (
    "clients/recipes/conda-large.txt",
    "clients/recipes/conda-small.txt",
    "clients/recipes/go/go.mod",
    "clients/recipes/java/pom.xml",
    "clients/recipes/requirements.txt",
    "clients/sdks/js/package.json",
)
VERSION = re.compile(r"\d+(?:\.\d+)+")


def test_every_section_has_a_test():
    names = vars(test_recipes) | vars(test_seal_move)
    tests = [test for name, test in names.items() if name.startswith("test_")]
    run = {mark.args[0] for test in tests for mark in test.pytestmark if mark.name == "recipe"}
    assert run | {"Set up"} == sections().keys()


def test_every_block_is_found():
    assert TEXT.count("```") == 2 * sum(map(len, sections().values()))


def test_the_table_names_pinned_versions():
    pinned = set(VERSION.findall("".join((ROOT / "tests" / name).read_text() for name in PINS)))
    row = r"^\| \[(.+?)\]\(\.\./use/(?:clients|libraries)\.md#\S+\) \|([^|]*)"
    rows = dict(re.findall(row, page_text("docs/reference/tested.md"), re.MULTILINE))
    assert rows.keys() | {"Set up"} == sections().keys()
    for heading, tested_with in rows.items():
        assert set() < set(VERSION.findall(tested_with)) <= pinned, heading


@pytest.mark.parametrize(
    ("expected", "found"),
    [
        ("Error: key … is\n  disabled.\n", True),
        ("… is disabled.\n", True),
        ("Error: key … is deleted.\n", False),
        ("Error: key 17\n", False),
        ("is disabled.\n", False),
    ],
)
def test_messages_match_whole_lines(expected, found):
    assert prints("starting\nError: key 17 is disabled.\n", expected) == found

"""The checks of links notice each kind of mistake, and the site has all that its pages link to."""

import tomllib
from pathlib import Path

import pytest
from manual_site import check_html, check_sources
from manual_site.__main__ import MARKER, may_replace
from manual_site.book import Book
from manual_site.moved import TABLE

# These paths are put together, because the check of links also reads this file.
DOCS = Path("docs")
INDEX = DOCS / "README.md"
SUMMARY = DOCS / "SUMMARY.md"
PAGE = DOCS / "use/keys.md"
POINTER = DOCS / "rotation.md"


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path):
    files = {
        INDEX: "[`keys`](use/keys.md#rotate-1) [web](https://example.org) `f[T](code)`",
        SUMMARY: "- [Index](README.md)\n- [Keys](use/keys.md)\n",
        PAGE: "# Rotate\n## Rotate\n```sh\n# comment\nf[T](code)\n```\n",
        "deploy/alerts.yaml": f"runbook: See {PAGE}#rotate.",
    }
    write(tmp_path / "clone", files)
    return tmp_path / "clone"


def test_a_correct_manual_passes(root):
    assert check_sources.mistakes(root) == []


@pytest.mark.parametrize(
    ("file", "text", "expected"),
    [
        ("README.md", "[`a`](gone.md)", "no such file"),
        ("README.md", f"[a]({PAGE}#comment)", "no such heading"),
        ("README.md", "[a](..)", "outside the repository"),
        ("main.rs", f'bail!("see {DOCS}/keys.md")', "no such file"),
        ("main.rs", f'bail!("it failed:\\n{DOCS}/keys.md has the steps")', "no such file"),
        ("deploy/alerts.yaml", f"runbook: See {PAGE}#gone.", "no such heading"),
        (SUMMARY, "[Index](README.md)", f"{PAGE}: add this page to {SUMMARY}"),
        (INDEX, "", f"{PAGE}: add this page to {INDEX}"),
        (TABLE, "old.md\tuse/gone.md\n", f"{TABLE}: use/gone.md: there is no such file"),
        (
            TABLE,
            "old.md\tuse/keys.md#gone\n",
            f"{TABLE}: use/keys.md#gone: there is no such heading",
        ),
    ],
)
def test_a_mistake_is_named(root, file, text, expected):
    write(root, {file: text})
    [mistake] = check_sources.mistakes(root)
    assert expected in mistake


def test_only_a_page_that_has_moved_may_be_unlisted(root):
    write(root, {POINTER: "This page has moved to [Keys](use/keys.md)."})
    write(root, {TABLE: "rotation.md#how\tuse/keys.md#rotate\n"})
    assert check_sources.mistakes(root) == [
        f"{POINTER}: add this page to {listing}" for listing in (SUMMARY, INDEX)
    ]
    write(root, {TABLE: "rotation.md\tuse/keys.md#rotate\n"})
    assert check_sources.mistakes(root) == []


@pytest.mark.parametrize(
    ("row", "old", "new"),
    [
        ("rotation.md\tuse/keys.md#rotate", "/rotation.html", "use/keys.html#rotate"),
        ("use/README.md\tREADME.md", "/use/index.html", "../index.html"),
        ("use/keys.md#old\tuse/keys.md#rotate", "/use/keys.html#old", "keys.html#rotate"),
        ("internals/plan.md\t../plan.md", "/internals/plan.html", "../repository/plan.html"),
    ],
)
def test_an_old_address_gets_a_redirect(root, tmp_path, row, old, new):
    write(root, {TABLE: f"{row}\n", "plan.md": "# Plan"})
    book = Book(root, tmp_path / "book")
    book.write()
    assert tomllib.loads(book.redirects())["output"]["html"]["redirect"] == {old: new}
    target = (book.folder / old.removeprefix("/")).parent / new.partition("#")[0]
    assert target.resolve().with_suffix(".md").exists()


def test_links_that_leave_the_manual_get_pages(root, tmp_path):
    write(root, {PAGE: "[a](../../README.md#top) [b](../../deploy)", "README.md": "[c](docs)"})
    book = tmp_path / "book"
    Book(root, book).write()
    page = (book / "use/keys.md").read_text()
    assert page == "[a](../repository/index.md#top) [b](../files/deploy.md)"
    assert (book / "repository/index.md").read_text() == "[c](../index.md)"
    assert "(deploy/alerts.yaml.md)" in (book / "files/deploy.md").read_text()
    assert "```yaml\nrunbook:" in (book / "files/deploy/alerts.yaml.md").read_text()
    assert "(files/deploy/alerts.yaml.md)" in (book / "SUMMARY.md").read_text()


@pytest.mark.parametrize(
    ("element", "expected"),
    [
        ('<a href="README.html">', "no such file"),
        ('<img src="gone.png">', "no such file"),
        ('<a href="keys.html#gone">', "no such anchor"),
        ('<a href="../keys.html">', "outside the site"),
    ],
)
def test_a_broken_link_of_the_site_is_named(tmp_path, element, expected):
    write(tmp_path, {"keys.html": '<h1 id="top"><a href="#top">', "index.html": element})
    [mistake] = check_html.broken_links(tmp_path)
    assert expected in mistake


def test_the_site_replaces_only_an_earlier_site(tmp_path):
    assert may_replace(tmp_path)
    assert may_replace(tmp_path / "new")
    write(tmp_path, {"letter.txt": ""})
    assert not may_replace(tmp_path)
    assert not may_replace(tmp_path / "letter.txt")
    write(tmp_path, {MARKER: ""})
    assert may_replace(tmp_path)

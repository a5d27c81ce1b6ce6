"""The check of constants fails when either the code or a page changes."""

from pathlib import Path

import pytest
from manual_site.check_constants import FOLDER, LIMITS, mistakes

from .test_manual_site import write

# These paths are put together, because the check of links also reads this file.
DOCS = Path("docs")
PAGE = DOCS / "use/keys.md"
SOURCE = Path("crates/core/keys/src/limits.rs")
RUST = r"""
use keystead_types::time::DAY_MS;
pub const MAX_TAGS: usize = 10;
pub(crate) const BODY: u64 = (MAX_TAGS as u64 - 6) << 0x0a_u32;
const WAIT: Duration = Duration::from_secs(60 * 60);
const KEEP_MILLIS: UnixMillis = UnixMillis(2 * DAY_MS);
const BINDING: &[u8] = b"audit; key ";
const LABEL: &str = concat!("keystead", "-v1");
const COMPUTED: usize = size_of::<Header>();
fn burst() -> u32 { 1_500 }
"""


@pytest.fixture
def root(tmp_path):
    files = {
        SOURCE: RUST,
        LIMITS: "HTTP/2 and S3 answer with HTTP 431.",
        "crates/base/types/src/time.rs": "pub const DAY_MS: u64 = 86_400_000;",
        "crates/base/other/src/lib.rs": "const DAY_MS: u64 = 1;",
        DOCS / "reference/settings.md": "| `keys.erase` | `ERASE` | duration | `90s` |  | time |",
        DOCS / "reference/commands.md": "\n## key list\n| `--limit <N>` | Rows [default: 50] |",
    }
    write(tmp_path, files)
    return tmp_path


def check(root, passage, text):
    passage = passage.replace("FILE", "core/keys/limits.rs")
    write(root, {PAGE: text, FOLDER / "use.txt": f"# A comment.\n[{PAGE}]\n{passage}\n"})
    return mistakes(root, [])


@pytest.mark.parametrize(
    ("passage", "true", "false"),
    [
        ("up to {FILE MAX_TAGS}", "up\nto 10.", "up to 100"),
        ("up to {FILE MAX_TAGS}", "up to ten", "up to 10 KiB"),
        ("{FILE MAX_TAGS} tags", "Ten tags", "1,010 tags"),
        ("has {FILE MAX_TAGS}", "has 10, or", "has 10,000"),
        ("{FILE BODY} at most", "4 KiB at most", "4 MiB at most"),
        ("{FILE BODY} bytes", "4,096 bytes", "4 bytes"),
        ("for {FILE WAIT}", "for an hour", "for 3600 minutes"),
        ("{FILE WAIT} minutes", "60 minutes", "3600 minutes"),
        ("for {FILE KEEP_MILLIS}", "for 48 hours", "for a day"),
        ("is `{FILE BINDING}`", "is `audit; key `", "is `audit; key`"),
        ("is {FILE LABEL}", "is keystead-v1.", "is keystead-v12"),
        (r"of {FILE /u32 \{ (\S+)/} calls", "of 1,500 calls", "of 500 calls"),
        ("after {setting keys.erase}", "after 90 seconds", "after 90 minutes"),
        ("{option key list --limit} rows", "50 rows", "150 rows"),
    ],
)
def test_only_the_value_of_the_code_passes(root, passage, true, false):
    assert check(root, passage, true) == []
    assert len(check(root, passage, false)) == 1


def test_a_changed_constant_is_reported_with_its_place_and_value(root):
    write(root, {SOURCE: RUST.replace("= 10;", "= 12;")})
    [mistake] = check(root, "up to {FILE MAX_TAGS} tags", "up to 10 tags")
    assert mistake.startswith(f"use.txt:3: {PAGE}: up to ")
    assert mistake.endswith("12")


@pytest.mark.parametrize(
    ("passage", "expected"),
    [
        ("up to 10", "no value in braces"),
        ("up to {FILE GONE}", "has no GONE"),
        ("up to {FILE COMPUTED}", "cannot evaluate"),
        (r"up to {FILE /(\d\d)\b/}", "different values"),
        ("up to {core/gone.rs MAX_TAGS}", "no file"),
        ("up to {setting keys.gone}", "no default"),
        ("up to {option key gone --limit}", "no default"),
    ],
)
def test_a_passage_that_cannot_be_checked_is_a_mistake(root, passage, expected):
    [mistake] = check(root, passage, "up to 10")
    assert expected in mistake


def test_each_number_on_the_page_of_limits_needs_a_passage(root):
    passage = "{core/keys/limits.rs MAX_TAGS} tags and 7"
    write(root, {LIMITS: "10 tags and 7 aliases", FOLDER / "limits.txt": f"[{LIMITS}]\n{passage}"})
    [mistake] = mistakes(root, [])
    assert "ties 7 to the code" in mistake

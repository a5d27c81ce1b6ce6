"""The checks of names notice each kind of name that the program or the source does not have."""

from pathlib import Path

import pytest
from manual_site.check_names import ALERT_RULES, CHART_SCHEMA, mistakes
from manual_site.named_files import missing_files

from .test_manual_site import write

# These paths are put together, because the check of links also reads this file.
DOCS = Path("docs")
REFERENCE = DOCS / "reference"


@pytest.fixture
def root(tmp_path):
    files = {
        "README.md": "",
        REFERENCE / "commands.md": "`--json`\n## key list\n| `--limit <N>` | Rows |",
        REFERENCE / "settings.md": "| `keys.erase` | `ERASE` | duration | `90s` |  | time |",
        REFERENCE / "metrics.md": "| `keystead_wait_seconds` | histogram | Waits |",
        ALERT_RULES: "- alert: KeysteadDown",
        CHART_SCHEMA: '{"properties": {"keys": {"properties": {"claim": {}}}}}',
    }
    write(tmp_path, files)
    return tmp_path


@pytest.mark.parametrize(
    ("true", "false"),
    [
        ("`keystead key list`", "`keystead key show`"),
        ("`keystead key`", "`keystead keys`"),
        ("`key list --json`", "`key list --force`"),
        ("`keystead key list | sort --stable`", "`sort | keystead key list --stable`"),
        ("```\nkeystead key list \\\n --limit 1\n```", "```\nkeystead key list \\\n --all\n```"),
        ('```\nA="$(keystead key list)"\n```', '```\nA="$(keystead key show)"\n```'),
        ("`keys.erase`, `keys.claim`, `keys.json`", "`keys.erase_after = 1`"),
        ("keystead_wait_seconds_bucket", "It is keystead_wait_total."),
        ("`KeysteadDown`", "`KeysteadGone`"),
    ],
)
def test_only_a_current_name_passes(root, true, false):
    write(root, {"README.md": true, DOCS / "upgrade.md": false})
    assert mistakes(root) == []
    write(root, {"README.md": false})
    assert len(mistakes(root)) == 1


def test_a_folder_in_the_map_of_the_source_must_exist(tmp_path):
    files = {
        "crates/node/admin/src/calls/list.rs": "",
        "contributing/architecture.md": "`admin/calls`, `node/` and `server/admin/…`",
    }
    write(tmp_path, files)
    [mistake] = missing_files(tmp_path)
    assert "server/admin" in mistake

"""A node warns of each setting of `[security]` that is off, and new installations have them on."""

import re
import tomllib

import pytest
from support.node import ROOT, features, serving
from support.security import report

SETTINGS = ["require_token_proof", "require_publish_permission"]
# Each has the configuration of a new installation.
SHIPPED = [
    "docs/start/by-hand.md",
    "deploy/compose/keystead.toml",
    "deploy/kubernetes/keystead.toml",
    "deploy/packages/keystead.toml",
]


@pytest.mark.parametrize("on", [[], SETTINGS[:1], SETTINGS], ids=len)
def test_the_start_the_check_and_the_report_warn(tmp_path, on):
    off = [f"security.{name}" for name in SETTINGS if name not in on]
    with serving(tmp_path, {"security": dict.fromkeys(on, True)} if on else {}) as server:
        checked = server.run("config", "check")
        assert checked.returncode == 0
        warnings = "".join(line for line in server.output().splitlines() if '"WARN"' in line)
        for text in (warnings, checked.stderr, server.run("report").stdout):
            assert re.findall(r"security\.\w+", text) == off
        assert [each["Setting"] for each in report(server)["UnsafeSettings"]] == off


def test_a_development_build_warns_that_it_is_one(tmp_path):
    with serving(tmp_path, {}) as server:
        assert bool(server.logged("this development build")) == ("test-clock" in features())


@pytest.mark.parametrize("path", SHIPPED)
def test_a_new_installation_has_them(path):
    section = re.search(r"^\[security\]\n(.+\n)+", (ROOT / path).read_text(), re.M)
    assert tomllib.loads(section[0])["security"].items() >= dict.fromkeys(SETTINGS, True).items()

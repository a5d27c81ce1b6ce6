"""The program tells its version and its commit, and the same ones everywhere."""

import json
import re
import subprocess
import tomllib

import urllib3
from support.node import ROOT, binary, serving

VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


def test_the_flag_status_and_the_metric_agree(tmp_path):
    said = subprocess.check_output([binary(), "--version"], text=True)
    form = rf"keystead {re.escape(VERSION)}(?:\+test-clock)? \(commit ([0-9a-f]{{12}}|unknown)\)"
    found = re.fullmatch(rf"{form}(?: with AWS-LC FIPS [\d.]+)?\n", said)
    assert found, said
    commit = found[1]
    assert commit != "unknown" or not (ROOT / ".git").exists()
    with serving(tmp_path) as server:
        status = json.loads(server.run("status", "--output", "json").stdout)
        assert (status["Version"], status["Commit"]) == (VERSION, commit)
        rows = [line.split() for line in server.run("status").stdout.splitlines()]
        assert ["Software", VERSION] in rows and ["Commit", commit] in rows
        metrics = urllib3.request("GET", f"{server.operations}/metrics").data.decode()
        assert f'keystead_build_info{{version="{VERSION}",commit="{commit}"}} 1\n' in metrics

"""The AWS SDK for Rust; the story itself is told in rust/src."""

import re
import subprocess

import pytest
from support.tools import tool

pytestmark = pytest.mark.sdk


@pytest.mark.dev("it is built without TLS")
def test_story(node):
    story = tool("rust_sdk") / "bin/conformance-rust-sdk"
    done = subprocess.run([story], env=node.shell(), capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert re.fullmatch(r"[1-9]\d* steps done\n", done.stdout)

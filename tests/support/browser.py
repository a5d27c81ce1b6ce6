"""The browser for the tests of single pages."""

import shutil

import pytest
from playwright.sync_api import sync_playwright


@pytest.fixture(scope="module", name="browser")
def headless_shell():
    """Runs Chromium's headless shell, which is also Playwright's own default.

    It is faster than the full Chromium, which the tests with a real Keycloak use."""
    program = shutil.which("chromium-headless-shell")
    assert program, "Debian's package chromium-headless-shell is not installed"
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program)

"""The browser for the tests of single pages."""

import contextlib
import shutil

from playwright.sync_api import sync_playwright


@contextlib.contextmanager
def headless_shell():
    """Runs Chromium's headless shell, which is also Playwright's own default.

    The full Chromium draws a window with toolbars for each page, which takes almost half of its
    time. The tests with a real Keycloak use that one."""
    program = shutil.which("chromium-headless-shell")
    assert program, "Debian's package chromium-headless-shell is not installed"
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program)

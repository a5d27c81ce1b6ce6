"""A running `keystead console`, and a browser that has opened its link."""

import subprocess
import urllib.parse

from playwright.sync_api import expect
from support.node import binary
from support.tools import tool

AXE = "node_modules/axe-core/axe.min.js"
# A name that would run, load or restyle something if a page took it for markup.
HOSTILE = """</textarea></title>"'><img src=//example.invalid onerror=alert(1)><b>$(id) &amp;"""
VIEWS = [("light", 1280), ("dark", 360)]
expect.set_options(timeout=20_000)


class Console:
    def __init__(self, environment, *arguments):
        self.process = subprocess.Popen(
            [binary(), "console", *map(str, arguments)],
            env=environment,
            cwd="/",
            stdout=subprocess.PIPE,
            text=True,
        )
        self.greeting, self.link = (self.process.stdout.readline().strip() for _ in range(2))
        assert self.link.startswith("http://127.0.0.1:"), "the console did not start"

    def stop(self):
        self.process.terminate()
        assert self.process.wait(30) == 0


class Tab:
    """Notes what no page may cause: a dialog, a violated policy, a request to another host."""

    def __init__(self, browser, link):
        self.base, self.faults = link.partition("login")[0], []
        self.page = browser.new_page()
        self.page.set_default_timeout(60_000)
        self.page.on("dialog", lambda dialog: self.faults.append(dialog.message))
        self.page.on("request", self._check_request)
        self.page.on("console", self._check_message)
        self.page.goto(link)

    def _check_request(self, request):
        if not request.url.startswith(self.base):
            self.faults.append(request.url)

    def _check_message(self, message):
        if "Content Security Policy" in message.text:
            self.faults.append(message.text)

    def close(self):
        self.page.close()
        assert self.faults == []

    def open(self, page, **fields):
        return self.page.goto(f"{self.base}{page}?{urllib.parse.urlencode(fields)}")

    def follow(self, name, within=None):
        with self.page.expect_navigation():
            (within or self.page).get_by_role("link", name=name, exact=True).first.click()

    def press(self, name):
        with self.page.expect_navigation():
            self.page.get_by_role("button", name=name, exact=True).click()

    def download(self, name):
        """Returns the name and the text of the file behind a link or a button."""
        with self.page.expect_download() as started:
            self.page.get_by_text(name, exact=True).click()
        return started.value.suggested_filename, started.value.path().read_text()

    def fill(self, label, text):
        self.page.get_by_label(label).first.fill(text)

    def section(self, title):
        return self.page.get_by_role("region", name=title)

    def row(self, name, within=None):
        header = self.page.get_by_role("rowheader", name=name)
        return (within or self.page).get_by_role("row").filter(has=header)

    @property
    def text(self):
        return " ".join(self.page.locator("main").inner_text().split())

    def check(self):
        """The page has only its own markup, passes axe-core, and fits the screen."""
        assert self.page.locator("main :is(img, b, script)").count() == 0
        self.page.evaluate((tool("axe") / AXE).read_text())
        for scheme, width in VIEWS:
            self.page.emulate_media(color_scheme=scheme)
            self.page.set_viewport_size({"width": width, "height": 900})
            # Otherwise axe-core fetches the style sheet, which the page's policy forbids.
            found = self.page.evaluate("axe.run({preload: false})")["violations"]
            assert [(one["id"], one["nodes"][0]["html"]) for one in found] == [], scheme
            assert self.page.evaluate("document.documentElement.scrollWidth") <= width
        self.page.emulate_media(color_scheme="light")
        self.page.set_viewport_size({"width": 1280, "height": 900})

"""A plugin for the pytest of a release, which writes each result as a line of JSON.

It has a folder of its own, so that the release's tests can import nothing else of this checkout."""

import json
import ssl
import sys
import tarfile

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", help="the file for the results")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Writer(config.option.results))
    # The CAs of the released tests lack extensions that Python demands since 3.13. The standard
    # library and urllib3 both read this flag when they create a context.
    pytest.MonkeyPatch().setattr(ssl, "VERIFY_X509_STRICT", ssl.VERIFY_DEFAULT)
    if urllib3_ssl := sys.modules.get("urllib3.util.ssl_"):
        pytest.MonkeyPatch().setattr(urllib3_ssl, "VERIFY_X509_STRICT", 0, raising=False)
    if not hasattr(tarfile, "data_filter"):
        # Debian 12's Python lacks this argument, with which a test unpacks one of our own archives.
        extract = tarfile.TarFile.extractall
        pytest.MonkeyPatch().setattr(
            tarfile.TarFile,
            "extractall",
            lambda *arguments, filter=None, **options: extract(*arguments, **options),
        )


class Writer:
    def __init__(self, file: str) -> None:
        self.file = file

    def write(self, test: str, outcome: str, text: str = "") -> None:
        with open(self.file, "a") as results:
            print(json.dumps([test, outcome, text]), file=results)

    def pytest_deselected(self, items: list[pytest.Item]) -> None:
        for item in items:
            self.write(item.nodeid, "deselected")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self.write(report.nodeid, "failed", report.longreprtext)
        elif report.skipped:
            reason = report.wasxfail if hasattr(report, "wasxfail") else report.longrepr[2]
            self.write(report.nodeid, "skipped", reason.removeprefix("Skipped: "))
        elif report.when == "call":
            self.write(report.nodeid, "passed")

    pytest_collectreport = pytest_runtest_logreport

"""Markers of the tests that need more than `scripts/test` has. Each has a part of its own."""

import os

import pytest

MARKERS = {
    "root": "needs root; runs in the part `root`",
    "release": "needs a released program; runs in the part `releases`",
    "sdk": "needs a client that pip does not install; runs in the part `sdks`",
    "ansible": "needs Ansible; runs in the part `ansible`",
}


def pytest_configure(config):
    for name, meaning in MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {meaning}")


def pytest_runtest_setup(item):
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("it needs root; `scripts/test root` runs it through sudo")

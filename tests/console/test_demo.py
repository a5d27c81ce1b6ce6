"""The pages for operators, on an ephemeral node with the demo."""

import contextlib
import pathlib
import re
import tempfile

import urllib3
from console.browsing import Tab
from support.node import Node, eventually


@contextlib.contextmanager
def demo(browser, folder):
    node = Node(["--ephemeral", "--demo"], {"TMPDIR": str(folder)}).start()
    try:
        printed = pathlib.Path(node.printed.name).read_text
        eventually(lambda: "# Ready." in printed(), 60, node.output)
        with contextlib.closing(Tab(browser, re.search(r"# Console: (\S+)", printed())[1])) as tab:
            yield node, tab
    finally:
        assert node.stop() == 0


def test_the_cluster_and_the_trail_before_and_after_a_reset(browser):
    with tempfile.TemporaryDirectory() as folder:
        with demo(browser, folder) as (node, tab):
            for _ in range(2):
                keys = node.client().list_keys()["Keys"]
                tab.follow("Cluster")
                assert f"Serving Keys {len(keys)} " in tab.text and "only in memory" in tab.text
                tab.check()
                tab.follow("Audit")
                tab.press("Verify now")
                assert "as they were written" in tab.text and "missing" not in tab.text
                assert ("alias/payroll" in tab.text) == bool(keys)
                tab.check()
                assert (
                    b"ListKeys" in urllib3.request("GET", f"{node.endpoint}/_keystead/calls").data
                )
                assert urllib3.request("POST", f"{node.endpoint}/_keystead/reset").status < 300
        assert list(pathlib.Path(folder).iterdir()) == []


def test_without_a_temporary_directory(browser, tmp_path):
    with demo(browser, tmp_path / "absent") as (node, tab):
        assert "alias/payroll" in tab.text and "check TMPDIR" in node.output()

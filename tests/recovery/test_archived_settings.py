"""`LostWithSite` counts a changed setting, and the archive gets it as quickly as any change."""

import json

from support.archive_sites import archiving, lose_site, restore, schedule
from support.node import eventually


def test_a_setting_counts_until_the_archive_has_it(tmp_path):
    with archiving(tmp_path) as cluster:
        [node] = cluster.nodes
        node.own = {"backup": {"keep": 9}}
        node.configure().restart()
        eventually(lambda: schedule(node)["LostWithSite"] == "no change", 30, node.last_words)
        node.own = {}
        restore(lose_site(cluster), cluster.place)
        recorded = json.loads(node.done("cluster", "settings", "--output", "json"))
        assert recorded["Settings"]["backup.keep"] == "9"

"""The cluster records its machines and their settings, and says where they differ."""

import json
import pathlib
import shutil

from support import health
from support.certificates import Authority
from support.cluster import running
from support.node import ACCOUNT, eventually, serving

TRANSIT = {"transit": {"account": ACCOUNT}}


def record(node):
    return json.loads(node.run("cluster", "settings", "--output", "json").stdout)


def await_machines(node, count):
    eventually(lambda: len(record(node)["Machines"]) == count, 60, node.output)


def follow(node, finding):
    def run(place, words):
        assert place == "Member"
        if words == ["sudo", "systemctl", "restart", "keystead"]:
            assert node.stop() == 0
            node.start()
        else:
            done = node.run(*words[words.index("keystead") + 1 :])
            assert done.returncode == 0, done.stderr

    health.follow(node, finding, run)


def test_a_member_that_lacks_a_setting_adopts_it_and_a_removed_one_leaves_the_record():
    with running(TRANSIT) as cluster:
        first, _, last = cluster.nodes
        await_machines(first, 3)
        assert [one["Differences"] for one in record(first)["Machines"]] == [[], [], []]

        cluster.settings = {}
        last.configure().restart()
        finding = health.see(last, "SettingsDiffer", asked=first)
        assert finding["Member"] == last.name and "transit.account" in finding["Cause"]
        follow(last, finding)
        health.see_end(last, "SettingsDiffer", asked=first)

        first.lead()
        first.done("cluster", "remove", last.name)
        last.kill()
        cluster.nodes.remove(last)
        await_machines(first, 2)


def test_a_change_is_reported_only_until_all_members_have_it(tmp_path):
    with running({"security": {"require_token_proof": True}}) as cluster:
        first, *others = cluster.nodes
        await_machines(first, 3)
        cas = tmp_path / "operators.pem"
        present = pathlib.Path(cluster.sections["admin"]["client_ca"]).read_bytes()
        cas.write_bytes(present + Authority("further operators").pem)
        cluster.settings = {
            "admin": {"client_ca": str(cas)},
            "security": {"require_token_proof": False},
        }
        first.own = {"keys": {"erase_within": "60m"}}
        first.configure().restart()
        finding = health.see(first, "SettingsDiffer")
        assert "admin.client_ca.public_keys" in finding["Cause"]
        assert "require_token_proof" in finding["Cause"]
        assert not finding["Commands"], "an adoption changes no local value"

        for node in others:
            node.configure().restart()
        health.see_end(first, "SettingsDiffer")
        eventually(
            lambda: not any(one["Differences"] for one in record(first)["Machines"]),
            60,
            first.output,
        )


def test_a_restored_cluster_says_what_it_lacks(tmp_path):
    with serving(
        tmp_path, TRANSIT | {"proxies": {"trusted": ["192.0.2.1"], "forwarded": True}}
    ) as node:
        await_machines(node, 1)
        assert node.run("backup", "create", tmp_path / "backup").returncode == 0
        assert node.stop() == 0
        shutil.rmtree(tmp_path / "data")
        node.settings = {}
        restored = node.configure().run("backup", "restore", tmp_path / "backup", "--yes")
        assert restored.returncode == 0, restored.stderr
        node.start()

        follow(node, health.see(node, "SettingsLost"))
        assert "proxies" not in node.configuration.read_text()
        left = ["proxies.forwarded", "proxies.trusted"]
        eventually(lambda: record(node)["Machines"][0]["Differences"] == left, 60, node.output)
        assert "192.0.2.1" in health.see(node, "SettingsLost")["Cause"]
        assert node.run("cluster", "accept-settings").returncode == 0
        health.see_end(node, "SettingsLost")
        assert "proxies.trusted" not in record(node)["Settings"]

"""Sees a health condition in every view, follows its next step, and sees it end.

    finding = health.see(node, "ClockLeapt")
    health.follow(node, finding)
    health.see_end(node, "ClockLeapt")

Write the name as a literal in the call of `see`: a test looks for it there.
A `node` is a `Server`, or has its `run`, `output`, `operations`, `configuration` and `environment`.
"""

import json
import re
import shlex
import subprocess

import urllib3
from support.certificates import Authority
from support.node import ROOT, binary, clean_environment, eventually

SECONDS = 60
EXIT_CODES = {"OK": 0, "WARNING": 1, "CRITICAL": 2, "UNKNOWN": 3}


def ask(node):
    """The output of `keystead health`, with `Status`, `Findings` and `NotAsked`."""
    done = node.run("health", "--output", "json")
    answer = json.loads(done.stdout)
    assert done.returncode == EXIT_CODES[answer["Status"]], done
    return answer


def diagnosis(node):
    return json.loads(node.run("diagnose", "--log", "/dev/null").stdout)["Node"]


def console_page(node):
    """The HTML of the console's Cluster page."""
    command = [binary(), "console", "--config", node.configuration]
    environment = clean_environment(**node.environment)
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as console:
        try:
            _, link = (console.stdout.readline().strip() for _ in range(2))
            cookie = urllib3.request("GET", link, redirect=False).headers["Set-Cookie"]
            page, session = f"{link.rpartition('/')[0]}/cluster", cookie.partition(";")[0]
            return _fetch(page, headers={"Cookie": session}).data.decode()
        finally:
            console.terminate()


def _fetch(url, **how):
    return urllib3.request("GET", url, timeout=SECONDS, **how)


def _alerts(node, condition):
    """The alerts that the node's metrics name for the condition, while it holds."""
    series = rf'(?m)^keystead_health_condition{{condition="{condition}".*alert="(\w+)"}} [1-9]'
    return re.findall(series, _fetch(f"{node.operations}/metrics").data.decode())


def _is_logged(node, condition):
    """Whether the log has more beginnings of the condition than ends."""
    lines = [line for line in node.output().splitlines() if f'"condition":"{condition}"' in line]
    return sum(("condition began" in line) - ("condition ended" in line) for line in lines) > 0


def _views(node, asked, condition):
    """A function for each view, which says whether the view has the condition."""

    def has(report):
        found = report["Health"].get("Findings", [])
        return any(one["Condition"] == condition for one in found)

    def prints(*command):
        done = asked.run(*command)
        return has(json.loads(done.stdout)) if done.returncode == 0 else None

    views = {
        "the log": lambda: _is_logged(node, condition),
        "the metrics": lambda: bool(_alerts(node, condition)),
        "diagnose": lambda: has(diagnosis(asked)),
    }
    # The other views may fail on a node that does not serve.
    if _fetch(f"{asked.operations}/readyz").status == 200:
        views["cluster status"] = lambda: prints("cluster", "status", "--output", "json")
        views["report"] = lambda: prints("report", "--json")
        title = re.compile(f"<strong>{condition}[ <]")
        views["the console"] = lambda: bool(title.search(console_page(asked)))
    return views


def _await_views(node, asked, condition, expected):
    for name, view in _views(node, asked or node, condition).items():
        wrong = f"{name} disagrees with `keystead health` about {condition}"
        eventually(lambda view=view: view() is expected, SECONDS, lambda wrong=wrong: wrong)


def findings(node, condition):
    return [one for one in ask(node)["Findings"] if one["Condition"] == condition]


def see(node, condition, *, asked=None, seconds=SECONDS):
    """Waits until `node` finds the condition, checks every view, and returns the first finding.

    The log and the metrics are those of `node`. The commands ask `asked`, or else `node`.
    """
    eventually(lambda: findings(asked or node, condition), seconds, node.output)
    _await_views(node, asked, condition, True)
    rules = re.findall(r"- alert: (\w+)", (ROOT / "deploy/monitoring/alerts.yaml").read_text())
    assert set(_alerts(node, condition)) <= {"none", *rules}
    return findings(asked or node, condition)[0]


def see_stopped(node, condition):
    """Checks a condition of a stopped node, whose only view is `diagnose`."""
    assert [one["Name"] for one in diagnosis(node)["Situations"]] == [condition]


def follow(node, finding, run=None, *, confirm=False):
    """Runs the finding's commands on `node`, or passes each to `run(place, words)`."""
    assert finding["Commands"], finding
    for command in finding["Commands"]:
        words = shlex.split(command["Run"]) + (["--yes"] if confirm else [])
        if run:
            run(command["On"], words)
        else:
            assert words[0] == "keystead", command
            done = node.run(*words[1:])
            assert done.returncode == 0, done.stderr


def see_end(node, condition, *, asked=None, seconds=SECONDS):
    """Waits until no view has the condition. The node may have restarted since `see`."""

    def has_ended():
        answer = ask(asked or node)
        return answer["Asked"] and all(one["Condition"] != condition for one in answer["Findings"])

    eventually(has_ended, seconds, node.output)
    _await_views(node, asked, condition, False)


def see_none(node, *, seconds=SECONDS):
    """Waits until the cluster has nothing but advice, and returns the names of that."""
    eventually(lambda: ask(node)["Status"] == "OK", seconds, lambda: str(ask(node)))
    return {one["Condition"] for one in ask(node)["Findings"]}


def lengthen_certificates(cluster, ends):
    """Replaces the short-lived certificates of an unformed `Cluster`, which are conditions."""
    cluster.authority = Authority("servers", ends=ends)
    cluster.bundle.write_bytes(cluster.authority.pem)
    issued = cluster.authority.issue(dns=["localhost"], addresses=["127.0.0.1"], ends=ends)
    issued.write(cluster.folder / "tls.crt", cluster.folder / "tls.key")
    cluster.operators = Authority("operators", ends=ends)
    cluster.operators_file.write_bytes(cluster.operators.pem)
    for account in cluster.client_authorities:
        cluster.client_authorities[account] = authority = Authority(f"of {account}", ends=ends)
        cluster.client_file(account).write_bytes(authority.pem)

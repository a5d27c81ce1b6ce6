"""Sees a health condition in every view, follows its next step, and sees it end.

    finding = health.see(node, "ClockLeapt")
    health.follow(node, finding)
    health.see_end(node, "ClockLeapt")

Write the name as a literal in `see` and `see_end`: a test looks for it there.
A `node` is a `Server`, or has its `run`, `output`, `operations`, `configuration` and `environment`.
"""

import contextlib
import json
import re
import shlex
import subprocess
import time
import zlib

import urllib3
from support.node import ROOT, binary, clean_environment, eventually

SECONDS = 60
EXIT_CODES = {"OK": 0, "WARNING": 1, "CRITICAL": 2, "UNKNOWN": 3}
# Most views start programs, so a run with a sample checks those for only some conditions.
ALL_VIEWS_FOR_ONE_IN = 10
ALWAYS_IN_ALL_VIEWS = "MemberUnreachable"
# After these messages a node starts again with the same log, and knows no earlier condition.
RESTARTS_ITSELF = re.compile('"message":"(?:set the damaged database aside;|the node is sealed")')
sample_seed = None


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
    """Whether the log since the last start has more beginnings of the condition than ends."""
    log = RESTARTS_ITSELF.split(node.output())[-1]
    lines = [line for line in log.splitlines() if f'"condition":"{condition}"' in line]
    return sum(("condition began" in line) - ("condition ended" in line) for line in lines) > 0


def _is_in_sample(condition):
    if sample_seed is None or condition == ALWAYS_IN_ALL_VIEWS:
        return True
    return (zlib.crc32(condition.encode()) + sample_seed) % ALL_VIEWS_FOR_ONE_IN == 0


def _await_answer(node, question, seconds):
    """Returns the first true result of `question`."""
    deadline = time.monotonic() + seconds
    while True:
        # A scrape saves the wait for the node's next reading. A full run shows that none is needed.
        if sample_seed is not None:
            with contextlib.suppress(urllib3.exceptions.HTTPError):
                _fetch(f"{node.operations}/metrics")
        if result := question():
            return result
        assert time.monotonic() < deadline, f"after {seconds} s: {ask(node)}\n{node.output()}"
        time.sleep(0.5)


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
    }
    if not _is_in_sample(condition):
        return views
    views["diagnose"] = lambda: has(diagnosis(asked))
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
    found = _await_answer(node, lambda: findings(asked or node, condition), seconds)
    _await_views(node, asked, condition, True)
    rules = re.findall(r"- alert: (\w+)", (ROOT / "deploy/monitoring/alerts.yaml").read_text())
    assert set(_alerts(node, condition)) <= {"none", *rules}
    return found[0]


def see_stopped(node, condition):
    """Checks a condition of a stopped node, whose only view is `diagnose`."""
    assert [one["Name"] for one in diagnosis(node)["Situations"]] == [condition]


def see_stopped_end(node, condition):
    """Checks that a node which was stopped with this condition serves again."""
    node.await_serving()
    assert condition not in [one["Name"] for one in diagnosis(node)["Situations"]]


def follow(node, finding, run=None, *, confirm=False):
    """Runs the finding's commands on `node`, or passes each to `run(place, words)`."""
    assert finding["Commands"], finding
    for command in finding["Commands"]:
        words = shlex.split(command["Run"]) + (["--yes"] if confirm else [])
        if run:
            run(command["On"], words)
        else:
            program = ["sudo", "keystead"] if command["On"] == "Member" else ["keystead"]
            assert words[: len(program)] == program, command
            done = node.run(*words[len(program) :])
            assert done.returncode == 0, done.stderr


def see_end(node, condition, *, asked=None, seconds=SECONDS):
    """Waits until no view has the condition. The node may have restarted since `see`."""

    def has_ended():
        answer = ask(asked or node)
        return answer["Asked"] and all(one["Condition"] != condition for one in answer["Findings"])

    _await_answer(node, has_ended, seconds)
    _await_views(node, asked, condition, False)


def see_none(node, *, seconds=SECONDS):
    """Waits until the cluster has nothing but advice, and returns the names of that."""
    eventually(lambda: ask(node)["Status"] == "OK", seconds, lambda: str(ask(node)))
    return {one["Condition"] for one in ask(node)["Findings"]}

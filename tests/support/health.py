"""Sees a health condition in every view, follows its next step, and sees it end.

    finding = health.see(node, "ClockLeapt")
    health.follow(node, finding)
    health.see_end(node, "ClockLeapt")

Write the name as a literal in the call of `see`: a test looks for it there.
A `node` needs `run(*arguments)`, `output()` for its log, and the URL `operations`.
"""

import json
import shlex

from support.node import eventually

SECONDS = 60


def ask(node):
    """The output of `keystead health`, with `Status`, `Findings` and `NotAsked`."""
    return json.loads(node.run("health", "--output", "json").stdout)


def findings(node, condition):
    return [one for one in ask(node)["Findings"] if one["Condition"] == condition]


def see(node, condition, *, asked=None, seconds=SECONDS):
    """Waits until `node` finds the condition, checks every view, and returns the first finding.

    The log and the metrics are those of `node`. The commands ask the member `asked`, or else `node`.
    """
    eventually(lambda: findings(asked or node, condition), seconds, node.output)
    return findings(asked or node, condition)[0]


def follow(node, finding, run=None):
    """Runs the finding's commands on `node`, or passes each to `run(place, words)`."""
    assert finding["Commands"], finding
    for command in finding["Commands"]:
        words = shlex.split(command["Run"])
        if run:
            run(command["On"], words)
        else:
            assert words[0] == "keystead", command
            done = node.run(*words[1:])
            assert done.returncode == 0, done.stderr


def see_end(node, condition, *, asked=None, seconds=SECONDS):
    """Waits until no view has the condition. The node may have restarted since `see`."""
    eventually(lambda: not findings(asked or node, condition), seconds, node.output)


def see_none(node, *, seconds=SECONDS):
    """Waits until the cluster has nothing but advice, and returns the names of that."""
    eventually(lambda: ask(node)["Status"] == "OK", seconds, lambda: str(ask(node)))
    return {one["Condition"] for one in ask(node)["Findings"]}

"""Asks IAM's simulator which of a program's actions each AWS managed policy allows.

As a program, it records that for the last release. Run it from the commit of that release, or name
that commit's docs/reference/actions.md as the argument.
"""

import json
import pathlib
import re
import sys
import tempfile

from support.audit_trail import started
from support.node import Server
from support.releases import LAST

FOLDER = pathlib.Path(__file__).parent
RECORD = FOLDER / f"{LAST}.txt"
ACTIONS_PAGE = FOLDER.parents[2] / "docs/reference/actions.md"


def abilities(node, actions_page):
    """Returns lines such as "PowerUserAccess kms:CreateKey"."""
    table = actions_page.read_text().partition("## Condition keys")[0]
    actions = re.findall(r"^\| `(\w+:\w+)`", table, re.M)
    iam, lines = node.client("iam"), set()
    for policy in iam.list_policies(Scope="AWS")["Policies"]:
        version = {"PolicyArn": policy["Arn"], "VersionId": policy["DefaultVersionId"]}
        text = json.dumps(iam.get_policy_version(**version)["PolicyVersion"]["Document"])
        simulator = iam.get_paginator("simulate_custom_policy")
        results = simulator.paginate(PolicyInputList=[text], ActionNames=actions)
        allowed = results.search("EvaluationResults[?EvalDecision == 'allowed'].EvalActionName")
        lines |= {f"{policy['PolicyName']} {action}" for action in allowed}
    return lines


def record():
    page = pathlib.Path(sys.argv[1]) if sys.argv[1:] else ACTIONS_PAGE
    with tempfile.TemporaryDirectory() as folder:
        server = Server(pathlib.Path(folder))
        server.program = LAST.program()
        with started(server.initialise()):
            RECORD.write_text("".join(f"{line}\n" for line in sorted(abilities(server, page))))


if __name__ == "__main__":
    record()

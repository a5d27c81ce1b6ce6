"""A script that does only what Keystead's commands print. It knows nothing of the world."""

import collections
import dataclasses
import json
import shlex

REVOKE, TRACE = "keystead credentials revoke", "keystead audit trace"
MAX_LOG_LINES = 2000


@dataclasses.dataclass
class Report:
    """All that the script is told: one of a credential, a person or a user."""

    credential_id: str = ""
    person: str = ""
    issuer: str = ""
    user: str = ""
    has_left: bool = False
    spared: list = dataclasses.field(default_factory=list)


def option_in(line, option):
    words = shlex.split(line)
    return words[words.index(option) + 1] if option in words else None


class Responder:
    def __init__(self, terminal):
        self.terminal, self.followed = terminal, set()
        # A trace waits until the commands of the one before have run, so that none is outdated.
        self.waiting_traces = collections.deque()
        # What ran and what it said, and the printed commands that have failed.
        self.log, self.failures = [], []

    def respond(self, report, region, account):
        options = self.terminal.run(f"{REVOKE} --help", region, account).stdout
        if report.credential_id:
            target, start = [report.credential_id, "--with-descendants"], [report.credential_id]
        elif report.user:
            target, start = ["--user", report.user, "--account", account], []
        else:
            # Release 0.6.0 lacks --person and --spare.
            by_subject = ["--issuer", report.issuer, "--subject"]
            by_name = ["--person"] if "--person" in options else by_subject
            target = [*by_name, report.person, "--account", account]
            start = ["--principal", report.person]
        for spared in report.spared if "--spare" in options else []:
            target += ["--spare", spared]
        self.follow(f"{REVOKE} {shlex.join(target)}", region, account)
        # The changes of somebody who leaves are work, and stay.
        if not report.has_left:
            self.follow(f"{TRACE} {shlex.join(start)}", region, account)
        while self.waiting_traces:
            self.trace(*self.waiting_traces.popleft())

    def follow(self, line, region, account):
        assert line.startswith(("keystead ", "aws ")), f"this is no command: {line}"
        region = option_in(line, "--region") or region
        account = option_in(line, "--account") or account
        if not line.startswith((REVOKE, TRACE)):
            self.run(line, region, account)
            return
        # The answers of two Regions name each other.
        step = line.replace(f" --region {region}", ""), region, account
        if step in self.followed:
            return
        self.followed.add(step)
        if line.startswith(REVOKE):
            self.revoke(line, region, account)
        else:
            self.waiting_traces.append((line, region, account))

    def revoke(self, line, region, account):
        confirmed = line if "--yes" in shlex.split(line) else f"{line} --yes"
        result = json.loads(self.run(f"{confirmed} --output json", region, account) or "{}")
        for remainder in result.get("StillWorks", []):
            self.log.append(f"    still works: {remainder['What']}")
        for remainder in result.get("StillWorks", []):
            if remainder["Command"]:
                self.follow(remainder["Command"], region, account)

    def trace(self, line, region, account):
        result = json.loads(self.run(f"{line} --output json", region, account) or "{}")
        for command in result.get("EndWith", []):
            self.follow(command, region, account)
        for change in result.get("WayBack", []):
            if change["Reason"]:
                self.log.append(f"    for {change['Operation']}: {change['Reason']}")
            for command in change["Commands"]:
                self.follow(command, change["Region"], change.get("Account") or account)
        for command in result.get("TraceNext", []):
            self.follow(command, region, account)

    def run(self, line, region, account):
        """Returns the standard output."""
        assert len(self.log) < MAX_LOG_LINES, "the commands lead to no end"
        done = self.terminal.run(line, region, account)
        self.log.append(f"{region}/{account}$ {line}")
        if done.returncode != 0:
            self.log.append(f"    exit status {done.returncode}: {done.stderr.strip()}")
            # A trace that finds no record prints its empty result, and then fails.
            if not (line.startswith(TRACE) and done.stdout):
                self.failures.append(line)
        return done.stdout

"""A prepared cluster on which tests follow a runbook, and compare the output with the page."""

import re

import pytest
from manual.machine import eventually
from manual.prepared_site import NODES
from manual.test_production import SERVICE, Namespaces
from support.pages import blocks

DATA = "/var/lib/keystead"
# The machines have neither systemd nor sudo. The node holds the lock for as long as it runs.
SYSTEMCTL = f"""#!/bin/bash
exec 9>/tmp/node.lock
case "$*" in
*"restart keystead") "$0" stop keystead && exec "$0" start keystead ;;
*"start keystead")
  flock --nonblock 9 || exit 0
  trap '' HUP
  setsid {SERVICE} </dev/null >>/tmp/served 2>&1 &
  echo $! >/tmp/node.pid ;;
*"stop keystead") flock --nonblock 9 || {{ kill "$(cat /tmp/node.pid)"; flock 9; }} ;;
*"kill keystead") flock --nonblock 9 || {{ kill -KILL "$(cat /tmp/node.pid)"; flock 9; }} ;;
*"enable keystead" | daemon-reload) ;;
*) exit 1 ;;
esac
"""
SUDO = """sudo() {
  if [ "$1" = -u ]; then setpriv --reuid="$2" --regid="$2" --init-groups "${@:3}"; else "$@"; fi
}"""
# Ids, numbers, times and roles differ from run to run.
VARYING = re.compile(r"\bh?[0-9a-f]{8}[0-9a-f-]*\b|\d+|leader|follower")


def heading_of(runbook, start):
    """The one heading with commands that begins with `start`. A runbook is a page and a section."""
    page, section = runbook
    [heading] = [one for one in blocks(page, section=section) if one.startswith(start)]
    return heading


def follows(runbook, *starts):
    """Marks a test that runs all steps of a runbook, or only those that begin with `starts`.
    `RecoverySite.assert_followed` checks that."""
    page, section = runbook
    headings = [heading_of(runbook, start) for start in starts] or blocks(page, section=section)
    return pytest.mark.runs(page, *headings)


def normalised(text):
    return re.sub(r"[ \t]+", " ", VARYING.sub("N", text)).strip()


def assert_shown(page, heading, output):
    """Each line that the page shows under the heading is in the output. `…` stands for any text."""
    for line in "".join(blocks(page, ["text"])[heading]).splitlines():
        if "--+" in line or "+--" in line:
            continue  # This line belongs to a diagram.
        pattern = ".*".join(re.escape(part) for part in normalised(line).split("…"))
        assert re.search(pattern, normalised(output)), f"{page}: {line}\n{output}"


class RecoverySite(Namespaces):
    def __init__(self, make):
        super().__init__(make)
        self.followed = set()
        self.installation_output = ""

    def replace(self, *names):
        self.systemctl("kill", *(name for name in names if name in self.machines))
        super().replace(*names)
        for name in names:
            self.machines[name].write("/usr/local/bin/systemctl", SYSTEMCTL, 0o755)
            self.run(name, f"mkdir -p /run/systemd/system\n{SUDO}")

    def install(self, name, command, answers):
        self.installation_output = self.machines[name].run(command, answers)

    def systemctl(self, verb, *names):
        for name in names:
            self.run(name, f"systemctl {verb} keystead")

    def await_output(self, name, command, expected):
        """Repeats a command, which may fail, until it prints the text. Returns that output."""
        outputs = []

        def is_printed():
            outputs.append(self.run(name, f"{command} 2>&1 || true"))
            return expected in outputs[-1]

        try:
            eventually(is_printed)
        finally:
            print(f"{name}$ {command}\n{outputs[-1]}")
        return outputs[-1]

    def await_serving(self, *names):
        for name in names:
            self.await_output(name, "curl -s -w '%{http_code}' 127.0.0.1:9472/readyz", "200")

    def await_all_voters(self):
        self.await_serving(*NODES)
        for name in NODES:
            node_id = re.search(r"(?m)^Node +(\w+)", self.run(name, "keystead node status"))[1]
            self.await_output(
                "kms-0", f"keystead cluster status | awk '/{node_id}/ {{print $5}}'", "true"
            )
        eventually(lambda: len(self.voters()) == len(NODES))

    def take_snapshots(self, *names):
        self.systemctl("stop", *names)
        for name in names:
            self.run(name, f"cp -a {DATA} /snapshot")
        self.systemctl("start", *names)
        self.await_serving(*names)

    def roll_back(self, *names):
        for name in names:
            self.run(name, f"rm -r {DATA} && mv /snapshot {DATA}")
        self.systemctl("start", *names)

    def step(self, runbook, start, *names, status=0, **placeholders):
        """Runs the commands under the heading that begins with `start`, on each named machine."""
        page, heading = runbook[0], heading_of(runbook, start)
        output = ""
        for block in blocks(page)[heading]:
            for placeholder, value in placeholders.items():
                block = re.sub(rf"\b{placeholder}\b", value, block)
            for name in names:
                output += self.run_block(name, block, status)
        print(f"{page}: {heading}\n{output}")
        if heading in blocks(page, ["text"]):
            assert_shown(page, heading, output)
        self.followed.add((page, heading))
        return output

    def run_block(self, name, block, status):
        if name != "laptop":
            return self.machines[name].run(block, ["yes"], status)
        self.installation_output = ""
        output = "".join(self.enter(line) for line in block.splitlines())
        return output + self.installation_output

    def assert_followed(self, page, *headings):
        assert {(page, heading) for heading in headings} <= self.followed

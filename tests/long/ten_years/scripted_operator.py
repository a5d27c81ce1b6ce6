"""An operator who reads `keystead health`, does what it says, and does nothing else."""

import json
import re
import time
from collections import Counter
from datetime import timedelta
from typing import Any

from long.ten_years.clients import CA
from long.ten_years.judge import Judge
from long.ten_years.site import DISK_BYTES, FOREIGN_FILE, HOSTS, LAPTOP, Site

Finding = dict[str, Any]
PATIENCE_SECONDS = 180
ACCELERATED = "the accelerated clock"
# These must end without a command.
PASSING = {"Starting", "ClockOffset"}
LACKS_ROOM = {"DiskFull", "DiskLow", "DiskFillsUp", "AuditRecordsAtRisk"}
# A prepared cluster needs no commands for anything else, such as a node's certificate.
EXPECTED_WITH_COMMANDS = {
    "DataSetAside",
    "KitCaExpires",
    "KmipCertificateExpires",
    "OperatorCertificateExpires",
    "OperatorRenewalPaused",
}


class Operator:
    def __init__(self, site: Site, judge: Judge) -> None:
        self.site, self.judge = site, judge
        self.commands: Counter[str] = Counter()
        self.seen: set[str] = set()
        self.advice: set[str] = set()
        self.reason = ""
        self.done: list[object] = []
        self.was_switched_off = False
        self.audit_disk_filled_at: timedelta | None = None
        # The directory whose folders the machines have. It may be years old.
        self.folders = "prod"

    def enter(self, line: str, host: str = LAPTOP) -> None:
        self.commands[self.reason] += 1
        if self.reason != ACCELERATED:
            self.site.note(f"    {self.reason}: {host}$ {line}")
        if line.endswith("confirm-time"):
            self.site.machines[host].run(line, ["yes"])
        else:
            self.site.run(host, line)

    def real_commands(self) -> int:
        """Counts the commands so far that an operator with a real clock would have needed too."""
        return self.commands.total() - self.commands[ACCELERATED]

    def ask(self, host: str = LAPTOP) -> dict[str, Any]:
        return dict(json.loads(self.site.attempt(host, "keystead health --output json").stdout))

    def attend(self, *awaited: str, has_jumped: bool = False) -> None:
        """Acts until the cluster is healthy. Health must first report one of `awaited`, if any."""
        deadline, seen = time.monotonic() + PATIENCE_SECONDS, set()
        self.done.clear()
        # The elections of years fall into minutes. Just after a jump, the leader still has
        # readings of the members' clocks from before it.
        excused = {"FrequentElections", "ClockOffset"} if has_jumped else {"FrequentElections"}
        # This condition lasts for a day after the operator has made room.
        if self.site.clock.ahead == self.audit_disk_filled_at:
            excused.add("AuditRecordsDropped")
        while True:
            answer = self.ask()
            assert time.monotonic() < deadline, (
                f"awaiting {awaited}: {json.dumps(answer, indent=2)}"
            )
            problems = []
            for one in answer["Findings"]:
                (self.advice if one["Severity"] == "Advice" else seen).add(one["Condition"])
                if one["Severity"] != "Advice" and one["Condition"] not in excused:
                    problems.append(one)
            self.seen |= seen
            if not answer["Asked"]:
                self.regain_contact(answer["NotAsked"][0]["Reason"])
            elif not problems and not answer["NotAsked"] and (not awaited or seen & set(awaited)):
                return
            # One step may end several findings, so the operator asks again after each.
            elif not any(self.follow(one) for one in problems):
                time.sleep(1)

    def follow(self, finding: Finding) -> bool:
        """Takes the finding's next step. Returns false if that is to wait."""
        condition = self.reason = finding["Condition"]
        if condition == "ClockLeapt":
            return self.confirm_time()
        if finding["Commands"] and condition in EXPECTED_WITH_COMMANDS:
            # A node takes some seconds to load what was installed.
            if finding["Commands"] in self.done:
                return False
            self.done.append(finding["Commands"])
            self.run_commands(finding)
            self.hand_out(finding)
            return True
        if condition == "DataSetAside" and "Move the folder to other storage" in finding["Next"]:
            return self.move_away(finding["Member"], finding["Subject"])
        if condition == "MemberUnreachable":
            return self.bring_back(finding["Member"])
        if condition == "AuditGap":
            assert self.is_from_lost_disk(finding["Cause"]), f"an unexpected gap: {finding}"
            return self.acknowledge(finding["Subject"])
        if condition in LACKS_ROOM:
            return self.make_room(finding["Member"])
        if condition == "AuditRecordsDropped" and self.audit_disk_filled_at is not None:
            # It ends with the node's first reading after the clock's next step.
            return False
        assert condition in PASSING, f"an unexpected finding: {json.dumps(finding, indent=2)}"
        return False

    def confirm_time(self) -> bool:
        """Health leaves it to a person whether the clocks are right. Here they always are."""
        if not self.was_switched_off:
            self.reason = ACCELERATED
        line = "keystead cluster confirm-time"
        if line in self.done:
            return False
        self.done.append(line)
        self.enter(line)
        return True

    def run_commands(self, finding: Finding) -> None:
        for command in finding["Commands"]:
            if command["On"] != "EachMember":
                # Any member will do for a finding about the whole cluster.
                member = finding["Member"] or HOSTS[0]
                self.enter(command["Run"], member if command["On"] == "Member" else LAPTOP)
                continue
            for host in HOSTS:
                self.enter(command["Run"], host)
                self.site.await_ready(*HOSTS)
                self.judge.await_service([host])
                self.judge.check_service()

    def hand_out(self, finding: Finding) -> None:
        """Puts the files that the commands have written where the next step says."""
        first, last = (finding["Commands"][place]["Run"].split() for place in (0, -1))
        if finding["Condition"] == "KitCaExpires":
            self.folders = first[3]
            if "keep the new kit" in finding["Next"]:
                self.enter(f"cp {self.folders}/recovery-kit.txt recovery-kit.txt")
            if "give its ca.pem to all clients and profiles" in finding["Next"]:
                self.enter(f'tee {CA} "$KEYSTEAD_PROFILE/ca.pem" <{self.folders}/admin/ca.pem')
                self.judge.restart_gateway()
        elif finding["Condition"] == "OperatorCertificateExpires":
            self.use_profile(last[-1])
        elif first[1:3] == ["kmip", "renew"]:
            self.judge.credentials["kmip"] = first[-1]
            self.judge.check_service(protocols=["kmip"])

    def use_profile(self, folder: str) -> None:
        self.site.laptop.environment["KEYSTEAD_PROFILE"] = folder

    def install(self, host: str, options: str = "") -> None:
        self.enter(f"scp -r {self.folders}/machines/{host} {host}:")
        self.enter(f"ssh -t {host} sudo keystead cluster install {host}{options}")

    def bring_back(self, host: str) -> bool:
        if host not in self.site.machines:
            self.site.provide(host)
            self.install(host)
        elif self.site.attempt(host, "flock --nonblock /tmp/node.lock true").returncode == 0:
            self.enter("sudo keystead diagnose --log /tmp/served", host)
            self.enter("sudo systemctl start keystead", host)
        else:
            return False
        self.site.await_ready(host)
        return True

    def is_from_lost_disk(self, cause: str) -> bool:
        """Whether the gap began before its member, or else the whole site, lost its disks."""
        hosts = re.findall(r"member (\S+) lacks", cause) or list(HOSTS)
        since = min(re.findall(r"(?:from|since) (\d{4}-\d\d-\d\d)", cause), default="")
        return all(host in self.site.lost_on and since <= self.site.lost_on[host] for host in hosts)

    def acknowledge(self, gap: str) -> bool:
        """The list fails while a member is down, and the finding ends some seconds late."""
        listed = self.site.attempt(LAPTOP, "keystead audit gaps").stdout.splitlines()
        if not any(line.startswith(gap) and "acknowledged by" not in line for line in listed):
            return False
        self.enter(f"keystead audit acknowledge {gap} --reason 'The disk is lost'")
        return True

    def move_away(self, host: str, folder: str) -> bool:
        """The finding ends some seconds late, and a power cut may bring the folder back."""
        if self.site.attempt(host, f"test -e {folder}").returncode != 0:
            return False
        self.enter(f"sudo mv --backup=numbered {folder} /srv", host)
        return True

    def make_room(self, host: str) -> bool:
        files = self.site.run(host, f"find {' '.join(DISK_BYTES)} -maxdepth 1 -name {FOREIGN_FILE}")
        for file in files.split():
            self.enter(f"sudo rm {file}", host)
        return bool(files)

    def regain_contact(self, why: str) -> None:
        """Only a lost site or a year without use may keep the operator from asking."""
        is_lost = not any(host in self.site.machines for host in HOSTS)
        has_expired = self.was_switched_off and re.search("operator.crt expired.*--kit", why)
        assert is_lost or has_expired, f"health has no answer: {why}"
        self.reason = "docs/recover/lost-site.md" if is_lost else "the profile has expired"
        directory = f"{self.site.clock.now().date()}-new"
        self.enter(f"keystead cluster prepare {directory} --kit recovery-kit.txt")
        self.use_profile(f"{directory}/admin")
        if is_lost:
            self.folders = directory
            self.site.provide(*HOSTS)
            for host in HOSTS:
                self.install(host, " --restore --yes" if host == HOSTS[0] else "")
            self.enter(f"cp {directory}/recovery-kit.txt recovery-kit.txt")

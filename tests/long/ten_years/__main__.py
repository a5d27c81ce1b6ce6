"""Takes a prepared cluster through years of seeded faults; see contributing/testing.md."""

import argparse
import pathlib
import random
import shutil
import tempfile
from collections.abc import Callable

from long.ten_years.judge import PROTOCOLS, Judge
from long.ten_years.scripted_operator import ACCELERATED, LACKS_ROOM, Operator
from long.ten_years.site import BACKUPS, HOSTS, LAPTOP, TRAIL, Site
from manual.machine import eventually
from manual.recovery_site import DATA
from support.certificates import DAY

STEP = 28 * DAY
STEPS_PER_YEAR = 13
YEAR = 366 * DAY


def found_cluster(site: Site, renews: bool) -> None:
    options = f"--machines {','.join(HOSTS)} --transit --kmip --backups {BACKUPS}"
    printed = site.run(LAPTOP, f"keystead cluster prepare prod --region eu-central-1 {options}")
    if not renews:
        site.run(LAPTOP, "sed -i 's/^renew = true/renew = false/' prod/machines/*/keystead.toml")
    for line in printed.splitlines():
        if line.startswith(("  scp", "  ssh")):
            site.run(LAPTOP, line.strip())
    site.run(LAPTOP, "cp prod/recovery-kit.txt .")
    site.await_ready(*HOSTS)


class Years:
    """Each fault takes the machine that it hits, and on which the judge checks all afterwards."""

    def __init__(self, site: Site, seed: int) -> None:
        self.site, self.random = site, random.Random(seed)
        self.judge = Judge(site)
        self.operator = Operator(site, self.judge)
        self.operator.use_profile("prod/admin")

    def work_without(self, host: str) -> None:
        """The other nodes must serve, and they make changes that this one misses."""
        others = [other for other in HOSTS if other != host]
        self.judge.await_service(others)
        self.judge.store(others[0])
        self.judge.revoke(others[1])

    def power_cut_of_one_machine(self, host: str) -> None:
        self.site.cut_power(host)
        self.work_without(host)
        self.operator.attend("MemberUnreachable")

    def power_cut_of_all_machines(self, host: str) -> None:
        self.judge.revoke(host)
        self.judge.store(host)
        self.site.cut_power(*HOSTS)
        self.site.systemctl("start", *HOSTS)

    def cut_power_after(self, event: str) -> None:
        """The kernel syncs a file after 30 seconds, so only an early cut can drop a write."""
        self.site.note(f"power cut of all machines after {event}")
        self.site.cut_power(*HOSTS)
        self.site.systemctl("start", *HOSTS)
        self.judge.await_service()

    def damaged_database(self, host: str) -> None:
        self.site.cut_power(host)
        self.site.run(host, f"shred --exact --iterations=1 {DATA}/db/MANIFEST-*")
        self.work_without(host)
        self.site.systemctl("start", host)
        self.judge.await_service()
        self.operator.attend("DataSetAside")

    def lost_machine(self, host: str) -> None:
        self.site.destroy(host)
        self.work_without(host)
        self.operator.attend("MemberUnreachable")

    def full_data_disk(self, host: str) -> None:
        self.site.fill(host, DATA)
        question = "keystead node status | grep '^Disk full'"
        eventually(lambda: "true" in self.site.run(host, question))
        self.work_without(host)
        self.judge.check_service()
        self.operator.attend("DiskFull")

    def full_audit_disk(self, host: str) -> None:
        self.site.fill(host, TRAIL)
        self.operator.audit_disk_filled_at = self.site.clock.ahead
        self.judge.check_service()
        self.operator.attend(*LACKS_ROOM)

    def year_switched_off(self, _host: str) -> None:
        self.site.systemctl("stop", *HOSTS)
        self.site.cut_power(*HOSTS)
        self.site.clock.advance(YEAR)
        self.site.systemctl("start", *HOSTS)
        # The KMIP client's own certificate may have ended. All else must work without a person.
        self.judge.await_service(protocols=[one for one in PROTOCOLS if one != "kmip"])
        self.operator.was_switched_off = True
        self.operator.attend("ClockLeapt")
        self.operator.was_switched_off = False

    def lost_site(self, host: str) -> None:
        self.judge.store(host)
        self.judge.revoke(host)
        # The archive may lack the last two seconds.
        lag = "keystead backup status | grep LostWithSite"
        eventually(lambda: "no change" in self.site.run(host, lag))
        self.site.destroy(*HOSTS)
        self.operator.attend("OperatorRenewalPaused")

    def plan(self, years: int) -> dict[int, Callable[[str], None]]:
        """Returns the faults by their steps. The year off ends before the CAs' last year begins."""
        faults: list[Callable[[str], None]] = [
            self.power_cut_of_one_machine,
            self.power_cut_of_all_machines,
            self.lost_machine,
        ] * max(1, years // 5)
        faults += [self.damaged_database, self.full_data_disk, self.full_audit_disk, self.lost_site]
        off = self.random.randrange(min(years - 1, 8) * STEPS_PER_YEAR)
        free = [step for step in range((years - 1) * STEPS_PER_YEAR) if step != off]
        steps = self.random.sample(free, len(faults))
        return dict(zip([off, *steps], [self.year_switched_off, *faults], strict=True))

    def live(self, years: int) -> None:
        plan, step = self.plan(years), 0
        self.judge.store(HOSTS[0])
        self.cut_power_after("the installation")
        self.operator.attend()
        while self.site.clock.ahead < years * YEAR + STEP:
            host = self.random.choice(HOSTS)
            self.site.clock.advance(STEP)
            # The judge comes first, so that a late warning is an outage.
            self.judge.store(host, [self.random.choice(["aws", "transit", "kmip"])])
            self.judge.check_service()
            commands = self.operator.real_commands()
            self.operator.attend(has_jumped=True)
            if self.operator.real_commands() > commands:
                self.cut_power_after("the operator's commands")
            elif self.random.randrange(STEPS_PER_YEAR) == 0:
                self.cut_power_after("a month's renewals, rotations and backups")
            if fault := plan.get(step):
                self.site.note(f"{fault.__name__.replace('_', ' ')} ({host})")
                fault(host)
                self.judge.await_service()
                self.cut_power_after("the repair")
                self.operator.attend()
                self.judge.check_history([host])
            step += 1
        # A process may hold on to a connection or a CA that a new one would refuse.
        self.power_cut_of_all_machines(HOSTS[0])
        self.judge.await_service()
        self.operator.attend()
        self.judge.check_history(HOSTS)
        # The kit that the operator has kept must be fit for the next lost site.
        self.site.run(LAPTOP, "keystead cluster prepare next --kit recovery-kit.txt")

    def report(self) -> None:
        judge, commands = self.judge, self.operator.commands.copy()
        rights = len(judge.revoked) + len(judge.excluded)
        print(f"{self.site.clock.ahead.days} days, and {judge.calls} calls of clients.")
        print(f"Machines lost their power {self.site.power_cuts} times.")
        print(f"The judge knows {len(judge.stored)} secrets, and {rights} rights that have ended.")
        print(f"Commands that only {ACCELERATED} caused: {commands.pop(ACCELERATED, 0)}")
        print(f"Other commands of the operator: {commands.total()}")
        for reason, count in commands.most_common():
            print(f"  {count:3}  {reason}")
        print(f"Conditions: {', '.join(sorted(self.operator.seen))}")
        print(f"Advice that was not taken: {', '.join(sorted(self.operator.advice))}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/long ten-years")
    parser.add_argument("years", type=int, choices=range(2, 16), metavar="YEARS")
    parser.add_argument("seed", type=int, metavar="SEED")
    parser.add_argument("--without-renewal", action="store_true", help="the check must then fail")
    arguments = parser.parse_args()
    print(f"{arguments.years} years with the seed {arguments.seed}")
    site = Site(pathlib.Path(tempfile.mkdtemp(prefix="keystead-years-")))
    try:
        found_cluster(site, renews=not arguments.without_renewal)
        years = Years(site, arguments.seed)
        try:
            years.live(arguments.years)
        finally:
            years.report()
    except BaseException:
        site.note(f"Failed. The logs are in {site.folder}.")
        raise
    finally:
        site.destroy(*site.machines)
    print("Passed.")
    shutil.rmtree(site.folder)


if __name__ == "__main__":
    main()

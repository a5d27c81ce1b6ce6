"""The machines, their disks and their common clock. `laptop` has the operator and the clients."""

import itertools
import os
import pathlib
import re
import subprocess

from cluster.machine_clock import MachineClock
from long.ten_years.disk import Disk
from manual.conftest import PROGRAM
from manual.machine import NETWORK, Machine, eventually
from manual.prepared_site import PASSPHRASE
from manual.recovery_site import DATA, SYSTEMCTL
from manual.test_production import PACKAGE
from support.pages import ROOT

HOSTS = ("kms-0.example", "kms-1.example", "kms-2.example")
LAPTOP = "laptop"
TRAIL = "/var/log/keystead"
SETTINGS = "/etc/keystead"
OWN_BACKUPS = "/var/backups/keystead"
# Each folder that a node writes has its own disk, so that a sync in one saves nothing in another.
DISK_BYTES = {DATA: 512 << 20, TRAIL: 128 << 20, SETTINGS: 16 << 20, OWN_BACKUPS: 256 << 20}
BACKUPS = "/mnt/backups"
FOREIGN_FILE = "of-another-program"


class Site:
    def __init__(self, folder: pathlib.Path) -> None:
        """`folder` is on all machines, and outlasts them, like a file server in another site."""
        assert os.getppid() == 1, "run this with `scripts/long ten-years`, which isolates it"
        for command in (
            "ip link add bridge0 type bridge",
            f"ip address add {NETWORK}.1/24 dev bridge0",
            "ip link set bridge0 up",
            # libfaketime would create a semaphore there that the service's user cannot open.
            "mount -t tmpfs -o ro tmpfs /dev/shm",
        ):
            subprocess.run(command.split(), check=True)
        folder.chmod(0o755)
        self.folder = folder
        (folder / "backups").mkdir()
        self.clock = MachineClock(folder)
        self.machines: dict[str, Machine] = {}
        self.disks: dict[str, dict[str, Disk]] = {}
        # The date on which each host last lost its disks.
        self.lost_on: dict[str, str] = {}
        self.power_cuts = 0
        self.numbers = itertools.count(10)
        self.provide(LAPTOP, *HOSTS)
        self.laptop = self.machines[LAPTOP]

    def provide(self, *hosts: str) -> None:
        """Gives each name a new machine with a new address, on which the package is installed."""
        for host in hosts:
            machine = self.machines[host] = Machine(host, next(self.numbers))
            machine.start([str(ROOT), str(PROGRAM.parent), str(self.folder)])
            self.disks[host] = {
                folder: Disk(machine.run, machine.path(""), "/disks", folder, size)
                for folder, size in DISK_BYTES.items()
            }
            machine.run(f"touch /usr/local/bin/keystead\n{PACKAGE}\nmkdir -p /run/systemd/system")
            machine.run(f"mkdir -p {BACKUPS} && mount --bind {self.folder}/backups {BACKUPS}")
            # The package sets the owners and modes only of folders that it creates.
            private = f"{DATA} {TRAIL} {OWN_BACKUPS}"
            machine.run(f"chown keystead: {BACKUPS} {private} && chmod 700 {private}")
            machine.run(f"chgrp keystead {SETTINGS} && chmod 1775 {SETTINGS}")
            machine.run(f"sync --file-system {' '.join(DISK_BYTES)}")
            machine.write("/usr/local/bin/systemctl", SYSTEMCTL, 0o755)
            # The three nodes share this computer's processors.
            machine.write("/etc/default/keystead", "KEYSTEAD_CLUSTER_ELECTION_TIMEOUT=2s\n")
            machine.environment |= self.clock.environment
        names = "".join(f"{one.address} {host}\n" for host, one in self.machines.items())
        for machine in self.machines.values():
            machine.write("/etc/hosts", names)

    def attempt(self, host: str, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail. If it asks for the passphrase, it gets it."""
        machine = self.machines[host]
        return subprocess.run(
            machine.command(line),
            env=machine.environment,
            input=f"{PASSPHRASE}\n",
            capture_output=True,
            text=True,
            timeout=600,
        )

    def run(self, host: str, line: str) -> str:
        """The machines have no SSH server, so `scp` and `ssh` act directly."""
        if copy := re.fullmatch(r"scp -r (\S+) (\S+):", line):
            line = f"cp -r {copy[1]} {self.machines[copy[2]].path('/root')}"
        elif remote := re.fullmatch(r"ssh -t (\S+) (.*)", line):
            host, line = remote.groups()
        done = self.attempt(host, line)
        assert done.returncode == 0, f"{host}$ {line}\n{done.stdout}{done.stderr}"
        return done.stdout

    def systemctl(self, verb: str, *hosts: str) -> None:
        for host in hosts:
            self.run(host, f"systemctl {verb} keystead")

    def cut_power(self, *hosts: str) -> None:
        """The machines lose what they had not synced. Their nodes do not start again."""
        machines = [self.machines[host] for host in hosts]
        disks = [disk for host in hosts for disk in self.disks[host].values()]
        # The programs end first, because none would live to see its disk fail.
        eventually(lambda: not sum(machine.kill_programs() for machine in machines))
        for disk in disks:
            disk.cut_power()
        # This waits until the last thread of each node has closed its files.
        for host in hosts:
            self.run(host, "flock /tmp/node.lock true")
        for disk in disks:
            disk.restore_power()
        self.power_cuts += len(hosts)

    def await_ready(self, *hosts: str) -> None:
        line = " && ".join(f"curl --fail --silent {host}:9472/readyz" for host in hosts)
        eventually(lambda: self.attempt(LAPTOP, line).returncode == 0)

    def destroy(self, *hosts: str) -> None:
        self.keep_logs()
        for host in hosts:
            self.machines.pop(host).stop()
            self.lost_on[host] = str(self.clock.now().date())

    def fill(self, host: str, disk: str) -> None:
        """Another program takes all but a hundredth of the disk."""
        self.disks[host][disk].fill(FOREIGN_FILE)

    def keep_logs(self) -> None:
        for host, machine in self.machines.items():
            if os.path.exists(machine.path("/tmp/served")):
                log = self.folder / f"{host}-{machine.number}.log"
                log.write_text(machine.read("/tmp/served"))

    def note(self, text: str) -> None:
        print(f"{self.clock.now().date()}  {text}")

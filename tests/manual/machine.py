"""Machines for the commands of the manual, which run as they stand there.

Each has a name, an address, processes and files of its own: a network namespace on a bridge, and an
overlay over this machine's files that goes when the machine does. Needs root in a network namespace
of its own, as `in_own_network` of scripts/lib/common.sh makes one.
"""

import contextlib
import os
import pty
import re
import select
import shutil
import signal
import subprocess
import textwrap
import time
from dataclasses import dataclass, field

NETWORK = "10.99.0"
DOMAIN = "example"
RUN_SECONDS = 300
# What stands where a mount of its own hides it from the overlay.
PLACES = ("/proc", "/sys", "/dev")
MACHINE = textwrap.dedent("""
    set -e
    mount --make-rprivate /
    top=$(mktemp -d)
    mount -t tmpfs tmpfs "$top"
    mkdir "$top/upper" "$top/work" "$top/root"
    mount -t overlay -o "lowerdir=/,upperdir=$top/upper,workdir=$top/work" overlay "$top/root"
    for place in "$@"; do
      mkdir -p "$top/root$place"
      mount --rbind "$place" "$top/root$place"
    done
    hostname "$NAME"
    ip link set lo up
    echo made
    exec chroot "$top/root" sleep infinity
""")
SERVERS = ("keystead server", "keystead dev")
EXPORT = re.compile(r"^ *export (\w+)='([^']*)'$", re.MULTILINE)
# How long a command waits before it is taken to have asked something.
PAUSE_SECONDS = 0.5


@dataclass
class Machine:
    """One machine; `environment` is what its shells begin with, and grows with what they export."""

    name: str
    number: int
    environment: dict = field(default_factory=dict)
    background: list = field(default_factory=list)
    folder: str = "/root"
    printed: str = ""
    # Whether the tests of several files use it.
    is_shared: bool = False

    @property
    def address(self):
        return f"{NETWORK}.{self.number}"

    def start(self, places=()):
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "sh", "-c", MACHINE, "sh", *PLACES, *places],
            env=os.environ | {"NAME": self.name},
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self.holder.stdout.readline() == "made\n", "the machine was not made"
        link = f"link{self.number}"
        for command in (
            f"ip link add {link} type veth peer name eth0 netns {self.holder.pid}",
            f"ip link set {link} master bridge0 up",
        ):
            subprocess.run(command.split(), check=True)
        self.run(f"ip address add {self.address}/24 dev eth0 && ip link set eth0 up")
        return self

    def stop(self):
        """Ends all processes of the machine, also those that its commands have left running."""
        if self.holder.poll() is None:
            self.kill_programs()
        for process in (*self.background, self.holder):
            process.kill()
            process.wait()

    def kill_programs(self):
        """Kills whatever runs on the machine, and returns whether anything did."""
        namespace, has_killed = os.readlink(f"/proc/{self.holder.pid}/ns/uts"), False
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            # A process may end meanwhile.
            with contextlib.suppress(OSError):
                if pid != self.holder.pid and os.readlink(f"/proc/{pid}/ns/uts") == namespace:
                    os.kill(pid, signal.SIGKILL)
                    has_killed = True
        return has_killed

    def command(self, text):
        """A shell of the machine's that runs a text and ends at the first command that fails."""
        inside = ["nsenter", "--target", str(self.holder.pid), "--net", "--mount", "--uts"]
        inside += ["--root", "--wd"]
        return [*inside, "env", "--chdir", self.folder, "bash", "-euo", "pipefail", "-c", text]

    def run(self, text, answers=None, status=0, seconds=RUN_SECONDS, **environment):
        """Runs commands; gives what they print. What they export is there for the next ones.
        With answers, they run at a terminal, where somebody types them."""
        # Variables and functions go into the environment of the next commands.
        keep = f"set -a\n{text}\nenv -0 >/tmp/exported"
        command, environment = self.command(keep), self.shell_environment(**environment)
        if answers is None:
            done = subprocess.run(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=seconds,
                cwd="/",
            )
            printed, ended = done.stdout, done.returncode
            said = f"{printed}\n{done.stderr}"
        else:
            printed, ended = typed(command, environment, answers)
            said = printed
        assert ended == status, f"{self.name}: {ended}\n{text}\n{said}"
        if status == 0:
            self._take_over()
        return printed

    def follow(self, block, **more):
        """Runs the commands of a block, of which one may be a node, which goes on. Gives what the
        others print, or the node, and keeps what is printed for the shell."""
        printed, commands, node = "", [], None
        for line in block.splitlines():
            if not line.startswith(SERVERS):
                commands.append(line)
                continue
            if commands:
                printed += self.run("\n".join(commands), **more)
            commands = []
            node = self.serve(line)
            self.await_ready(node)
            if line.startswith("keystead dev"):
                # It prints them last.
                eventually(self.exports)
        if commands:
            printed += self.run("\n".join(commands), **more)
        self.printed += printed
        return node or printed

    def exports(self):
        """The variables that commands or the node have printed for the shell."""
        return dict(EXPORT.findall(self.printed + self.read("/tmp/served")))

    def serve(self, text):
        """Starts commands that go on; gives their process."""
        with open(self.path("/tmp/served"), "a") as log:
            process = subprocess.Popen(
                self.command(f"exec {text}"),
                env=self.shell_environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
            )
        self.background.append(process)
        return process

    def path(self, path):
        """A path of the machine's, as this process names it."""
        return f"/proc/{self.holder.pid}/root{path}"

    def write(self, path, text, mode=0o644):
        inside = self.path(path)
        os.makedirs(os.path.dirname(inside), exist_ok=True)
        with open(inside, "w") as file:
            file.write(text)
        os.chmod(inside, mode)

    def copy(self, other, *paths):
        """Copies files to another machine, as secrets."""
        for path in paths:
            os.makedirs(os.path.dirname(other.path(path)), exist_ok=True)
            shutil.copyfile(self.path(path), other.path(path))
            os.chmod(other.path(path), 0o400)

    def read(self, path):
        with open(self.path(path)) as file:
            return file.read()

    def await_ready(self, process, within=60):
        """Returns when the node of this machine serves."""
        deadline = time.monotonic() + within
        while True:
            ready = subprocess.run(
                self.command("curl --fail --silent http://127.0.0.1:9472/readyz"),
                env=self.shell_environment(),
                capture_output=True,
                cwd="/",
            )
            if ready.returncode == 0:
                return
            runs = process.poll() is None and time.monotonic() < deadline
            assert runs, f"{self.name}:\n{self.read('/tmp/served')}"
            time.sleep(0.2)

    def shell_environment(self, **more):
        kept = {name: os.environ[name] for name in ("PATH", "LANG") if name in os.environ}
        return kept | {"HOME": "/root"} | self.environment | more

    def _take_over(self):
        exported = self.read("/tmp/exported").rstrip("\0").split("\0")
        self.environment = dict(line.split("=", 1) for line in exported)


def typed(command, environment, answers):
    """What a command prints at a terminal, and its exit status; each of its questions gets the next
    answer."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvpe(command[0], command, environment)
    answers, said, answered = iter(answers), "", 0
    deadline = time.monotonic() + RUN_SECONDS
    while True:
        ready, _, _ = select.select([terminal], [], [], PAUSE_SECONDS)
        if not ready:
            assert time.monotonic() < deadline, f"it does not end:\n{said}"
            # A line without an end is a question.
            if len(said) > answered and not said.endswith("\n"):
                answer = next(answers, None)
                assert answer is not None, f"it asks more:\n{said}"
                os.write(terminal, f"{answer}\n".encode())
                answered = len(said)
            continue
        try:
            piece = os.read(terminal, 4096).decode()
        except OSError:
            # The other side is gone.
            break
        said += piece
    return said.replace("\r\n", "\n"), os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def eventually(holds, within=60):
    """Waits until it holds."""
    deadline = time.monotonic() + within
    while not holds():
        assert time.monotonic() < deadline, f"not after {within} s"
        time.sleep(0.2)

"""A copy of the scripts in which each part is a few lines of shell."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = [
    ".ci/run",
    ".ci/usual-times.toml",
    "Cargo.lock",
    "crates/keystead/commit",
    "rust-toolchain.toml",
    "tests/allowed-skips.txt",
    "tests/support/releases.py",
    "tests/support/plugins/sample.py",
    "tests/support/plugins/temporary.py",
]
PYTEST = f"{shlex.quote(sys.executable)} -m pytest -q -p no:cacheprovider"


class Clone:
    def __init__(self, folder):
        self.root, self.bin = folder / "a clone", folder / "bin"
        shutil.copytree(ROOT / "scripts", self.root / "scripts")
        for name in COPIED:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        for part in (self.root / "scripts/parts").iterdir():
            part.write_text("#!/bin/sh\n")
        # No test may install anything, and nothing seems to be missing.
        self.bin.mkdir()
        for name in "apt-get", "sudo":
            self.program(name, f'echo "{name} was called" >&2; exit 1')
        self.lacks("nothing")
        kept = ("HOME", "CARGO_HOME", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN")
        self.environment = {name: os.environ[name] for name in kept if name in os.environ}
        self.environment["PATH"] = f"{self.bin}:{os.environ['PATH']}"
        self.environment["KEYSTEAD_CACHE"] = str(folder / "cache")
        self.temporary = folder / "temporary"
        self.temporary.mkdir()
        self.environment["TMPDIR"] = str(self.temporary)
        self.git("init")
        self.commit("first")

    def git(self, *arguments):
        who = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
        assert self.run("git", *who, *arguments).returncode == 0

    def commit(self, subject):
        self.git("commit", "--allow-empty", "--no-verify", "--no-gpg-sign", "-m", subject)

    def part(self, name, body):
        head = '#!/usr/bin/env bash\nset -euo pipefail\n. "$(dirname "$0")/../lib.sh"\n'
        (self.root / "scripts/parts" / name).write_text(head + body + "\n")

    def program(self, name, body):
        (self.bin / name).write_text(f"#!/bin/sh\n{body}\n")
        (self.bin / name).chmod(0o755)

    def lacks(self, *programs):
        with (self.root / "scripts/lib/system.sh").open("a") as file:
            file.write(f'have() {{ [[ " {" ".join(programs)} " != *" $1 "* ]]; }}\n')

    def run(self, *command, **variables):
        return subprocess.run(
            command,
            cwd=self.root,
            env=self.environment | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )


def parts_of(done):
    return re.findall(r"^(\S+) +(?:passed|skipped|failed)", done.stdout, re.MULTILINE)

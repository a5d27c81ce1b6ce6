"""A copy of the scripts and of the pytest project, without Rust and with tests of a few lines."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = [
    ".ci/run",
    "Cargo.lock",
    "crates/keystead/commit",
    "rust-toolchain.toml",
    ".python-version",
    "tests/allowed-skips.txt",
    "tests/support/releases.py",
    "tests/durations.txt",
    "tests/pyproject.toml",
    "crates/base/rocksdb-library/compile",
]


class Clone:
    def __init__(self, folder):
        self.root, self.bin = folder / "a clone", folder / "bin"
        shutil.copytree(ROOT / "scripts", self.root / "scripts")
        for name in COPIED:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        shutil.copytree(ROOT / "tests/support/plugins", self.root / "tests/support/plugins")
        for script in (*(self.root / "scripts/checks").iterdir(), self.root / "scripts/tool"):
            if script.is_file():
                script.write_text("#!/bin/sh\n")
        with (self.root / "scripts/lib/common.sh").open("a") as file:
            file.write(f"python_venv() {{ echo {shlex.quote(sys.prefix)}; }}\n")
        self.cargo("true")
        # No test may install anything, and nothing seems to be missing.
        self.bin.mkdir()
        for name in "apt-get", "sudo":
            self.program(name, f'echo "{name} was called" >&2; exit 1')
        self.lacks("nothing")
        self.program("nproc", "echo 1")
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

    def write(self, path, text):
        (self.root / path).parent.mkdir(exist_ok=True)
        (self.root / path).write_text(text)

    def script(self, path, body):
        common = shlex.quote(str(self.root / "scripts/lib/common.sh"))
        self.write(path, f"#!/usr/bin/env bash\nset -euo pipefail\n. {common}\n{body}\n")
        (self.root / path).chmod(0o755)

    def cargo(self, body):
        """Builds succeed, and this runs in place of the Rust tests."""
        with (self.root / "scripts/lib/common.sh").open("a") as file:
            file.write(f'cargo_in() ( [ "$2" != build ] || exit 0; {body} )\n')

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

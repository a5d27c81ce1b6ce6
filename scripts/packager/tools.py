"""Runs the programs that the packages are made with."""

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Failure(Exception):
    """Why no packages were made."""


def run(*command: str | Path, cwd: Path = ROOT, **variables: str) -> bytes:
    """The output of a command that must succeed, whatever this machine's language and time zone."""
    environment = os.environ | {"LC_ALL": "C", "TZ": "UTC"} | variables
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, check=False)
    if done.returncode != 0:
        said = done.stderr.decode(errors="replace").strip()
        raise Failure(f"`{' '.join(map(str, command))}` failed: {said}")
    return done.stdout


def text(*command: str | Path) -> str:
    """The output of a command as text."""
    return run(*command).decode().strip()

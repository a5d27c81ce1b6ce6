"""Builds the examples for gRPC clients in an empty folder, as docs/use/grpc.md says."""

import os
import shutil
import subprocess
import venv

from support.node import ROOT, clean_environment
from support.pages import blocks

PAGE = "docs/use/grpc.md"
EXAMPLES = ROOT / "examples/grpc"
PROTOS = ROOT / "proto/client"
# The languages whose examples are built outside the workspace, and the program that each needs.
TOOLS = {"Python": "python3", "Go": "go", "Java": "mvn", "Node.js": "npm"}
# Packages are downloaded, and compiled.
RUN_SECONDS = 400


class Example:
    """A copy of one language's example, with the programs that the page expects."""

    def __init__(self, language, folder):
        self.language = language
        self.folder = folder
        self.sources = folder / "work"
        [commands] = blocks(PAGE)[language]
        self.build_commands, self.start_command = commands.strip().split("\necho hello | ")
        self.variables = {
            "GOBIN": str(folder / "bin"),
            "KEYSTEAD_PROTOS": str(PROTOS),
            "PATH": f"{folder}/python/bin:{folder}/bin:{os.environ['PATH']}",
        }

    def prepare(self):
        """Copies the example, and installs the programs."""
        shutil.copytree(EXAMPLES / self.language.lower().removesuffix(".js"), self.sources)
        shutil.copy(EXAMPLES / "service-config.json", self.sources)
        if self.language in ("Python", "Go"):
            venv.create(self.folder / "python", with_pip=True)
        if self.language == "Go":
            # The compiler of the protos, by the name that it has in distributions.
            self.run("pip install --quiet grpcio-tools")
            protoc = self.folder / "bin/protoc"
            protoc.parent.mkdir()
            protoc.write_text('#!/bin/sh\nexec python -m grpc_tools.protoc "$@"\n')
            protoc.chmod(0o755)
        return self

    def run(self, commands, **variables):
        """Runs commands among the sources, and returns what they print."""
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", commands],
            cwd=self.sources,
            env=clean_environment(**self.variables, **variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=RUN_SECONDS,
        )
        assert done.returncode == 0, f"{commands}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
        return done.stdout

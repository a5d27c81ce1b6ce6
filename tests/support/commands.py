"""Runs `keystead` in a shell that has a node's exports, with bytes in and out."""

import subprocess

from support.node import binary


class Shell:
    def __init__(self, node, folder):
        self.node, self.folder = node, folder

    def run(self, *arguments, stdin=b"", **variables):
        return subprocess.run(
            [binary(), *arguments],
            env=self.node.shell(**variables),
            cwd=self.folder,
            input=stdin,
            capture_output=True,
            timeout=120,
            check=False,
        )

    def output(self, *arguments, **how):
        done = self.run(*arguments, **how)
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout

    def error(self, *arguments, **how):
        """The error of a command that fails, or that KMS refuses. The folder stays as it was."""
        before = self.files()
        done = self.run(*arguments, **how)
        assert done.returncode in (1, 3), done.stderr.decode()
        assert self.files() == before
        return done.stderr.decode()

    def files(self):
        return {file.name: file.read_bytes() for file in self.folder.iterdir() if file.is_file()}

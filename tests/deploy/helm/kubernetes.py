"""A real Kubernetes: one that `cluster` starts, or the one that KEYSTEAD_KUBECONFIG names."""

import contextlib
import os
import shlex
import subprocess
import tempfile
from pathlib import Path

from support.node import clean_environment
from support.releases import CACHE

SCRIPT = Path(__file__).with_name("cluster")
VERSION = "1.34"


class Kubernetes:
    """`prefix` runs a command where kubectl and helm work; `loader` takes an image's archive."""

    def __init__(self, folder, prefix, loader):
        self.folder, self.prefix, self.loader, self.loaded = folder, prefix, loader, set()

    def load(self, name, make):
        """Loads the image that `make` writes into a folder, once."""
        if name not in self.loaded:
            with tempfile.TemporaryDirectory() as folder:
                subprocess.run([*self.loader, make(Path(folder))], check=True, capture_output=True)
            self.loaded.add(name)


@contextlib.contextmanager
def own_cluster(family="4"):
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        folder = Path(name)
        state, environment = folder / "cluster", clean_environment(CLUSTER_FAMILY=family)
        tools = CACHE / f"kubernetes-{VERSION}"
        environment |= {"CLUSTER_VERSION": VERSION, "CLUSTER_TOOLS": str(tools)}
        environment["CLUSTER_VOLUMES"] = "200"
        try:
            subprocess.run([SCRIPT, "up", state], env=environment, check=True)
            yield Kubernetes(folder, [SCRIPT, "exec", state], [SCRIPT, "import", state])
        finally:
            subprocess.run([SCRIPT, "down", state], check=True)


@contextlib.contextmanager
def given_cluster(kubeconfig):
    loader = shlex.split(os.environ["KEYSTEAD_LOAD_IMAGE"])
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        yield Kubernetes(Path(name), ["env", f"KUBECONFIG={kubeconfig}"], loader)

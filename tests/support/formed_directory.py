"""Starts clusters from a copy of one that was formed before."""

import contextlib
import copy
import shutil

from support.cluster import Cluster, Member


class FormedDirectory:
    """Holds the files of a cluster as they were when it had formed.

    The files name the members' addresses and the cluster's id, so only one copy runs at a time.
    """

    def __init__(self, folder):
        self.saved = folder / "saved"
        (folder / "used").mkdir()
        self.cluster = Cluster(folder / "used").form()
        self.cluster.stop()
        self.cluster.folder.rename(self.saved)

    @contextlib.contextmanager
    def running(self):
        """Runs a new copy of the files while the block runs. Its first member leads."""
        cluster = copy.copy(self.cluster)
        cluster.accounts, cluster.settings, cluster.nodes = dict(cluster.accounts), {}, []
        for formed in self.cluster.nodes:
            node = Member(cluster, formed.number, port_numbers=formed.ports.values())
            node.exports |= formed.exports
            cluster.nodes.append(node)
        shutil.copytree(self.saved, cluster.folder, ignore=shutil.ignore_patterns("*.sock"))
        try:
            cluster.start().nodes[0].lead()
            yield cluster
            cluster.stop()
        finally:
            cluster.kill()
            shutil.rmtree(cluster.folder)

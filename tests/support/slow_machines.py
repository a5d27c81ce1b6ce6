"""A cluster whose disks are slow, or whose members are far apart."""

import contextlib
import pathlib
import queue
import subprocess
import tempfile
import threading
import time

from support.cluster import Cluster
from support.link import CHUNK, Link


class DistantLink(Link):
    """Delays all data by half of `round_trip` seconds, however much of it is under way."""

    def __init__(self, target, round_trip):
        self.round_trip = round_trip
        super().__init__(target)

    def _carry(self, caller):
        # TCP's handshake takes one round trip.
        time.sleep(self.round_trip)
        super()._carry(caller)

    def _pump(self, source, sink, _record):
        under_way = queue.SimpleQueue()
        threading.Thread(target=self._deliver, args=(under_way, source, sink), daemon=True).start()
        with contextlib.suppress(OSError):
            while piece := source.socket.recv(CHUNK):
                under_way.put((time.monotonic() + self.round_trip / 2, piece))
        under_way.put(None)

    @staticmethod
    def _deliver(under_way, source, sink):
        with contextlib.suppress(OSError):
            for due, piece in iter(under_way.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.socket.sendall(piece)
        source.close()
        sink.close()


@contextlib.contextmanager
def slow_cluster(sync_ms=0, round_trip_ms=0, size=3, **settings):
    """A cluster that has formed at this distance, and whose disks have then become slow.
    `settings` go into the section `cluster`."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="keystead-")))
        library, delay = folder / "slow_syncs.so", folder / "sync-delay"
        source = pathlib.Path(__file__).with_name("slow_syncs.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
        environment = {"LD_PRELOAD": str(library), "SLOW_SYNCS_FILE": str(delay)}
        cluster = Cluster(folder, {"cluster": settings}, environment, size=size)
        stack.callback(cluster.kill)
        if round_trip_ms:
            links = [DistantLink(node.peers, round_trip_ms / 1000) for node in cluster.nodes]
            seeds = [link.address for link in links]
            for node, link in zip(cluster.nodes, links, strict=True):
                stack.callback(link.close)
                node.own = {"cluster": {"advertise": link.address, "seeds": seeds}}
        cluster.form()
        delay.write_bytes(bytes(sync_ms))
        yield cluster
        delay.unlink()
        cluster.stop()

"""What a region outlives, many times over: runs that `scripts/long recovery` makes.

    python recovery_runs.py recoveries|setbacks|damages|rotations|backups NUMBER SEED

Each prints one line of figures last, and ends with status 1 if anything was lost.
"""

import random
import shutil
import sys
import threading
import time

from support.cluster import running
from support.node import Server, eventually
from recovery.test_damage import damaged
from recovery.test_drill import keys_in
from recovery.test_recovery import Recovered
from recovery.test_setback import TOLD_SECONDS, assert_found_out
from seals.test_succession import ROTATION_SECONDS, kill_in_rotation, replaced
from support.writers import await_more, check_opens, writing

WITHIN = 60
CALLERS = 8


def recoveries(number, _seed):
    """Two of three disks are destroyed under load; the third node goes on alone."""
    seconds, kept = [], 0
    for _ in range(number):
        with running() as cluster:
            recovered = Recovered(cluster)
            check_opens(recovered.survivor, recovered.written)
            seconds.append(recovered.seconds)
            kept += len(recovered.written)
            recovered.disk.rename(recovered.stolen.data)
            recovered.stolen.launch()
            eventually(
                lambda: "the node belongs to timeline" in recovered.survivor.output(),
                WITHIN,
                recovered.stolen.last_words,
            )
            assert not recovered.stolen.is_ready
            recovered.stolen.kill()
    return (
        f"{number} recoveries: serving after {max(seconds):.1f} s at most, 0 of {kept} keys that the "
        "survivor knew lost, every revived member refused"
    )


def setbacks(number, seed):
    """A node is given an older copy of its disk while others write."""
    dice, written = random.Random(seed), []
    with running() as cluster:
        for _ in range(number):
            node = dice.choice(cluster.nodes)
            speaker = dice.choice(cluster.others(node))
            assert node.stop() == 0, node.output()
            copy = shutil.copytree(node.data, node.folder / "copy")
            node.start()
            cluster.settle()
            with writing(speaker) as batch:
                time.sleep(TOLD_SECONDS)
                node.kill()
                node.empty()
                copy.rename(node.data)
                assert_found_out(node)
                await_more(batch)
            written += batch
            node.empty()
            node.start()
            cluster.settle()
        check_opens(cluster.await_leader(), written)
    return f"{number} disks set back: all found out, 0 of {len(written)} acknowledged keys lost"


def damages(number, seed):
    """The files of one member after the other are damaged while it is down."""
    with running() as cluster:
        refused, written = damaged(cluster, random.Random(seed), number)
    return (
        f"{number} members damaged, {refused} of which refused to start and joined anew: "
        f"0 of {written} acknowledged keys lost"
    )


def rotations(number, seed):
    """All nodes are killed while the root key is replaced."""
    dice, came = random.Random(seed), 0
    with running() as cluster:
        with writing(cluster.nodes[0]) as written:
            pass
        for _ in range(number):
            [before] = {replaced(node) for node in cluster.nodes}
            kill_in_rotation(cluster, dice.uniform(0, ROTATION_SECONDS))
            [after] = {replaced(node) for node in cluster.nodes}
            came += after - before
            with writing(dice.choice(cluster.nodes)) as batch:
                pass
            written += batch
        check_opens(cluster.await_leader(), written)
    return (
        f"{number} rotations of the root key killed, {came} of them after it came: all nodes have the "
        f"same one each time, 0 of {len(written)} keys lost"
    )


def backups(number, _seed):
    """A region with so many keys is backed up, and restored elsewhere."""
    with running(size=1) as cluster:
        [node] = cluster.nodes
        fill(node, number)
        file = cluster.folder / "backup"
        began = time.monotonic()
        node.done("backup", "create", file)
        written = time.monotonic() - began
        other = Server(cluster.folder / "other", {"seal": {"path": str(cluster.folder / "seal.key")}})
        other.configure()
        began = time.monotonic()
        done = other.run("backup", "restore", file, "--yes")
        assert done.returncode == 0, done.stderr
        restored = time.monotonic() - began
        began = time.monotonic()
        other.exports |= node.exports
        other.start()
        started = time.monotonic() - began
        # Once more, for what a first start leaves behind.
        assert other.stop() == 0, other.output()
        other.start()
        again = cluster.folder / "again"
        assert other.run("backup", "create", again).returncode == 0
        assert other.stop() == 0, other.output()
        assert keys_in(other, again) == keys_in(other, file)
        size = file.stat().st_size >> 20
    return (
        f"{number} keys, {size} MiB: backed up in {written:.1f} s, restored in {restored:.1f} s, "
        f"serving {started:.1f} s after its start; the digests of all keys are equal"
    )


def fill(node, number):
    def make(count):
        kms = node.client()
        for _ in range(count):
            kms.create_key()

    threads = [threading.Thread(target=make, args=(number // CALLERS,)) for _ in range(CALLERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


RUNS = {run.__name__: run for run in (recoveries, setbacks, damages, rotations, backups)}

if __name__ == "__main__":
    name, number, seed = sys.argv[1:]
    print(f"figures: {RUNS[name](int(number), int(seed))}")

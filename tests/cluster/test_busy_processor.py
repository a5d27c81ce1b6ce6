"""The generation of RSA keys yields to requests, but does not starve."""

import contextlib
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor, wait

from support.cluster import running


def test_rsa_keys_get_a_tenth_of_a_busy_processor():
    with running(size=1) as cluster, ThreadPoolExecutor(1) as pool:
        [node] = cluster.nodes
        kms, nice_values = node.client(), set()
        kind = {"KeySpec": "RSA_4096", "KeyUsage": "SIGN_VERIFY"}
        keys = [pool.submit(kms.create_key, **kind) for _ in range(2)]
        while wait(keys, timeout=0.01).not_done:
            for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
                # A thread may end at any time.
                with contextlib.suppress(OSError):
                    if (task / "comm").read_text() == "keystead-slow\n":
                        nice_values.add(os.getpriority(os.PRIO_PROCESS, int(task.name)))
        steps = max(nice_values) - os.getpriority(os.PRIO_PROCESS, node.process.pid)
        # Each step divides the weight of a thread by 1.25.
        assert 1 + 1.25**steps <= 10

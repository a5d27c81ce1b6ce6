"""A node that is busy with cryptography delays changes, but not those that end a right."""

import os
import subprocess

import urllib3
from support.node import binary, eventually, serving

# Twice what makes a node busy.
CONNECTIONS = min(8 * os.cpu_count(), 1000)


def delayed_changes(server):
    lines = urllib3.request("GET", f"{server.operations}/metrics").data.decode().splitlines()
    counts = (line for line in lines if line.startswith("keystead_change_delay_seconds_count"))
    return sum(int(line.split()[-1]) for line in counts)


def test_changes_wait_on_a_busy_node_unless_they_end_a_right(tmp_path):
    with serving(tmp_path, {"request_quota": [{"rsa": 1_000_000}]}) as server:
        kms = server.client()
        signer = kms.create_key(KeySpec="RSA_3072", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        assert delayed_changes(server) == 0

        def enable_is_delayed():
            before = delayed_changes(server)
            kms.enable_key(KeyId=key)
            return delayed_changes(server) > before

        command = [binary(), "bench", "sign", "--key", signer, "--seconds", "600"]
        command += ["--connections", str(CONNECTIONS)]
        with subprocess.Popen(command, env=server.shell(), stdout=subprocess.DEVNULL) as load:
            try:
                for _ in range(3):
                    eventually(enable_is_delayed, 60, server.output)
                    before = delayed_changes(server)
                    kms.disable_key(KeyId=key)
                    assert delayed_changes(server) == before
            finally:
                load.kill()

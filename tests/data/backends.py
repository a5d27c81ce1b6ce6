"""The HSM and the XKS proxy behind the custom key stores of an archive."""

import os
import subprocess

from support.key_stores import ENDPOINT
from support.xks_proxy import Proxy

MODULE = "/usr/lib/softhsm/libsofthsm2.so"
CLUSTER, LABEL, PIN = "cluster-archiveaaaa", "archive", "pin-of-the-archive"
# The directory of SoftHSM's token, which is part of the archive.
TOKENS = "tokens"


class Backends:
    """A node whose directory is `folder` reaches them with `settings` and `environment`."""

    def __init__(self, folder, region, proxy_keys=()):
        self.folder, self.proxy = folder, Proxy(folder, region)
        self.proxy.keys.update(proxy_keys)
        configuration = folder / "softhsm2.conf"
        configuration.write_text(f"directories.tokendir = {folder / TOKENS}\n")
        self.environment = {"SOFTHSM2_CONF": str(configuration)}
        hsm = {"cluster_id": CLUSTER, "module": MODULE, "token": LABEL, "accounts": "*"}
        self.settings = {
            "hsm": [hsm | {"timeout": "5s"}],
            "xks_proxy": [self.proxy.setting(ENDPOINT)],
        }

    def create_token(self):
        (self.folder / TOKENS).mkdir()
        command = f"softhsm2-util --init-token --free --label {LABEL} --pin {PIN} --so-pin {PIN}"
        environment = os.environ | self.environment
        subprocess.run(command.split(), env=environment, check=True, stdout=subprocess.DEVNULL)

    def close(self):
        self.proxy.shutdown()
        self.proxy.server_close()

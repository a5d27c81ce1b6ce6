"""Three nodes of OpenBao as in production: Raft, TLS, a policy and an audit file."""

import base64
import json
import os
import ssl
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from .cluster import make_certificates
from .system import ENVIRONMENT, HOST, PATIENCE_SECONDS, free_ports, wait_for

SIZE = 3
CONFIG = """
api_addr = "https://{host}:{port}"
cluster_addr = "https://{host}:{advertised}"
listener "tcp" {{
  address = "{host}:{port}"
  cluster_address = "{host}:{cluster_port}"
  tls_cert_file = "../node.pem"
  tls_key_file = "../node.key"
}}
storage "raft" {{
  path = "."
  node_id = "{port}"
  retry_join {{
    leader_api_addr = "https://{host}:{first_port}"
    leader_ca_cert_file = "../ca.pem"
  }}
}}
seal "static" {{
  current_key_id = "only"
  current_key = "file://../seal.key"
}}
audit "file" "file" {{ options {{ file_path = "audit.json" }} }}
"""
POLICY = 'path "transit/encrypt/*" { capabilities = ["update"] }'
ENCRYPT = "transit/encrypt/key"


class OpenBao:
    """Nodes that end with `stack`. `route` is as for Keystead's cluster."""

    def __init__(self, stack: ExitStack, program: str, route: Callable[[int], int]) -> None:
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="openbao-")))
        make_certificates(self.folder)
        (self.folder / "seal.key").write_bytes(os.urandom(32))
        ports = free_ports(2 * SIZE)
        self.ports, self.token = ports[:SIZE], ""
        self.pids = [
            self.start(stack, program, port, cluster_port, route(cluster_port))
            for port, cluster_port in zip(self.ports, ports[SIZE:], strict=True)
        ]
        self.message = {"plaintext": base64.b64encode(os.urandom(32)).decode()}
        self.await_answer("sys/init")
        self.token = self.call("sys/init", recovery_shares=1, recovery_threshold=1)["root_token"]
        self.await_answer("sys/mounts/transit", type="transit")
        self.call("transit/keys/key", type="aes256-gcm96")
        self.call("sys/policies/acl/encrypt", policy=POLICY)
        self.token = self.call("auth/token/create", policies=["encrypt"])["auth"]["client_token"]
        wait_for("OpenBao's standbys to serve reads themselves", self.do_all_serve)

    def start(
        self, stack: ExitStack, program: str, port: int, cluster_port: int, advertised: int
    ) -> int:
        (folder := self.folder / str(port)).mkdir()
        ports = {"cluster_port": cluster_port, "advertised": advertised}
        config = CONFIG.format(host=HOST, port=port, first_port=self.ports[0], **ports)
        (folder / "bao.hcl").write_text(config)
        command = [program, "server", "-config=bao.hcl"]
        with (folder / "log").open("w") as log:
            process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log, env=ENVIRONMENT)
        stack.callback(process.wait)
        stack.callback(process.kill)
        return process.pid

    def call(self, path: str, at: int = 0, /, **message: object) -> dict[str, Any]:
        request = urllib.request.Request(
            f"https://{HOST}:{self.ports[at]}/v1/{path}",
            json.dumps(message).encode() if message else None,
            {"x-vault-token": self.token},
        )
        context = ssl.create_default_context(cafile=self.folder / "ca.pem")
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with opener.open(request, timeout=PATIENCE_SECONDS) as reply:
            return dict(json.loads(reply.read() or "{}"))

    def await_answer(self, path: str, /, **message: object) -> None:
        def is_answered() -> bool:
            with suppress(OSError):
                self.call(path, **message)
                return True
            return False

        wait_for(f"OpenBao to answer {path}", is_answered)

    def do_all_serve(self) -> bool:
        """Whether each node has a call of its own in its audit file, so that none has forwarded."""
        with suppress(OSError):
            for at in range(SIZE):
                self.call(ENCRYPT, at, **self.message)
            files = [self.folder / str(port) / "audit.json" for port in self.ports]
            return all(ENCRYPT in file.read_text() for file in files)
        return False

    def request(self) -> bytes:
        body = json.dumps(self.message)
        head = f"POST /v1/{ENCRYPT} HTTP/1.1\r\nhost: {HOST}\r\nx-vault-token: {self.token}\r\n"
        return f"{head}content-length: {len(body)}\r\n\r\n{body}".encode()

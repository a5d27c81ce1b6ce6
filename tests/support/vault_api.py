"""Calls Vault's API, of Keystead or of OpenBao."""

import base64
import contextlib
import copy
import json
import socket
import subprocess

import urllib3
from support import ports
from support.node import binary, clean_environment, eventually

# A node generates RSA keys at a low priority. On a busy machine, 4096 bits can take over a minute.
TIMEOUT_SECONDS = 600


def b64(data):
    return base64.b64encode(data).decode()


def lasting_token(node, user):
    key, secret = user.access_key
    shell = node.shell(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    return subprocess.check_output([binary(), "token", "--lasting"], env=shell, text=True).strip()


def free_port():
    return ports.take(1)[0]


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serving(command, port, folder):
    """Runs a server whose home is `folder`, and waits until it listens at `port`, if any."""
    log, home = folder / f"{command[0]}.log", clean_environment(HOME=str(folder))
    with (
        log.open("a") as file,
        subprocess.Popen(command, cwd=folder, env=home, stdout=file, stderr=file) as process,
    ):
        try:
            eventually(lambda: not port or is_listening(port), 120, lambda: log.read_text()[-3000:])
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def openbao(folder):
    """Runs OpenBao with a transit engine. Gives a client with its root token."""
    address = f"127.0.0.1:{(port := free_port())}"
    options = ["-dev", "-dev-root-token-id=root", f"-dev-listen-address={address}"]
    with serving(["bao", "server", *options], port, folder):
        vault = Vault(f"http://{address}", "root")
        eventually(lambda: vault.status("/sys/mounts/transit", type="transit") == 204, 60, str)
        yield vault


def migrate_command(source, program=None):
    return [program or binary(), "migrate", f"--from={source.address}", "--from-transit=transit"]


def migrate(source, shell, *arguments, program=None):
    """Runs `keystead migrate` with these variables for Keystead."""
    command = migrate_command(source, program)
    shell = shell | {"VAULT_TOKEN": source.token}
    return subprocess.run([*command, *arguments], env=shell, capture_output=True, text=True)


class Vault:
    def __init__(self, address, token, authority=None, **tls):
        self.address, self.token = address, token
        self.pool = urllib3.PoolManager(
            ca_certs=authority, retries=False, timeout=TIMEOUT_SECONDS, **tls
        )

    def request(self, method, path, body=None, **headers):
        """Returns the reply. A path with a slash first is below /v1."""
        url = f"{self.address}/v1{path if path.startswith('/') else f'/transit/{path}'}"
        data = body if body is None or isinstance(body, bytes) else json.dumps(body)
        return self.pool.request(
            method, url, body=data, headers={"X-Vault-Token": self.token} | headers
        )

    def send(self, method, path, body=None, **headers):
        """Returns the status and the JSON of the reply."""
        reply = self.request(method, path, body, **headers)
        return reply.status, json.loads(reply.data or "null")

    def write(self, path, **body):
        status, reply = self.send("POST", path, body)
        assert status in (200, 204), reply
        return reply and reply["data"]

    def status(self, path, **body):
        return self.send("POST", path, body)[0]

    def read(self, path):
        status, reply = self.send("GET", path)
        assert status == 200, reply
        return reply["data"]

    def error(self, path, **body):
        """Returns the message of a request that must be refused."""
        status, reply = self.send("POST", path, body)
        assert status in (400, 403), reply
        return reply["errors"][0]

    def auth(self, path, **body):
        status, reply = self.send("POST", f"/auth/{path}", body)
        assert status == 200, reply
        return reply["auth"]

    def with_token(self, token):
        other = copy.copy(self)
        other.token = token
        return other

    def child(self, **body):
        return self.with_token(self.auth("token/create", **body)["client_token"])


def enable_kv(bao: Vault, mount: str) -> None:
    """Creates a KV 2 mount in OpenBao, which refuses requests while it prepares the mount."""
    bao.write(f"/sys/mounts/{mount}", type="kv", options={"version": "2"})
    eventually(lambda: bao.send("LIST", f"/{mount}/metadata")[0] == 404, 60, str)

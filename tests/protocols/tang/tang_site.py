"""Gateways, their machines, Clevis with LUKS images, and the real tangd."""

import base64
import contextlib
import dataclasses
import hashlib
import json
import pathlib
import subprocess

import urllib3
from cryptography.hazmat.primitives.asymmetric import ec
from support import ports
from support.audit_trail import output
from support.node import binary, clean_environment, eventually
from support.vault_api import is_listening

TANGD = "/usr/libexec/tangd"
QUICK_PASSPHRASE = "--pbkdf pbkdf2 --pbkdf-force-iterations 1000"
# A node generates the wrapping key of an import at a low priority.
COMMAND_SECONDS = 600


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def jwk_of(x, y, curve="P-521", length=66):
    x, y = (encode(number.to_bytes(length)) for number in (x, y))
    return {"alg": "ECMR", "crv": curve, "kty": "EC", "x": x, "y": y}


def point_of(secret):
    numbers = ec.derive_private_key(secret, ec.SECP521R1()).public_key().public_numbers()
    return jwk_of(numbers.x, numbers.y)


POINT = point_of(17)


def thumbprint(jwk, hash_function=hashlib.sha256):
    members = {name: jwk[name] for name in ("crv", "kty", "x", "y")}
    return encode(hash_function(json.dumps(members, separators=(",", ":")).encode()).digest())


@dataclasses.dataclass
class Server:
    """A gateway or tangd, or the URL of one machine there."""

    url: str
    log: pathlib.Path

    def request(self, method, path, body=None, source="127.0.0.1", **headers):
        data = body if body is None or isinstance(body, bytes) else json.dumps(body)
        with urllib3.PoolManager(retries=False, timeout=60, source_address=(source, 0)) as pool:
            return pool.request(method, self.url + path, body=data, headers=headers)

    def await_log(self, text):
        """A gateway writes its log in the background."""
        eventually(lambda: text in self.log.read_text(), 120, self.log.read_text)

    def of(self, name):
        return Server(f"{self.url}/{name}", self.log)

    def advertised(self, operation="deriveKey"):
        keys = json.loads(decode(self.request("GET", "/adv").json()["payload"]))["keys"]
        [key] = [key for key in keys if key["key_ops"] == [operation]]
        return key

    def recover(self, key, point=POINT, **how):
        return self.request("POST", f"/rec/{key}", point, **how)


@contextlib.contextmanager
def listening(command, port, log, environment):
    with (
        log.open("a") as file,
        subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process,
    ):
        try:
            eventually(lambda: is_listening(port), 60, log.read_text)
            yield Server(f"http://127.0.0.1:{port}", log)
        finally:
            process.kill()


def gateway_of(nodes, folder, *options, port=None, **environment):
    port = port or ports.take(1)[0]
    endpoints = ",".join(node.endpoint for node in nodes)
    command = [binary(), "tang", "serve", f"--listen=127.0.0.1:{port}", *options]
    command.append(f"--endpoint-url={endpoints}")
    return listening(command, port, folder / f"gateway-{port}.log", nodes[0].shell(**environment))


def new_tang_directory(folder):
    (directory := folder / "tang").mkdir()
    subprocess.run([f"{TANGD}-keygen", directory], check=True, capture_output=True)
    return directory


def tangd(directory, port=None):
    port = port or ports.take(1)[0]
    listen = f"TCP-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork"
    command = ["socat", listen, f"EXEC:{TANGD} {directory}"]
    return listening(command, port, directory.parent / "tangd.log", clean_environment())


def tang(node, *arguments, user=None):
    """Runs `keystead tang`, as the account's root unless a user is given."""
    names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
    shell = node.shell(**(dict(zip(names, user.access_key, strict=True)) if user else {}))
    command = [binary(), "tang", *map(str, arguments)]
    return subprocess.run(
        command, env=shell, capture_output=True, text=True, timeout=COMMAND_SECONDS
    )


def keys_of(node, name):
    return json.loads(output(tang(node, "show", name, "--output=json")))["Keys"]


def key_id(node, alias):
    return node.client().describe_key(KeyId=alias)["KeyMetadata"]["KeyId"]


@dataclasses.dataclass
class Machine:
    name: str
    server: Server
    # What `keystead tang enrol` has printed.
    command: str
    # The thumbprint of its first exchange key.
    key: str

    @property
    def alias(self):
        return f"alias/tang/{self.name}"

    def unlock(self, **how):
        """Returns the status of a request for its first key."""
        return self.server.recover(self.key, **how).status


def enrol(node, gateway, name, *options):
    command = output(tang(node, "enrol", name, "--url", gateway.url, *options)).strip()
    [key] = [key["Thumbprint"] for key in keys_of(node, name) if key["Role"] == "exchange"]
    return Machine(name, gateway.of(name), command, key)


class Disk:
    """A LUKS2 image. Its first slot has a passphrase, and the second is for Clevis."""

    def __init__(self, path):
        self.path, self.passphrase = path, path.with_suffix(".passphrase")
        self.passphrase.write_text("an unusual horse staples 9 batteries")

    def format(self):
        self.run(f"truncate --size 32M {self.path}")
        self.run(f"cryptsetup luksFormat -q {QUICK_PASSPHRASE} {self.path} {self.passphrase}")
        return self

    def attempt(self, script):
        command = ["bash", "-euo", "pipefail", "-c", f"PATH=$PATH:/usr/sbin; {script}"]
        how = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        return subprocess.run(command, env=clean_environment(), timeout=COMMAND_SECONDS, **how)

    def run(self, script):
        done = self.attempt(script)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def bind(self, command):
        """Runs the printed command. Without `-y`, Clevis checks the thumbprint."""
        self.run(command.replace("-d DEVICE", f"-k {self.passphrase} -d {self.path}"))
        return self

    def clevis(self, command):
        return self.attempt(f"clevis luks {command} -d {self.path} -s 1")

    def opens(self):
        test = f"cryptsetup open --test-passphrase --key-slot 1 {self.path} --key-file -"
        return self.attempt(f"clevis luks pass -d {self.path} -s 1 | {test}").returncode == 0

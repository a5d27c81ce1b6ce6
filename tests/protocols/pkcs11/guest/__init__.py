"""Runs the module in the C program `host.c`, and verifies every signature that it makes there."""

import contextlib
import enum
import os
import pathlib
import select
import signal
import subprocess
import uuid
from dataclasses import dataclass

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.serialization import load_der_public_key
from support.audit_trail import keystead, output
from support.node import whole_lines
from support.pkcs11_module import COMPILE_C, module_path

SOURCES = pathlib.Path(__file__).parent
ANSWER_SECONDS = 300


class Result(enum.IntEnum):
    """The return codes of PKCS#11 that these tests can meet, without their prefix `CKR_`."""

    OK = 0
    GENERAL_ERROR = 5
    FUNCTION_FAILED = 6
    DEVICE_ERROR = 0x30
    FUNCTION_CANCELED = 0x50
    KEY_HANDLE_INVALID = 0x60
    OPERATION_NOT_INITIALIZED = 0x91
    SESSION_CLOSED = 0xB0
    SESSION_HANDLE_INVALID = 0xB3
    TOKEN_NOT_PRESENT = 0xE0
    CRYPTOKI_NOT_INITIALIZED = 0x190
    CRYPTOKI_ALREADY_INITIALIZED = 0x191
    FUNCTION_REJECTED = 0x200


def compile_program(source, folder):
    """Compiles a C program that uses `module.h`, and returns its path."""
    program = folder / source.stem
    options = ["-pthread", f"-I{SOURCES}"]
    subprocess.run([*COMPILE_C, *options, "-o", program, source, SOURCES / "module.c"], check=True)
    return program


@dataclass
class Key:
    label: str
    arn: str
    public_key: object

    @classmethod
    def create(cls, kms, spec="ECC_NIST_P256"):
        arn = kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
        label = f"key-{uuid.uuid4()}"
        kms.create_alias(AliasName=f"alias/{label}", TargetKeyId=arn)
        return cls.find(kms, label)

    @classmethod
    def find(cls, kms, label):
        reply = kms.get_public_key(KeyId=f"alias/{label}")
        return cls(label, reply["KeyId"], load_der_public_key(reply["PublicKey"]))

    def verify(self, message, signature):
        """Raises an exception unless the signature fits the mechanism that `module.c` chooses."""
        if isinstance(self.public_key, rsa.RSAPublicKey):
            self.public_key.verify(signature, message, padding.PKCS1v15(), hashes.SHA256())
        elif isinstance(self.public_key, ec.EllipticCurvePublicKey):
            half = len(signature) // 2
            numbers = int.from_bytes(signature[:half]), int.from_bytes(signature[half:])
            encoded = encode_dss_signature(*numbers)
            self.public_key.verify(encoded, message, ec.ECDSA(hashes.SHA256()))
        else:
            self.public_key.verify(signature, message)


def variables_of(user):
    key_id, secret = user.access_key
    return {"AWS_ACCESS_KEY_ID": key_id, "AWS_SECRET_ACCESS_KEY": secret}


def without_none(variables):
    return {name: value for name, value in variables.items() if value is not None}


def set_up(file, key, environment, *options):
    """Writes the module's file for one key, and returns the variable that names the file."""
    command = ["pkcs11", "setup", f"alias/{key.label}", "--out", file, *options]
    output(keystead(*command, env=without_none(environment)))
    return {"KEYSTEAD_PKCS11_CONFIG": str(file)}


def status_field(task, name):
    """Returns a field of the file `status` of a process or a thread in /proc."""
    lines = (task / "status").read_text().splitlines()
    return dict(line.split(":", 1) for line in lines)[name].strip()


def signals_in(mask):
    """Returns the numbers of the signals in a mask from /proc."""
    return {number for number in range(1, signal.NSIG) if int(mask, 16) >> (number - 1) & 1}


class Host:
    """One process of the host program."""

    def __init__(self, process, folder, key):
        self.process = process
        self.folder = folder
        self.key = key
        self.proc = pathlib.Path(f"/proc/{process.pid}")

    def send(self, command):
        self.process.stdin.write(f"{command}\n".encode())

    def answer(self):
        is_ready, _, _ = select.select([self.process.stdout], [], [], ANSWER_SECONDS)
        assert is_ready, f"the host hangs\n{self.describe()}"
        line = self.process.stdout.readline().decode()
        assert line, f"the host has ended with {self.process.wait()}\n{self.describe()}"
        return line.strip()

    def ask(self, command):
        self.send(command)
        return self.answer()

    def result_of(self, command):
        return Result(int(self.ask(command)))

    def succeed(self, *commands):
        for command in commands:
            assert self.result_of(command) == Result.OK, f"{command}\n{self.describe()}"

    def open(self):
        """Loads and initializes the module, and finds the key."""
        self.ask("load")
        self.succeed("initialize", "open")
        return self

    def fork(self, behaviour, count=1):
        assert self.ask(f"fork {behaviour} {count}") == str(count), self.describe()

    def stop_threads(self):
        """Returns how often the threads have got each return code."""
        pairs = (pair.split(":") for pair in self.ask("stop").split())
        return {Result(int(code)): int(count) for code, count in pairs}

    def signatures(self):
        """Returns each message with its signature, also those of the host's children."""
        pairs = map(str.split, whole_lines(self.folder / "signatures").splitlines())
        return {message.encode(): bytes.fromhex(signature) for message, signature in pairs}

    def log(self):
        file = self.folder / "module.log"
        return file.read_text() if file.exists() else ""

    def stderr(self):
        return (self.folder / "stderr").read_text()

    def describe(self):
        return f"standard error: {self.stderr()[-3000:]}\nlog: {self.log()[-3000:]}"

    def threads(self):
        """Returns the folders in /proc of all threads but the main one."""
        return [task for task in (self.proc / "task").iterdir() if task.name != self.proc.name]

    def descriptors(self):
        """Returns what each open descriptor leads to, by its number."""
        targets = {}
        for link in (self.proc / "fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                targets[int(link.name)] = os.readlink(link)
        return targets


@contextlib.contextmanager
def hosting(command, folder, key, environment):
    """Runs the host in a folder. It must end well, and all its signatures must be valid.

    A variable with the value None is left out.
    """
    variables = {"KEYSTEAD_PKCS11_LOG": str(folder / "module.log")} | environment
    variables |= {"HOME": str(folder), "XDG_CONFIG_HOME": None}
    with (
        (folder / "stderr").open("w") as stderr,
        subprocess.Popen(
            [*command, module_path()],
            cwd=folder,
            env=without_none(variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=stderr,
            bufsize=0,
        ) as process,
    ):
        host = Host(process, folder, key)
        try:
            host.ask(f"key {key.label}")
            yield host
            process.stdin.close()
            assert process.wait(ANSWER_SECONDS) == 0, host.describe()
        finally:
            process.kill()
    for message, signature in host.signatures().items():
        key.verify(message, signature)

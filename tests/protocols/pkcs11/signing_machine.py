"""A machine on which a user follows docs/use/pkcs11.md, and a CA that certifies the user's key."""

import datetime
import os
import pathlib
import subprocess

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import ExtendedKeyUsageOID
from support.audit_trail import in_file
from support.certificates import Authority
from support.node import ACCOUNT, binary, eventually
from support.pages import blocks
from support.pkcs11_module import module_path

PAGE = "docs/use/pkcs11.md"
INSTALLED_MODULE = "/usr/lib/x86_64-linux-gnu/pkcs11/libkeystead-pkcs11.so"
ROOT_CA = Authority("Example Root")
ISSUING_CA = Authority("Example Issuer", parent=ROOT_CA)
DAY = datetime.timedelta(days=1)


def certify(request, purpose):
    """Returns the issuing CA's certificate, which is also valid for the name localhost."""
    assert request.is_signature_valid
    now = datetime.datetime.now(datetime.UTC)
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(ISSUING_CA.key.public_key())
    return (
        x509.CertificateBuilder()
        .issuer_name(ISSUING_CA.name)
        .subject_name(request.subject)
        .public_key(request.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - DAY)
        .not_valid_after(now + DAY)
        .add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .add_extension(issuer_id, critical=False)
        .sign(ISSUING_CA.key, hashes.SHA256())
    )


class SigningMachine:
    """Has a key and a user of its own. Their `name` replaces `release` in the page's commands."""

    def __init__(self, node, folder, name):
        self.node = node
        self.folder = folder
        self.name = name
        self.log = folder / "module.log"
        self.caller = f"arn:aws:iam::{ACCOUNT}:user/{name}"
        self.kms = node.client()
        self.variables = {
            "HOME": str(folder),
            "PATH": f"{pathlib.Path(binary()).parent}:{os.environ['PATH']}:/usr/sbin",
            "KEYSTEAD_PKCS11_LOG": str(self.log),
            # Java starts faster without its optimising compiler.
            "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1",
        }
        (folder / "root.pem").write_bytes(ROOT_CA.pem)
        (folder / "issuer.pem").write_bytes(ISSUING_CA.pem)

    def recipes(self, heading):
        """Returns the page's blocks under a heading, for this key and the tested module."""
        return [
            block.replace("release", self.name).replace(INSTALLED_MODULE, str(module_path()))
            for block in blocks(PAGE)[heading]
        ]

    def attempt(self, script, **variables):
        return subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=self.folder,
            env=self.variables | variables,
            stdin=subprocess.DEVNULL,
            # Without a terminal, no program can wait for a PIN.
            start_new_session=True,
            capture_output=True,
            text=True,
            timeout=120,
        )

    def run(self, script, **variables):
        """Returns the output of a script that must succeed."""
        done = self.attempt(script, **variables)
        assert done.returncode == 0, done.stdout + done.stderr + self.logged()
        return done.stdout

    def run_and_keep_variables(self, script):
        printed = self.run(f"set -a\n{{\n{script}\n}} >&2\nenv -0")
        self.variables = dict(line.split("=", 1) for line in printed.split("\0") if line)

    def set_up(self, spec, options=""):
        """Creates the key and its user. The machine gets the credential of only that user."""
        create, set_up = self.recipes("Set up")
        administrator = self.node.exports
        self.run(create.replace("RSA_2048", spec), **administrator)
        self.run_and_keep_variables(set_up.replace("pkcs11 setup", f"pkcs11 setup {options}"))
        assert self.variables["KEY"] == f"pkcs11:token=Keystead;object={self.name}"
        self.key_arn = self.variables["KEY_ARN"]
        encoded = self.kms.get_public_key(KeyId=self.key_arn)["PublicKey"]
        self.public_key = serialization.load_der_public_key(encoded)
        return self

    def get_certificate(self, purpose=ExtendedKeyUsageOID.CODE_SIGNING):
        create_request, add_chain = self.recipes("Get a certificate")
        self.run(create_request)
        request = x509.load_pem_x509_csr(self.read(f"{self.name}.csr"))
        assert request.public_key() == self.public_key
        self.chain = [certify(request, purpose), ISSUING_CA.certificate, ROOT_CA.certificate]
        encoded = [link.public_bytes(serialization.Encoding.PEM) for link in self.chain]
        (self.folder / f"{self.name}.pem").write_bytes(b"".join(encoded))
        self.run(add_chain)
        return self

    def read(self, name):
        return (self.folder / name).read_bytes()

    def logged(self):
        return self.log.read_text() if self.log.exists() else ""

    def sign_records(self, nodes=None):
        """Returns the caller and the error, or None, of each Sign with this key in the trail."""
        return [
            (record["userIdentity"]["arn"], record.get("errorCode"))
            for node in nodes or [self.node]
            for record in in_file(node)
            if record["eventName"] == "Sign" and self.key_arn in str(record)
        ]

    def await_record(self, error, after):
        """Waits until the trail has a Sign of this user with this error, beyond `after` records."""
        wanted = (self.caller, error)
        eventually(lambda: wanted in self.sign_records()[after:], 10, self.sign_records)

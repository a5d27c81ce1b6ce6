"""A request for every key spec and algorithm, and what docs/operate/fips.md says about each."""

import base64
import fnmatch
import json
import os
import re
from dataclasses import dataclass

from support.importing import wrap
from support.nitro import recipient
from support.node import ROOT, whole_lines

PAGE = (ROOT / "docs/operate/fips.md").read_text()
WRAPPINGS = [f"{name}_SHA_{n}" for name in ("RSAES_OAEP", "RSA_AES_KEY_WRAP") for n in (1, 256)]
TEXT = base64.b64encode(b"text").decode()


def table(heading):
    """The rows of the first table under a heading; each cell as its words in backticks."""
    rows = re.search(r"^\|[-|]+\|\n((?:\|.*\n)+)", PAGE.partition(f"## {heading}\n")[2], re.M)[1]
    cells = (row.split("|")[1:-1] for row in rows.splitlines())
    return [[re.findall("`(.+?)`", cell) for cell in row] for row in cells]


ROWS = table("Approved requests")


def algorithms():
    """Spec, usage, algorithm and inputs, from the table that is generated from the program."""
    page = (ROOT / "docs/guarantees/cryptography.md").read_text()
    rows = re.findall(r"^\| `([A-Z]\w+)` \| `([A-Z_]+)` \| (.* → .*) \|$", page, re.M)
    assert len(rows) > 20
    entry = re.compile(r"`(\w+)`: (.*?) →")
    return [(spec, usage, *one) for spec, usage, cell in rows for one in entry.findall(cell)]


@dataclass
class Request:
    """One request that has succeeded."""

    operation: str
    spec: str
    option: str
    body: dict
    request_id: str

    def __str__(self):
        names = [value for name, value in self.body.items() if name.endswith("Algorithm")]
        return " ".join([self.operation, self.spec, self.option, *names])

    @property
    def row(self):
        def fits(value, patterns):
            return not patterns or any(fnmatch.fnmatchcase(value, one) for one in patterns)

        values = self.operation, self.spec, self.option
        return next(row for row in ROWS if all(map(fits, values, row, strict=False)))

    @property
    def unapproved(self):
        """What the page says."""
        return self.row[3]


class Requests(list):
    """Makes all requests on a server that refuses none."""

    def __init__(self, server, enclave, left_out=()):
        self.server, self.keys = server, {}
        for spec, usage, algorithm, inputs in algorithms():
            if spec not in left_out:
                getattr(self, usage.lower())(spec, self.key(spec, usage), algorithm, inputs)
        self.data_keys(self.key("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"))
        self.imports()
        self.recipients(enclave)

    def call(self, operation, spec, option="", **body):
        reply = self.server.call(operation, body)
        assert reply.status == 200, f"{operation} {spec} {option}: {reply.text}"
        self.append(Request(operation, spec, option, body, reply.headers["x-amzn-RequestId"]))
        return reply.body

    def key(self, spec, usage):
        if (spec, usage) not in self.keys:
            made = self.call("CreateKey", spec, KeySpec=spec, KeyUsage=usage)
            self.keys[spec, usage] = {"KeyId": made["KeyMetadata"]["KeyId"]}
            if not spec.startswith(("SYMMETRIC", "HMAC")):
                self.call("GetPublicKey", spec, **self.keys[spec, usage])
        return self.keys[spec, usage]

    def encrypt_decrypt(self, spec, key, algorithm, _):
        how = key | {"EncryptionAlgorithm": algorithm}
        blob = self.call("Encrypt", spec, Plaintext=TEXT, **how)["CiphertextBlob"]
        self.call("Decrypt", spec, CiphertextBlob=blob, **how)
        symmetric = self.key("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT")
        plain = symmetric | {"EncryptionAlgorithm": "SYMMETRIC_DEFAULT"}
        for source, destination in (how, plain), (plain, how):
            ends = {f"Source{name}": value for name, value in source.items()}
            ends |= {f"Destination{name}": value for name, value in destination.items()}
            blob = self.call("ReEncrypt", spec, CiphertextBlob=blob, **ends)["CiphertextBlob"]

    def sign_verify(self, spec, key, algorithm, inputs):
        for kind, length in re.findall(r"`(\w+)` ?(\d*)", inputs):
            message = base64.b64encode(bytes(int(length or 5))).decode()
            how = key | {"SigningAlgorithm": algorithm, "MessageType": kind, "Message": message}
            signature = self.call("Sign", spec, kind, **how)["Signature"]
            self.call("Verify", spec, kind, Signature=signature, **how)

    def generate_verify_mac(self, spec, key, algorithm, _):
        how = key | {"MacAlgorithm": algorithm, "Message": TEXT}
        self.call("VerifyMac", spec, Mac=self.call("GenerateMac", spec, **how)["Mac"], **how)

    def key_agreement(self, spec, key, algorithm, _):
        public = self.call("GetPublicKey", spec, **key)["PublicKey"]
        how = key | {"KeyAgreementAlgorithm": algorithm, "PublicKey": public}
        self.call("DeriveSharedSecret", spec, **how)

    def encapsulate_decapsulate(self, spec, key, algorithm, _):
        how = key | {"EncapsulationAlgorithm": algorithm}
        blob = self.call("Encapsulate", spec, **how)["SharedSecretCiphertextBlob"]
        self.call("Decapsulate", spec, SharedSecretCiphertextBlob=blob, **how)

    def data_keys(self, key):
        self.call("GenerateRandom", "", NumberOfBytes=16)
        self.call("RotateKeyOnDemand", "SYMMETRIC_DEFAULT", **key)
        specs = {spec for spec, _ in self.keys if not spec.startswith(("SYMMETRIC", "HMAC"))}
        for suffix in "", "WithoutPlaintext":
            self.call(f"GenerateDataKey{suffix}", "SYMMETRIC_DEFAULT", KeySpec="AES_256", **key)
            for spec in sorted(specs):
                self.call(f"GenerateDataKeyPair{suffix}", spec, KeyPairSpec=spec, **key)

    def imports(self):
        spec, material = "SYMMETRIC_DEFAULT", os.urandom(32)
        koblitz = {"KeySpec": "ECC_SECG_P256K1", "KeyUsage": "SIGN_VERIFY"}
        self.call("CreateKey", koblitz["KeySpec"], "EXTERNAL", Origin="EXTERNAL", **koblitz)
        made = self.call("CreateKey", spec, "EXTERNAL", Origin="EXTERNAL")
        key = {"KeyId": made["KeyMetadata"]["KeyId"]}
        for algorithm in WRAPPINGS:
            how = {"WrappingAlgorithm": algorithm, "WrappingKeySpec": "RSA_2048"}
            given = self.call("GetParametersForImport", spec, **key, **how)
            wrapped = wrap(algorithm, base64.b64decode(given["PublicKey"]), material)
            how = {
                "ImportToken": given["ImportToken"],
                "EncryptedKeyMaterial": base64.b64encode(wrapped).decode(),
                "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
            }
            self.call("ImportKeyMaterial", spec, **key, **how)

    def recipients(self, enclave):
        attested = {"Recipient": recipient(base64.b64encode(enclave.document()).decode())}
        for operation, spec in [
            ("Decrypt", "SYMMETRIC_DEFAULT"),
            ("GenerateDataKey", "SYMMETRIC_DEFAULT"),
            ("GenerateDataKeyPair", "ECC_NIST_P256"),
            ("DeriveSharedSecret", "ECC_NIST_P256"),
            ("GenerateRandom", ""),
        ]:
            plain = next(one for one in self if (one.operation, one.spec) == (operation, spec))
            self.call(operation, spec, "Recipient", **plain.body, **attested)


def records(server):
    """The audit records of a server, by request id."""
    lines = whole_lines(server.folder / "audit.json").splitlines()
    return {record.get("requestID"): record for record in map(json.loads, lines)}


def fips_fields(record):
    """Module, whether approved, and the unapproved services."""
    data = record.get("additionalEventData", {})
    names = "keysteadFipsModule", "keysteadFipsApproved"
    return *map(data.get, names), data.get("keysteadFipsUnapproved", [])

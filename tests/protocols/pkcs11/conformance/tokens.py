"""Creates keys in a node, and a token with them."""

import contextlib
import datetime
from dataclasses import dataclass

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from protocols.pkcs11.conformance.library import Library, Session, loaded
from protocols.pkcs11.conformance.standard import CKK, NULL
from support.certificates import DAY
from support.commands import Shell
from support.pkcs11_module import module_path

# The type of each spec's key, and the size of its signatures.
SPECS = {
    "RSA_2048": (CKK.RSA, 256),
    "RSA_3072": (CKK.RSA, 384),
    "RSA_4096": (CKK.RSA, 512),
    "ECC_NIST_P256": (CKK.EC, 64),
    "ECC_NIST_P384": (CKK.EC, 96),
    "ECC_NIST_P521": (CKK.EC, 132),
    "ECC_SECG_P256K1": (CKK.EC, 64),
    "ECC_NIST_EDWARDS25519": (CKK.EC_EDWARDS, 64),
    "ML_DSA_44": (CKK.ML_DSA, 2420),
    "ML_DSA_65": (CKK.ML_DSA, 3309),
    "ML_DSA_87": (CKK.ML_DSA, 4627),
}
# These keys take seconds to generate.
SLOW_SPECS = ["RSA_3072", "RSA_4096"]
QUICK_SPECS = [spec for spec in SPECS if spec not in SLOW_SPECS]
# DER needs a zero byte before this number.
SERIAL_NUMBER = 0x80_01


@dataclass
class Key:
    """A key, whose public half comes from GetPublicKey and not from the module."""

    spec: str
    label: str
    public_der: bytes
    certificate: x509.Certificate | None = None

    def __post_init__(self):
        self.type, self.signature_size = SPECS[self.spec]
        self.public = serialization.load_der_public_key(self.public_der)


def create_key(kms, spec):
    label = kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    return Key(spec, label, kms.get_public_key(KeyId=label)["PublicKey"])


def certify(key, authority):
    now = datetime.datetime.now(datetime.UTC)
    builder = x509.CertificateBuilder(
        issuer_name=authority.name,
        subject_name=x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, key.spec)]),
        public_key=key.public,
        serial_number=SERIAL_NUMBER + list(SPECS).index(key.spec),
        not_valid_before=now - DAY,
        not_valid_after=now + DAY,
    )
    return builder.sign(authority.key, hashes.SHA256())


class Token:
    """The module's file for new keys. With `issuers`, the first of them certifies each key."""

    def __init__(self, node, folder, driver, specs, issuers=()):
        kms = node.client()
        self.keys = {spec: create_key(kms, spec) for spec in specs}
        self.issuers = issuers
        self.driver = driver
        variables = {
            "KEYSTEAD_PKCS11_CONFIG": str(folder / "pkcs11.toml"),
            "KEYSTEAD_PKCS11_LOG": str(folder / "pkcs11.log"),
        }
        self.environment = node.shell(**variables)
        arguments = [key.label for key in self.keys.values()]
        if issuers:
            for key in self.keys.values():
                key.certificate = certify(key, issuers[0])
                pem = key.certificate.public_bytes(serialization.Encoding.PEM)
                chain = folder / f"{key.spec}.pem"
                chain.write_bytes(pem + b"".join(issuer.pem for issuer in issuers))
                arguments += ["--certificate", chain]
        Shell(node, folder).output("pkcs11", "setup", *arguments, **variables)

    def load(self, wrapper=(), library_class=Library):
        """Loads the module into a new process. `wrapper` is a command such as valgrind."""
        return loaded([*wrapper, self.driver, module_path()], self.environment, library_class)

    @contextlib.contextmanager
    def session(self):
        with self.load() as library:
            library.succeed("C_Initialize", NULL)
            yield Session(library)
            library.succeed("C_Finalize", NULL)

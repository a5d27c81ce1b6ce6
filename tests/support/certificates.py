"""Authorities of the tests' own, and what they sign."""

import datetime
import ipaddress
from dataclasses import dataclass

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

USES = [x509.ExtendedKeyUsageOID.SERVER_AUTH, x509.ExtendedKeyUsageOID.CLIENT_AUTH]
KEY_USES = [
    "digital_signature",
    "content_commitment",
    "key_encipherment",
    "data_encipherment",
    "key_agreement",
    "key_cert_sign",
    "crl_sign",
    "encipher_only",
    "decipher_only",
]
DAY = datetime.timedelta(days=1)


@dataclass
class Issued:
    """A certificate and its private key, both PEM."""

    certificate: bytes
    key: bytes

    @property
    def fingerprint(self):
        return x509.load_pem_x509_certificate(self.certificate).fingerprint(hashes.SHA256()).hex()

    def write(self, certificate, key):
        """Puts both into files, and returns the paths as texts."""
        certificate.write_bytes(self.certificate)
        key.write_bytes(self.key)
        return str(certificate), str(key)


class Authority:
    """An authority that signs whatever it is asked to."""

    def __init__(self, name, parent=None, ends=30 * DAY):
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        unlimited = x509.BasicConstraints(ca=True, path_length=None)
        extensions = [unlimited, _key_usage(["digital_signature", "key_cert_sign", "crl_sign"])]
        self.certificate = _sign(parent or self, self.name, self.key, extensions, -DAY, ends)

    @property
    def pem(self):
        return self.certificate.public_bytes(Encoding.PEM)

    def issue(
        self, *, dns=(), addresses=(), uris=(), uses=USES, signs=(), begins=-DAY, ends=DAY
    ):
        """A certificate with these names and uses, valid from and until so long after now. `signs` is
        what it says that its key signs besides, such as "key_cert_sign"."""
        key = ec.generate_private_key(ec.SECP256R1())
        names = [
            *map(x509.DNSName, dns),
            *(x509.IPAddress(ipaddress.ip_address(address)) for address in addresses),
            *map(x509.UniformResourceIdentifier, uris),
        ]
        extensions = [x509.SubjectAlternativeName(names), x509.ExtendedKeyUsage(uses)]
        if signs:
            extensions.append(_key_usage(signs))
        signed = _sign(self, x509.Name([]), key, extensions, begins, ends)
        private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return Issued(signed.public_bytes(Encoding.PEM), private)


def _key_usage(allowed):
    return x509.KeyUsage(**{use: use in allowed for use in KEY_USES})


def _sign(authority, subject, key, extensions, begins, ends):
    now = datetime.datetime.now(datetime.UTC)
    builder = (
        x509.CertificateBuilder()
        .issuer_name(authority.name)
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + begins)
        .not_valid_after(now + ends)
    )
    for extension in extensions:
        # A certificate without a subject is known by its names, which are critical then.
        critical = not isinstance(extension, x509.ExtendedKeyUsage)
        builder = builder.add_extension(extension, critical)
    # Python verifies strictly, so it demands both key identifiers.
    own = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    of_issuer = own
    if key is not authority.key:
        of_issuer = authority.certificate.extensions.get_extension_for_class(type(own)).value
    builder = builder.add_extension(own, critical=False).add_extension(
        x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(of_issuer), critical=False
    )
    return builder.sign(authority.key, hashes.SHA256())

"""What was said over recorded connections of TLS 1.3 (RFC 8446), by keys that one end wrote down in
NSS's key log format."""

import struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256, SHA384
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

# By the code of the cipher suite: the cipher, the bytes of its key, the hash.
SUITES = {
    0x1301: (AESGCM, 16, SHA256),
    0x1302: (AESGCM, 32, SHA384),
    0x1303: (ChaCha20Poly1305, 32, SHA256),
}
HANDSHAKE, APPLICATION_DATA = 22, 23
RANDOM = slice(6, 38)
LABELS = (
    ("CLIENT_HANDSHAKE_TRAFFIC_SECRET", "CLIENT_TRAFFIC_SECRET_0"),
    ("SERVER_HANDSHAKE_TRAFFIC_SECRET", "SERVER_TRAFFIC_SECRET_0"),
)


def read_keys(path):
    """The secrets of a key log, by label and client random."""
    lines = [line.split() for line in path.read_text().splitlines() if not line.startswith("#")]
    return {(label, bytes.fromhex(of)): bytes.fromhex(secret) for label, of, secret in lines}


def opened(recording, keys):
    """What caller and callee of a recorded connection said inside of TLS."""
    client, server = (list(records(bytes(side))) for side in recording)
    client_random = client[0][2][RANDOM]
    # The session id stands between the server's random and the cipher suite.
    hello = server[0][2]
    at = RANDOM.stop + 1 + hello[RANDOM.stop]
    suite = SUITES[int.from_bytes(hello[at : at + 2], "big")]
    return [
        said(side, [keys[label, client_random] for label in labels], suite)
        for side, labels in zip((client, server), LABELS, strict=True)
    ]


def records(stream):
    """Type, header and body of each whole record."""
    at = 0
    while at + 5 <= len(stream):
        kind, length = stream[at], int.from_bytes(stream[at + 3 : at + 5], "big")
        if at + 5 + length > len(stream):
            return
        yield kind, stream[at : at + 5], stream[at + 5 : at + 5 + length]
        at += 5 + length


def said(side, secrets, suite):
    ciphers, plain = [Cipher(secret, suite) for secret in secrets], bytearray()
    for kind, header, body in side:
        if kind != APPLICATION_DATA:
            continue
        try:
            inner = ciphers[0].open(header, body)
        except InvalidTag:
            # The handshake is over.
            ciphers.pop(0)
            inner = ciphers[0].open(header, body)
        inner = inner.rstrip(b"\0")
        if inner[-1] == APPLICATION_DATA:
            plain += inner[:-1]
    return bytes(plain)


class Cipher:
    """Opens the records that one end protects with a traffic secret."""

    def __init__(self, secret, suite):
        cipher, length, self.hash = suite
        self.cipher = cipher(self.expand(secret, b"key", length))
        self.iv, self.number = self.expand(secret, b"iv", 12), 0

    def expand(self, secret, label, length):
        label = b"tls13 " + label
        info = struct.pack(">HB", length, len(label)) + label + b"\0"
        return HKDFExpand(self.hash(), length, info).derive(secret)

    def open(self, header, body):
        nonce = int.from_bytes(self.iv, "big") ^ self.number
        plain = self.cipher.decrypt(nonce.to_bytes(12, "big"), body, header)
        self.number += 1
        return plain

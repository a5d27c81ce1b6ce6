"""An XKS proxy, written from AWS's specification, that fails when a test tells it to."""

import base64
import collections
import hashlib
import hmac
import http.server
import json
import os
import re
import ssl
import threading
import time

import trustme
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

CREDENTIALS = {"FIRSTACCESSKEYID2345": "f" * 43, "SECONDACCESSKEYID234": "s/+=" * 16}
STATUS = {
    "ValidationException": 400,
    "InvalidStateException": 400,
    "InvalidCiphertextException": 400,
    "InvalidKeyUsageException": 400,
    "AuthenticationFailedException": 401,
    "AccessDeniedException": 403,
    "KeyNotFoundException": 404,
    "InvalidUriPathException": 404,
    "ThrottlingException": 429,
    "InternalException": 500,
    "UnsupportedOperationException": 501,
    "DependencyTimeoutException": 503,
}
# What a proxy's errors say. No caller of the KMS may see it.
PRIVATE = "for the administrator of the proxy"
ROUTE = re.compile(r"/([\w-]+)/kms/xks/v1/(?:keys/([\w.-]+)/)?(health|metadata|encrypt|decrypt)")
PARTS = ("ciphertextMetadata", "initializationVector", "ciphertext", "authenticationTag")
CDIV = "ciphertextDataIntegrityValue"


def authorization(credential, host, path, date, body, scope="us-east-1/kms-xks-proxy"):
    """Signature Version 4, as appendix A has it."""
    scope = f"{date[:8]}/{scope}/aws4_request"
    canonical = f"POST\n{path}\n\nhost:{host}\nx-amz-date:{date}\n\nhost;x-amz-date\n{sha256(body)}"
    key = f"AWS4{credential[1]}".encode()
    text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{sha256(canonical.encode())}"
    for part in (*scope.split("/"), text):
        key = hmac.digest(key, part.encode(), "sha256")
    return (
        f"AWS4-HMAC-SHA256 Credential={credential[0]}/{scope}, "
        f"SignedHeaders=host;x-amz-date, Signature={key.hex()}"
    )


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def as_json(members):
    return json.dumps(members, default=lambda data: base64.b64encode(data).decode()).encode()


def from_json(text):
    binary = (*PARTS, CDIV, "plaintext", "additionalAuthenticatedData")
    members = json.loads(text)
    return members | {name: base64.b64decode(members[name]) for name in binary if name in members}


def gcm_aad(aad, metadata):
    return len(aad).to_bytes(2) + aad + len(metadata).to_bytes(1) + metadata


def integrity(aad, parts):
    return hashlib.sha256(aad + b"".join(parts.get(name, b"") for name in PARTS)).digest()


def error(name):
    return response(STATUS[name], as_json({"errorName": name, "errorMessage": PRIVATE}))


def response(status, body, headers=""):
    return f"HTTP/1.1 {status} X\r\n{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body


class Cut(bytes):
    """Bytes for the wire, after which the proxy hangs up."""


# A fault gets the request, the right reply and the last honest one. It returns members, bytes for
# the wire, or None to hang up. Here each comes with what the caller of the KMS is told.
def raw(data):
    return lambda *_: data


def replace(**members):
    return lambda request, reply, last: reply | members


def vouched(**changes):
    """Changes parts of a ciphertext, and sends an integrity value that fits them."""

    def fault(request, reply, last):
        reply |= {name: change(request, reply, last) for name, change in changes.items()}
        return reply | {CDIV: integrity(request["additionalAuthenticatedData"], reply)}

    return fault


def slow(*_):
    time.sleep(0.5)


ANY_CALL = {name: (raw(error(name)), name) for name in STATUS} | {
    "hangs-up": (raw(None), "cannot be reached"),
    "no-http": (raw(b"220 ready\r\n\r\n"), "not HTTP"),
    "no-json": (raw(response(200, b"<html>")), "not the JSON"),
    "no-members": (raw({}), "not the JSON"),
    "too-long": (replace(padding="x" * 70_000), "too long"),
    "bad-gateway": (raw(response(502, b"<html>")), "status 502"),
    "redirect": (raw(response(307, b"", "Location: /\r\n")), "status 307"),
}
ENCRYPT = ANY_CALL | {
    "repeats-itself": (lambda request, reply, last: last, "CDIV"),
    "no-cdiv": (replace(**{CDIV: None}), "CDIV"),
    "damaged": (replace(authenticationTag=bytes(16)), "CDIV"),
    "no-base64": (replace(ciphertext="?"), "not the JSON"),
    "anothers": (vouched(**{n: lambda _, __, last, n=n: last[n] for n in PARTS}), "used before"),
    "echo": (vouched(ciphertext=lambda request, *_: request["plaintext"]), "not encrypted"),
    "short-text": (vouched(ciphertext=raw(b"x")), "wrong length"),
    "short-iv": (vouched(initializationVector=raw(bytes(8))), "12 nor 16"),
    "short-tag": (vouched(authenticationTag=raw(bytes(12))), "16 bytes"),
    "long-metadata": (vouched(ciphertextMetadata=raw(bytes(21))), "20 bytes"),
}
DECRYPT = ANY_CALL | {
    "anothers": (lambda request, reply, last: last, "not what was encrypted"),
    "empty": (replace(plaintext=b""), "not what was encrypted"),
    "echo": (lambda request, *_: {"plaintext": request["ciphertext"]}, "not what was encrypted"),
}


class Proxy(http.server.ThreadingHTTPServer):
    """Has every path prefix and every key. Keys named `plain-…` have short IVs and no metadata."""

    request_queue_size = 256

    def __init__(self, folder, region="us-east-1"):
        super().__init__(("127.0.0.1", 0), Handler)
        self.scope = f"{region}/kms-xks-proxy"
        authority = trustme.CA()
        self.ca_file = folder / "proxy-ca.pem"
        authority.cert_pem.write_to_path(self.ca_file)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert("*.xks.test").configure_cert(self.tls)
        self.keys = collections.defaultdict(lambda: os.urandom(32))
        # By key or, for health, by prefix.
        self.faults, self.requests = {}, collections.defaultdict(list)
        self.last = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def setting(self, endpoint, **more):
        """An [[xks_proxy]] that leads here. A busy machine may need more than 250 ms."""
        address = f"127.0.0.1:{self.server_port}"
        where = {"endpoint": endpoint, "address": address, "ca_file": str(self.ca_file)}
        return where | {"accounts": "*", "timeout": "5s"} | more

    def finish_request(self, request, client_address):
        try:
            with self.tls.wrap_socket(request, server_side=True) as secured:
                Handler(secured, client_address, self)
        except OSError:
            pass  # The node hung up, as it should after many of the faults.

    def answer(self, path, headers, body):
        signed = (headers["Host"], path, headers["X-Amz-Date"], body, self.scope)
        right = [authorization(credential, *signed) for credential in CREDENTIALS.items()]
        if headers["Authorization"] not in right:
            return error("AuthenticationFailedException")
        if not (route := ROUTE.fullmatch(path)):
            return error("InvalidUriPathException")
        prefix, key, operation = route.groups()
        request = from_json(body)
        self.requests[key or prefix].append(request | {"path": path, "headers": headers})
        reply = getattr(self, operation)(key, request)
        if fault := self.faults.get(key or prefix):
            return fault(request, reply, self.last.get((key, operation)))
        self.last[key, operation] = reply
        return reply

    def health(self, key, request):
        names = dict.fromkeys(["xksProxyVendor", "xksProxyModel", "ekmVendor"], "tests")
        return names | {"xksProxyFleetSize": 1, "ekmFleetDetails": fleet("UNAVAILABLE", "DEGRADED")}

    def metadata(self, key, request):
        usage = ["DECRYPT", "WRAP", "ENCRYPT"]
        return {"keySpec": "AES_256", "keyUsage": usage, "keyStatus": "ENABLED"}

    def encrypt(self, key, request):
        aad, plaintext = request["additionalAuthenticatedData"], request["plaintext"]
        if len(aad) > 8192 or len(plaintext) > 4300 or request["encryptionAlgorithm"] != "AES_GCM":
            return error("ValidationException")
        iv, metadata = map(os.urandom, (12, 0) if key.startswith("plain-") else (16, 20))
        sealed = AESGCM(self.keys[key]).encrypt(iv, plaintext, gcm_aad(aad, metadata))
        parts = zip(PARTS, (metadata, iv, sealed[:-16], sealed[-16:]), strict=True)
        reply = {name: part for name, part in parts if part}
        asked = request.get(f"{CDIV}Algorithm") == "SHA_256"
        return reply | ({CDIV: integrity(aad, reply)} if asked else {})

    def decrypt(self, key, request):
        metadata, iv, ciphertext, tag = (request.get(name, b"") for name in PARTS)
        aad = gcm_aad(request["additionalAuthenticatedData"], metadata)
        try:
            return {"plaintext": AESGCM(self.keys[key]).decrypt(iv, ciphertext + tag, aad)}
        except InvalidTag:
            return error("InvalidCiphertextException")


def fleet(*states):
    return [{"id": state, "model": "tests", "healthStatus": state} for state in states]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        reply = self.server.answer(self.path, self.headers, body)
        self.close_connection = reply is None or isinstance(reply, Cut)
        if reply is not None:
            self.wfile.write(reply if isinstance(reply, bytes) else response(200, as_json(reply)))

"""Signs requests and sends many at once. boto3 would take twenty times as long."""

import functools
import hashlib
import hmac
import json
import re
import socket
import time
import urllib.parse

from support.node import REGION

# A node delays each denial by two milliseconds, so one connection would mostly wait.
CONNECTIONS = 48
TARGETS = {"kms": "TrentService", "keystead": "Keystead"}
VERSIONS = {"iam": "2010-05-08", "sts": "2011-06-15"}


@functools.lru_cache(maxsize=512)
def signing_key(secret, scope):
    key = f"AWS4{secret}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def encode(host, credentials, action, parameters):
    (service, operation), (key, secret, *token) = action.split(":"), credentials
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"content-type": "application/x-amz-json-1.1", "host": host, "x-amz-date": now}
    headers |= {"x-amz-security-token": token[0]} if token else {}
    if service in TARGETS:
        headers["x-amz-target"], body = f"{TARGETS[service]}.{operation}", json.dumps(parameters)
    else:
        headers["content-type"] = "application/x-www-form-urlencoded"
        fields = {"Action": operation, "Version": VERSIONS[service]} | parameters
        body = urllib.parse.urlencode(fields)
    lines, names = "".join(f"{n}:{v}\n" for n, v in headers.items()), ";".join(headers)
    scope = f"{now[:8]}/{REGION}/{service}/aws4_request"
    canonical = sha256(f"POST\n/\n\n{lines}\n{names}\n{sha256(body)}")
    signed = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{canonical}".encode()
    signature = hmac.digest(signing_key(secret, scope), signed, "sha256").hex()
    proof = f"Credential={key}/{scope}, SignedHeaders={names}, Signature={signature}"
    head = f"POST / HTTP/1.1\n{lines}authorization:AWS4-HMAC-SHA256 {proof}\n"
    return (f"{head}content-length:{len(body)}\n\n".replace("\n", "\r\n") + body).encode()


def receive(connection):
    data, length = b"", None
    while length is None or len(data) < length:
        more = connection.recv(1 << 16)
        assert more, "the node closed the connection"
        data += more
        if length is None and (end := data.find(b"\r\n\r\n")) > 0:
            length = end + 4 + int(re.search(rb"content-length: (\d+)", data, re.I)[1])
    return data[9:12] == b"200", data[end + 4 :].decode()


def credentials_in(xml):
    found = dict(re.findall(r"<(AccessKeyId|SecretAccessKey|SessionToken)>([^<]+)", xml))
    return tuple(found[name] for name in sorted(found))


class Batches:
    def __init__(self, endpoint):
        url = urllib.parse.urlsplit(endpoint)
        self.host, address = url.netloc, (url.hostname, url.port)
        self.connections = [socket.create_connection(address, 60) for _ in range(CONNECTIONS)]

    def close(self):
        for connection in self.connections:
            connection.close()

    def send(self, requests):
        """Takes credentials, action and parameters of each. Returns its success and its body."""
        replies = []
        for start in range(0, len(requests), CONNECTIONS):
            batch = requests[start : start + CONNECTIONS]
            # Taking turns keeps the node from closing a connection as idle.
            used = self.connections[: len(batch)]
            self.connections = self.connections[len(batch) :] + used
            for connection, request in zip(used, batch, strict=True):
                connection.sendall(encode(self.host, *request))
            replies += map(receive, used)
        return replies

    def attempt(self, requests):
        """Returns the body of each reply, or None for a denial."""
        replies = self.send(requests)
        assert all(ok or "AccessDenied" in body for ok, body in replies), replies
        return [body if ok else None for ok, body in replies]

    def call(self, credentials, action, **parameters):
        [(ok, body)] = self.send([(credentials, action, parameters)])
        assert ok, f"{action} failed: {body}"
        return json.loads(body) if body.startswith("{") else body

"""Calls Vault's transit API, with each kind of token."""

import base64
import json
import os
from collections.abc import Mapping
from typing import Any

from .aws import HttpConnection
from .cluster import ACCOUNT, Cluster
from .system import HOST

SETTINGS = f'[transit]\naccount = "{ACCOUNT}"\n'
CONNECTIONS = 8


class TransitClient:
    def __init__(self, cluster: Cluster, token: str) -> None:
        self.token = token
        self.connections = [HttpConnection(cluster) for _ in range(CONNECTIONS)]

    def request(self, path: str, message: Mapping[str, object]) -> bytes:
        body = json.dumps(message)
        headers = f"Host: {HOST}\r\nX-Vault-Token: {self.token}\r\nContent-Length: {len(body)}\r\n"
        return f"POST /v1/{path} HTTP/1.1\r\n{headers}\r\n{body}".encode()

    def call(self, path: str, **message: object) -> dict[str, Any]:
        self.connections[0].send(self.request(path, message))
        return dict(json.loads(self.connections[0].receive()))

    def repeat(self, rounds: int, path: str, **message: object) -> None:
        """In each round, all connections send the request at once."""
        request = self.request(path, message)
        for _ in range(rounds):
            for connection in self.connections:
                connection.send(request)
            for connection in self.connections:
                connection.receive()


def send_usual_calls(cluster: Cluster, rounds: int) -> None:
    lasting = cluster.command("token", "--lasting").strip()
    client = TransitClient(cluster, lasting)
    child = client.call("auth/token/create")["auth"]["client_token"]
    text = base64.b64encode(os.urandom(32)).decode()
    ciphertext = client.call("transit/encrypt/data", plaintext=text)["data"]["ciphertext"]
    client.call("transit/keys/signer", type="ecdsa-p256")
    for token in lasting, child:
        # A node closes connections that stay unused, so each client connects only now.
        client = TransitClient(cluster, token)
        client.repeat(rounds, "transit/encrypt/data", plaintext=text)
        client.repeat(rounds, "transit/decrypt/data", ciphertext=ciphertext)
        client.repeat(rounds, "transit/datakey/plaintext/data")
        client.repeat(rounds, "transit/sign/signer", input=text)

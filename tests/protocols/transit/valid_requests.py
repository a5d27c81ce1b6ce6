"""A valid request for each route, and what its reply means, in terms that hold for any server."""

import base64
import contextlib
import dataclasses
import itertools
import json
import urllib.parse
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import urllib3
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, utils
from protocols.transit.documented_inputs import ANN, BOB, BOB_AND_ANN, FIRST, SECOND

Json = dict[str, Any]
SIGNERS = {"ec": "ecdsa-p256", "ed": "ed25519", "rsa": "rsa-2048"}
SETTINGS = ["type", "derived", "latest_version", "deletion_allowed", "auto_rotate_period"]


@dataclasses.dataclass
class Request:
    path: str
    body: Json
    # Tells what the request has done, from the data of its reply.
    observe: Callable[[Json], object]
    method: str = "POST"
    query: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    headers: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    # Members that come before those of `body`, and may have the same names.
    leading: Json = dataclasses.field(default_factory=dict)


class Server:
    """Keystead or OpenBao, with a key of each kind. `logins` has a valid body for each method."""

    def __init__(self, vault: Any, logins: dict[str, Json]) -> None:
        self.vault = vault
        self.logins = logins
        vault.write("keys/aes", derived=True)
        self.encrypted = vault.write("encrypt/aes", plaintext=FIRST, context=ANN)["ciphertext"]
        vault.write("keys/aes/rotate")
        vault.write("keys/mac", type="hmac", key_size=32)
        self.proofs = {"mac": vault.write("hmac/mac", input=FIRST)}
        self.public_keys = {}
        for key, kind in SIGNERS.items():
            self.public_keys[key] = vault.write(f"keys/{key}", type=kind)["keys"]["1"]["public_key"]
            self.proofs[key] = {"signature": self.padded_signature(key)}
        self.log_in()

    def padded_signature(self, key: str) -> str:
        """The length of an ECDSA signature is random. One without padding can also be base64url,
        and `marshaling_algorithm=jws` would then have another effect on one server alone."""
        for _ in range(100):
            signed = self.vault.write(f"sign/{key}", input=FIRST, salt_length="hash")
            if signed["signature"].endswith("="):
                return str(signed["signature"])
        raise AssertionError(f"no signature of the key {key} has padding")

    def log_in(self) -> None:
        _, reply = self.vault.send("POST", "/auth/approle/login", self.logins["approle"])
        self.session = reply["auth"]["client_token"]

    def send(self, request: Request) -> tuple[int, Json]:
        headers = urllib3.HTTPHeaderDict(request.headers)
        is_of_session = request.path.startswith("auth/token")
        headers.setdefault("X-Vault-Token", self.session if is_of_session else self.vault.token)
        members = [json.dumps(part)[1:-1] for part in (request.leading, request.body) if part]
        body = "{" + ",".join(members) + "}" if request.method == "POST" else None
        url = f"{self.vault.address}/v1/{request.path}?{urllib.parse.urlencode(request.query)}"
        reply = self.vault.pool.request(request.method, url, body=body, headers=headers)
        return reply.status, json.loads(reply.data or "{}")

    def valid_request(self, name: str) -> Request:
        route, _, key = name.partition("/")
        encrypted = {"ciphertext": self.encrypted, "context": ANN}
        message = {"input": FIRST}
        match route:
            case "encrypt":
                body = {"plaintext": FIRST, "context": ANN}
                return Request("transit/encrypt/aes", body, self.openings)
            case "decrypt":
                return Request("transit/decrypt/aes", encrypted, lambda data: data["plaintext"])
            case "rewrap":
                return Request("transit/rewrap/aes", encrypted, self.openings)
            case "datakey":
                return Request(f"transit/{name}/aes", {"context": ANN}, self.openings)
            case "hmac":
                known = self.proofs["mac"]["hmac"]
                return Request(f"transit/{name}", message, lambda data: data["hmac"] == known)
            case "sign":
                return Request(f"transit/{name}", message, lambda data: [*self.schemes(key, data)])
            case "verify":
                body = message | self.proofs[key]
                return Request(f"transit/{name}", body, lambda data: data.get("valid", False))
            case "hash":
                return Request("transit/hash", message, lambda data: data["sum"])
            case "random":
                return Request("transit/random", {}, lambda data: len(data["random_bytes"]))
            case "list":
                return Request("transit/keys", {}, lambda data: data["keys"][:3], "LIST")
            case "read":
                return Request("transit/keys/aes", {}, lambda data: data["latest_version"], "GET")
            case "health":
                return Request("sys/health", {}, bool, "GET")
            case "jwt" | "approle":
                return Request(f"auth/{route}/login", dict(self.logins[route]), bool)
            case "lookup-self":
                return Request(f"auth/token/{route}", {}, lambda data: data["id"] == self.session)
            case "renew-self":
                # A token remembers the increment of its last renewal.
                self.log_in()
                return Request(
                    f"auth/token/{route}", {}, lambda data: data["lease_duration"] > 3600
                )
            case _:
                return self.change_of_new_key(route)

    def change_of_new_key(self, route: str) -> Request:
        path = f"keys/new-{uuid.uuid4()}"

        def settings(_: Json) -> object:
            data = self.vault.send("GET", path)[1].get("data", {})
            return [data.get(name) for name in SETTINGS]

        if route == "create":
            return Request(f"transit/{path}", {}, settings)
        self.vault.write(path)
        if route == "delete":
            self.vault.write(f"{path}/config", deletion_allowed=True)
            return Request(f"transit/{path}", {}, settings, "DELETE")
        return Request(f"transit/{path}/{route}", {}, settings)

    def openings(self, data: Json) -> object:
        """The version of a ciphertext, and the bindings with which it decrypts."""
        bindings = list(itertools.product([ANN, BOB, BOB_AND_ANN, FIRST], ["", FIRST]))
        items = [
            {"ciphertext": data["ciphertext"], "context": context, "associated_data": associated}
            for context, associated in bindings
        ]
        _, reply = self.vault.send("POST", "decrypt/aes", {"batch_input": items})
        texts = [result["plaintext"] for result in reply["data"]["batch_results"]]
        # A data key is random, so only its length can be compared.
        opened = [text if text in (FIRST, SECOND) else len(text) for text in texts]
        return data["key_version"], opened

    def schemes(self, key: str, data: Json) -> Iterator[tuple[str, str]]:
        """The messages and schemes with which OpenSSL accepts a signature."""
        signature = base64.urlsafe_b64decode(data["signature"].rpartition(":")[2] + "==")
        if key != "ec" and data["signature"].endswith("="):
            # A signature of a fixed length shows by its padding that it is not encoded for a JWS.
            yield "any", "padded"
        public: Any
        if key == "ed":
            raw = base64.b64decode(self.public_keys[key])
            public = ed25519.Ed25519PublicKey.from_public_bytes(raw)
        else:
            public = serialization.load_pem_public_key(self.public_keys[key].encode())
        for message, (name, scheme) in itertools.product([FIRST, SECOND], possible_schemes(key)):
            with contextlib.suppress(InvalidSignature):
                public.verify(signature, base64.b64decode(message), *scheme)
                yield message, name


def possible_schemes(key: str) -> Iterator[tuple[str, list[object]]]:
    if key == "ed":
        yield "pure", []
        return
    functions = {
        "256": hashes.SHA256(),
        "384": hashes.SHA384(),
        "512": hashes.SHA512(),
        "prehashed": hashes.SHA256(),
    }
    for name, function in functions.items():
        digest = utils.Prehashed(function) if name == "prehashed" else function
        if key == "ec":
            yield name, [ec.ECDSA(digest)]
        else:
            yield f"pss {name}", [padding.PSS(padding.MGF1(function), padding.PSS.AUTO), digest]
            yield f"pkcs1v15 {name}", [padding.PKCS1v15(), digest]

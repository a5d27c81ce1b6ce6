"""Custom key stores for tests, and the settings that nodes need for them."""

import json
import socket
import uuid

from support.nitro import Nitro
from support.node import OTHER_ACCOUNT, eventually
from support.xks_proxy import CREDENTIALS, Proxy

ENDPOINT = "https://proxy.xks.test"
# The same proxy with the default time limit, for one account, and with a wrong certificate.
HASTY, RESERVED, MISNAMED = "https://hasty.xks.test", "https://own.xks.test", "https://other.test"
CLOSED = "https://closed.xks.test"
SERVICE = "com.amazonaws.vpce.us-east-1.vpce-svc-1"
FIRST, SECOND = ({"AccessKeyId": id, "RawSecretAccessKey": key} for id, key in CREDENTIALS.items())


class Backends:
    """A proxy and an authority of enclaves."""

    def __init__(self, folder):
        self.proxy, self.nitro = Proxy(folder), Nitro()
        (folder / "nitro.pem").write_bytes(self.nitro.pem)
        # It holds a port, and does not listen.
        self.closed = socket.socket()
        self.closed.bind(("127.0.0.1", 0))
        hasty = self.proxy.setting(HASTY)
        del hasty["timeout"]
        self.settings = {
            "attestation": {"ca_file": str(folder / "nitro.pem")},
            "xks_proxy": [
                self.proxy.setting(ENDPOINT, vpc_endpoint_service=SERVICE),
                self.proxy.setting(RESERVED, accounts=[OTHER_ACCOUNT]),
                self.proxy.setting(MISNAMED),
                self.proxy.setting(CLOSED, address=f"127.0.0.1:{self.closed.getsockname()[1]}"),
                hasty,
            ],
        }
        self.file = folder / "dev.toml"
        tables = [("[attestation]", self.settings["attestation"])]
        tables += [("[[xks_proxy]]", table) for table in self.settings["xks_proxy"]]
        with self.file.open("w") as file:
            for heading, table in tables:
                lines = (f"{name} = {json.dumps(value)}" for name, value in table.items())
                print(heading, *lines, sep="\n", file=file)


def external(**more):
    """An input of CreateCustomKeyStore. The name is also the prefix of the path."""
    name = f"store-{uuid.uuid4()}"
    return {
        "CustomKeyStoreName": name,
        "CustomKeyStoreType": "EXTERNAL_KEY_STORE",
        "XksProxyConnectivity": "PUBLIC_ENDPOINT",
        "XksProxyUriEndpoint": ENDPOINT,
        "XksProxyUriPath": f"/{name}/kms/xks/v1",
        "XksProxyAuthenticationCredential": FIRST,
    } | more


class Store:
    """A new store, by a boto3 client."""

    def __init__(self, kms, asked=None):
        asked = asked or external()
        self.kms, self.name = kms, asked["CustomKeyStoreName"]
        self.type = asked.get("CustomKeyStoreType", "AWS_CLOUDHSM")
        self.id = kms.create_custom_key_store(**asked)["CustomKeyStoreId"]
        self.named = {"CustomKeyStoreId": self.id}

    def describe(self):
        [entry] = self.kms.describe_custom_key_stores(**self.named)["CustomKeyStores"]
        return entry

    def state(self):
        return self.describe()["ConnectionState"]

    def settled(self):
        """The state after CONNECTING, and the error code."""
        eventually(lambda: self.state() != "CONNECTING", 30, self.describe)
        return self.state(), self.describe().get("ConnectionErrorCode")

    def connect(self, error=None):
        self.kms.connect_custom_key_store(**self.named)
        assert self.settled() == ("FAILED" if error else "CONNECTED", error)
        return self

    def disconnect(self):
        self.kms.disconnect_custom_key_store(**self.named)

    def update(self, **changes):
        self.kms.update_custom_key_store(**self.named, **changes)

    def delete(self):
        self.kms.delete_custom_key_store(**self.named)

    def key(self, **more):
        """The metadata of a new key."""
        if self.type == "EXTERNAL_KEY_STORE":
            more.setdefault("XksKeyId", str(uuid.uuid4()))
        return self.kms.create_key(**self.named | {"Origin": self.type} | more)["KeyMetadata"]


def encrypt(kms, key, plaintext=b"secret", **more):
    return kms.encrypt(KeyId=key["Arn"], Plaintext=plaintext, **more)["CiphertextBlob"]


def decrypt(kms, blob, **more):
    return kms.decrypt(CiphertextBlob=blob, **more)["Plaintext"]

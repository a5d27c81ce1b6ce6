"""`keystead xks serve`, with a client that is written from AWS's specification."""

import base64
import contextlib
import hmac
import os
import pathlib
import re
import signal
import subprocess
import time

import pytest
import trustme
import urllib3
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from support.expect import ABSENT_ID, refused_saying
from support.key_stores import ENDPOINT, Store, decrypt, encrypt, external
from support.node import Process, binary, eventually, serving
from support.people import iam_of, new_user
from support.policies import allow
from support.ports import take
from support.walk_world import EXTERNAL, MAC, MATERIALS, Account
from support.xks_proxy import (
    CDIV,
    CREDENTIALS,
    PARTS,
    STATUS,
    as_json,
    authorization,
    from_json,
    gcm_aad,
    integrity,
)

FIRST, SECOND = CREDENTIALS.items()
PATH, AAD = "/tenant/kms/xks/v1", "additionalAuthenticatedData"
CAUSE = {
    "awsPrincipalArn": "arn:aws:iam::123456789012:role/backup",
    "awsSourceVpc": "vpc-1",
    "kmsKeyArn": f"arn:aws:kms:eu-west-1:123456789012:key/{ABSENT_ID}",
    "kmsOperation": "OneThatAwsAddsLater",
    "kmsRequestId": "request\n1",
}
LONGEST = "A.b_c-" + "9" * 122


class Xks(Process):
    def __init__(self, folder, node, keys, **environment):
        self.file, self.ca_file, pem = (folder / name for name in ("credentials", "ca", "tls"))
        self.file.write_text(" ".join(FIRST))
        authority = trustme.CA()
        authority.cert_pem.write_to_path(self.ca_file)
        issued = authority.issue_cert("127.0.0.1", "proxy.xks.test")
        issued.private_key_and_cert_chain_pem.write_to_path(pem)
        self.arguments = ["--tls-certificate", pem, "--tls-key", pem, "--uri-path", PATH]
        self.arguments += ["--listen", "127.0.0.1:0", *(f"--key={key}" for key in keys)]
        self.environment = node.exports | environment
        self.pool = urllib3.PoolManager(ca_certs=self.ca_file, retries=False)

    def command(self):
        return [binary(), "xks", "--credentials", self.file, *self.arguments]

    def _serves(self):
        self.address = pathlib.Path(self.printed.name).read_text().strip().rpartition(" ")[2]
        return bool(self.address)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.pool.clear()
        assert self.stop() == 0

    def send(self, route, members=None, credential=FIRST, age=0, body=None, sent=None, **signing):
        path = route if route.startswith("/") else f"{PATH}/{route}"
        body = body or as_json({"requestMetadata": CAUSE} | (members or {}))
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age))
        headers = {"X-Amz-Date": date, "Content-Type": "application/json"}
        if credential:
            signed = (self.address, path, date, body)
            headers["Authorization"] = authorization(credential, *signed, **signing)
        url = f"https://{self.address}{path}"
        return self.pool.request("POST", url, body=sent or body, headers=headers)

    def post(self, *request, **how):
        """The members of the response, or the name of the error."""
        reply = self.send(*request, **how)
        assert reply.headers["Content-Type"] == "application/json"
        found = from_json(reply.data)
        if reply.status == 200:
            return found
        assert reply.status == STATUS[found["errorName"]]
        assert re.fullmatch("[ -~]{1,511}", found["errorMessage"])
        return found["errorName"]

    def encrypt(self, key="main", **members):
        usual = {"plaintext": b"attack at dawn", "encryptionAlgorithm": "AES_GCM"}
        return self.post(f"keys/{key}/encrypt", usual | members)

    def decrypt(self, members, key="main"):
        return self.post(f"keys/{key}/decrypt", {"encryptionAlgorithm": "AES_GCM"} | members)

    def health(self, **how):
        found = self.post("health", **how)
        return found if isinstance(found, str) else found["ekmFleetDetails"][0]["healthStatus"]


@pytest.fixture(scope="module")
def main(server):
    return Account(server).key(MAC + EXTERNAL)


@pytest.fixture
def xks(tmp_path, server, main):
    keys = [f"main={main.id}", main.arn, f"{LONGEST}={Account(server).key(MAC).arn}"]
    with Xks(tmp_path, server, [*keys, f"gone={ABSENT_ID}"]) as xks:
        yield xks


def test_health_and_metadata(xks, main):
    cause = {"kmsRequestId": "1", "kmsOperation": "KmsHealthCheck"}
    health = xks.post("health", {"requestMetadata": cause})
    assert health.pop("ekmFleetDetails")[0].keys() == {"id", "model", "healthStatus"}
    assert health.keys() == {"xksProxyFleetSize", "xksProxyVendor", "xksProxyModel", "ekmVendor"}
    assert all(health.values())
    fit = {"keySpec": "AES_256", "keyUsage": ["ENCRYPT", "DECRYPT"], "keyStatus": "ENABLED"}
    for name in ("main", main.id, LONGEST):
        assert xks.post(f"keys/{name}/metadata") == fit
    for path, status in [(f"{PATH}/health", 405), ("/healthz", 200)]:
        assert xks.pool.request("GET", f"https://{xks.address}{path}").status == status


def test_it_is_the_documented_aes_gcm(xks, main):
    for length, aad in [(1, b""), (32, b"context"), (4300, os.urandom(8192))]:
        text, bound = os.urandom(length), {AAD: aad} if aad else {}
        made = xks.encrypt(plaintext=text, **bound, **{f"{CDIV}Algorithm": "SHA_256"})
        assert made.pop(CDIV) == integrity(aad, made)
        metadata, iv, ciphertext, tag = parts = [made[name] for name in PARTS]
        assert list(map(len, parts)) == [20, 12, length, 16]
        assert xks.decrypt(made | bound) == {"plaintext": text}
        key = hmac.digest(MATERIALS[main.id], b"keystead.v1.xks\0" + metadata, "sha256")
        assert AESGCM(key).decrypt(iv, ciphertext + tag, gcm_aad(aad, metadata)) == text
    one, other = xks.encrypt(), xks.encrypt()
    assert one.keys() == set(PARTS)
    assert all(one[name] != other[name] for name in PARTS)
    eventually(lambda: xks.output().count(r"request\n1") == 8, 10, xks.output)
    for secret in (FIRST[1], "attack at dawn", base64.b64encode(b"attack at dawn").decode()):
        assert secret not in xks.output()


def test_requests_that_are_refused(xks):
    made = xks.encrypt(**{AAD: b"context"}) | {AAD: b"context"}
    answers = {
        "InvalidCiphertextException": [
            *(xks.decrypt(made | {name: bytes(len(part))}) for name, part in made.items()),
            *(xks.decrypt(made | {name: None}) for name in (AAD, "ciphertextMetadata")),
            xks.decrypt(made | {"initializationVector": bytes(16)}),
            xks.decrypt(made, LONGEST),
        ],
        "ValidationException": [
            xks.decrypt(made | {"initializationVector": bytes(13)}),
            xks.decrypt(made | {"authenticationTag": bytes(15)}),
            xks.decrypt(made | {"ciphertextMetadata": bytes(21)}),
            xks.encrypt(LONGEST + "x"),
            xks.encrypt(encryptionAlgorithm="AES_CBC"),
            xks.encrypt(**{f"{CDIV}Algorithm": "MD5"}),
            *(xks.encrypt(plaintext=wrong) for wrong in (None, 7, "?")),
            xks.encrypt(requestMetadata=CAUSE | {"kmsKeyArn": None}),
            *(xks.post("keys/main/encrypt", body=body) for body in (b"{", b"{}", b"[" * 9000)),
        ],
        "UnsupportedOperationException": [
            xks.encrypt(plaintext=bytes(4301)),
            xks.encrypt(**{AAD: bytes(8193)}),
        ],
        "KeyNotFoundException": [xks.encrypt("unknown"), xks.post("keys/gone/metadata")],
        "InvalidUriPathException": map(xks.post, ["/kms/xks/v1/health", "keys/main/sign", "keys"]),
        "AuthenticationFailedException": [
            *(xks.health(credential=wrong) for wrong in (None, SECOND, (FIRST[0], SECOND[1]))),
            xks.health(credential=(SECOND[0], FIRST[1])),
            xks.health(age=360),
            xks.health(scope="us-east-1/kms"),
            xks.health(sent=as_json({"requestMetadata": CAUSE, "added": 1})),
        ],
    }
    for name, found in answers.items():
        assert {str(answer) for answer in found} == {name}


def test_secrets_of_every_length_are_read_again_at_sighup(xks):
    new = [("ASIA" + "A" * (16 + n % 11), ("a/+=" * 16)[:n]) for n in range(40, 65)]
    lines = ["# as Notepad saves it", "", *(f' {id}\t"{secret}" ' for id, secret in new)]
    xks.file.write_text("\n".join(lines), encoding="utf-8-sig", newline="\r\n")
    xks.process.send_signal(signal.SIGHUP)
    eventually(lambda: xks.health() == "AuthenticationFailedException", 10, xks.output)
    xks.file.write_text("half a line")
    xks.process.send_signal(signal.SIGHUP)
    eventually(lambda: "the former ones stay" in xks.output(), 10, xks.output)
    for credential in new:
        assert xks.health(credential=credential, scope="ap-south-2/kms-xks-proxy") == "ACTIVE"


def test_what_is_revoked_stops_at_once(tmp_path, server):
    key, other = Account(server).key(MAC), Account(server).key(MAC)
    user = new_user(server, allow(["kms:GenerateMac", "kms:DescribeKey"], key.arn))
    profile, iam = tmp_path / "profile", iam_of(server)
    saved = "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n"
    profile.write_text(saved.format(*user.access_key))
    environment = {"AWS_ACCESS_KEY_ID": "", "AWS_SHARED_CREDENTIALS_FILE": str(profile)}
    with Xks(tmp_path, server, [f"main={key.id}", f"other={other.id}"], **environment) as xks:
        made = xks.encrypt()
        assert xks.encrypt("other") == "AccessDeniedException"
        for state in ("Disabled", "PendingDeletion"):
            key.become(state)
            assert xks.encrypt() == xks.decrypt(made) == "InvalidStateException"
            assert xks.post("keys/main/metadata")["keyStatus"] == "DISABLED"
        key.become("Enabled")
        iam.delete_access_key(UserName=user.name, AccessKeyId=user.access_key[0])
        assert (xks.decrypt(made), xks.health()) == ("InternalException", "UNAVAILABLE")
        new = iam.create_access_key(UserName=user.name)["AccessKey"]
        profile.write_text(saved.format(new["AccessKeyId"], new["SecretAccessKey"]))
        assert xks.decrypt(made) == {"plaintext": b"attack at dawn"}


def test_it_starts_before_the_cluster(tmp_path):
    listen = {"clients": f"127.0.0.1:{take(1)[0]}"}
    with contextlib.ExitStack() as stack:
        settings = {"listen": listen, "request_quota": [{"symmetric": 2}]}
        server = stack.enter_context(serving(tmp_path, settings))
        keys = [f"main={Account(server).key(MAC).id}", f"wrong={Account(server).key().id}"]
        assert server.stop() == 0
        xks = stack.enter_context(Xks(tmp_path, server, keys))
        assert (xks.encrypt(), xks.health()) == ("DependencyTimeoutException", "UNAVAILABLE")
        server.start()
        assert (xks.encrypt("wrong"), xks.health()) == ("InvalidKeyUsageException", "ACTIVE")
        assert xks.post("keys/wrong/metadata")["keySpec"] != "AES_256"
        assert "ThrottlingException" in (xks.encrypt() for _ in range(200))


def test_starts_that_are_refused(tmp_path, server, main):
    file, right, key = tmp_path / "credentials", " ".join(FIRST), f"--key={main.id}"
    for words, text, *arguments in [
        ("HMAC_256", right, f"--key={Account(server).key().id}", "--listen=127.0.0.1:0"),
        ("an alias may point", right, "--key=alias/main"),
        ("1 to 128 letters", right, f"--key=a/b={main.id}"),
        ("used twice", right, key, key, "--listen=127.0.0.1:0"),
        ("--allow-plain-http", right, key, "--listen=0.0.0.0:0"),
        ("/kms/xks/v1", right, key, "--uri-path=/prefix"),
        ("line 2: a secret has", f"\n{right}{'f' * 22}", key, "--listen=127.0.0.1:0"),
        ("is empty", "", key, "--listen=127.0.0.1:0"),
    ]:
        file.write_text(text)
        command = [binary(), "xks", "--credentials", file, *arguments]
        done = subprocess.run(command, env=server.shell(), capture_output=True, timeout=30)
        assert done.returncode != 0
        assert words in done.stderr.decode()
        assert FIRST[1] not in done.stderr.decode()


def test_as_the_external_key_store_of_another_keystead(tmp_path, xks, main):
    where = {"endpoint": ENDPOINT, "address": xks.address, "ca_file": str(xks.ca_file)}
    with serving(tmp_path, {"xks_proxy": [where | {"accounts": "*", "timeout": "5s"}]}) as other:
        kms = other.client()
        key = Store(kms, external(XksProxyUriPath=PATH)).connect().key(XksKeyId="main")
        blob = encrypt(kms, key, bytes(4096))
        main.become("Disabled")
        with refused_saying("KMSInvalidStateException", "the external key is disabled"):
            decrypt(kms, blob)
        main.become("Enabled")
        assert decrypt(kms, blob) == bytes(4096)

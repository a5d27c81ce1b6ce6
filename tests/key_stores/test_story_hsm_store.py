"""Key stores in a PKCS#11 token, for which SoftHSM stands."""

import concurrent.futures
import datetime
import json
import os
import re
import shutil
import signal
import subprocess
import uuid

import pytest
from botocore.exceptions import ClientError
from support.expect import refused, refused_saying
from support.key_stores import Store, decrypt, encrypt
from support.node import ACCOUNT, OTHER_ACCOUNT, Node, Server, eventually, serving
from support.policies import policy, statement, text_of

MODULE = "/usr/lib/softhsm/libsofthsm2.so"
PIN, ANCHOR = "the-right-pin", "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
MAIN, TWIN, OTHER, ABSENT, BROKEN, FOREIGN = (f"cluster-{letter * 11}" for letter in "abcdef")
ENTRY = {"cluster_id": MAIN, "module": MODULE, "token": "main", "accounts": [ACCOUNT]}
UNUSABLE = "KMSInvalidStateException"

pytestmark = pytest.mark.skipif(not os.path.exists(MODULE), reason="SoftHSM is not installed")


class Tokens:
    def __init__(self, folder):
        self.folder, self.configuration = folder / "tokens", folder / "softhsm2.conf"
        self.folder.mkdir()
        self.configuration.write_text(f"directories.tokendir = {self.folder}\n")
        self.environment = {"SOFTHSM2_CONF": str(self.configuration)}
        for label in ("main", "other"):
            self.run("softhsm2-util", "--init-token", "--free", "--label", label, "--so-pin", PIN)

    def run(self, *command):
        environment = os.environ | self.environment
        return subprocess.check_output([*command, "--pin", PIN], env=environment, text=True)

    def tool(self, *arguments):
        return self.run("pkcs11-tool", "--module", MODULE, "--token-label", "main", *arguments)

    def objects(self):
        return self.tool("--list-objects")

    def is_empty(self):
        """The tool can fail while the node writes to the token."""
        try:
            return not self.objects()
        except subprocess.CalledProcessError:
            return False


@pytest.fixture
def tokens(tmp_path):
    return Tokens(tmp_path)


@pytest.fixture
def server(tmp_path, tokens, clock):
    anchor = tmp_path / "anchor.pem"
    anchor.write_text(ANCHOR, encoding="utf-8-sig", newline="\r\n")
    entries = [
        {"trust_anchor_file": str(anchor)},
        {"cluster_id": TWIN},
        {"cluster_id": OTHER, "token": "other"},
        {"cluster_id": ABSENT, "token": "absent"},
        {"cluster_id": BROKEN, "module": str(tmp_path / "none.so")},
        {"cluster_id": FOREIGN, "accounts": [OTHER_ACCOUNT]},
    ]
    environment = tokens.environment | {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
    with serving(tmp_path, {"hsm": [ENTRY | entry for entry in entries]}, environment) as server:
        yield server
        assert PIN not in server.output() + (tmp_path / "audit.json").read_text()


@pytest.fixture
def kms(server):
    return server.client()


def new_store(kms, cluster=MAIN, **more):
    named = {"CustomKeyStoreName": str(uuid.uuid4()), "CloudHsmClusterId": cluster}
    return Store(kms, named | {"KeyStorePassword": PIN, "TrustAnchorCertificate": ANCHOR} | more)


def workers(server):
    """The living processes that have sessions for the node."""
    command = ["pgrep", "--parent", str(server.process.pid), "--full", "hsm-worker"]
    return {int(pid) for pid in subprocess.run(command, capture_output=True).stdout.split()}


def send(pids, number):
    assert pids
    for pid in pids:
        os.kill(pid, number)


def outcome(kms, blob):
    try:
        return decrypt(kms, blob).decode()
    except ClientError as error:
        return f"{error.response['Error']['Code']}: {error.response['Error']['Message']}"


def await_outcome(kms, blob, start):
    eventually(lambda: outcome(kms, blob).startswith(start), 20, lambda: outcome(kms, blob))


def test_from_creation_to_deletion(server, kms, tokens, clock):
    store = new_store(kms).connect()
    entry = store.describe()
    assert (entry["CloudHsmClusterId"], entry["TrustAnchorCertificate"]) == (MAIN, ANCHOR)
    assert entry["CustomKeyStoreType"] == "AWS_CLOUDHSM"
    key, later = store.key(), store.key()
    assert (key["Origin"], key["CloudHsmClusterId"]) == ("AWS_CLOUDHSM", MAIN)
    assert f"keystead/{store.id}/{key['KeyId']}" in tokens.objects()
    assert tokens.objects().count("always sensitive, never extractable, local") == 2
    texts = [os.urandom(length) for length in (*range(1, 20), 4096)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        blobs = list(pool.map(lambda text: encrypt(kms, key, text), texts))
    with refused("InvalidCiphertextException"):
        decrypt(kms, blobs[0], EncryptionContext={"another": "context"})
    random = kms.generate_random(**store.named, NumberOfBytes=1024)["Plaintext"]
    assert (len(random), len(set(random)) > 200) == (1024, True)

    assert server.stop() == 0
    kms = store.kms = server.start().client()
    assert [decrypt(kms, blob) for blob in blobs] == texts

    kms.schedule_key_deletion(KeyId=key["KeyId"], PendingWindowInDays=7)
    kms.schedule_key_deletion(KeyId=later["KeyId"], PendingWindowInDays=9)
    clock.set(datetime.timedelta(days=8))
    eventually(lambda: key["KeyId"] not in tokens.objects(), 30, tokens.objects)
    store.disconnect()
    eventually(lambda: not workers(server), 10, lambda: "a session is left")
    with refused("CustomKeyStoreInvalidStateException"):
        kms.generate_random(**store.named, NumberOfBytes=1)
    clock.set(datetime.timedelta(days=10))
    eventually(lambda: not kms.list_keys()["Keys"], 30, kms.list_keys)
    assert later["KeyId"] in tokens.objects()
    store.connect()
    eventually(tokens.is_empty, 30, tokens.objects)
    store.disconnect()
    store.delete()


def test_stores_that_are_refused(server, kms):
    with refused("IncorrectTrustAnchorException"):
        new_store(kms, TrustAnchorCertificate="another")
    with refused_saying("ValidationException", "XksProxyUriPath"):
        new_store(kms, XksProxyUriPath="/kms/xks/v1")
    new_store(kms)
    for cluster, code in [
        (MAIN, "InUse"),
        (ABSENT, "NotActive"),
        (BROKEN, "InvalidConfiguration"),
        (FOREIGN, "NotFound"),
    ]:
        with refused(f"CloudHsmCluster{code}Exception") as caught:
            new_store(kms, cluster)
        assert "none.so" not in str(caught.value)
    eventually(lambda: "none.so" in server.output(), 10, server.output)


def test_a_wrong_pin_also_while_another_store_is_logged_in(kms):
    blob = encrypt(kms, new_store(kms).connect().key())
    store = new_store(kms, TWIN, KeyStorePassword="a-wrong-pin")
    store.connect(error="INVALID_CREDENTIALS").disconnect()
    assert decrypt(kms, blob) == b"secret"
    store.update(KeyStorePassword=PIN)
    store.connect()
    with refused("CustomKeyStoreInvalidStateException"):
        store.update(KeyStorePassword=PIN)


def test_a_pin_that_changed_is_tried_once(server, kms, tokens, tmp_path):
    store = new_store(kms).connect()
    blob = encrypt(kms, store.key())
    shutil.copytree(tokens.folder, tmp_path / "before")
    tokens.tool("--change-pin", "--new-pin", "another-pin")
    send(workers(server), signal.SIGKILL)
    await_outcome(kms, blob, f"{UNUSABLE}: The HSM rejects")
    # A second try would now succeed.
    shutil.copytree(tmp_path / "before", tokens.folder, dirs_exist_ok=True)
    with pytest.raises(AssertionError):
        eventually(lambda: outcome(kms, blob) == "secret", 1.5, str)
    store.disconnect()
    store.connect(error="INVALID_CREDENTIALS").disconnect()
    store.update(KeyStorePassword=PIN)
    assert decrypt(store.connect().kms, blob) == b"secret"


def test_a_restored_cluster_destroys_no_key_of_the_original(server, kms, tokens, clock, tmp_path):
    store, backup = new_store(kms).connect(), tmp_path / "backup"
    old = store.key()["KeyId"]
    server.run("backup", "create", backup).check_returncode()
    assert server.stop() == 0
    shutil.rmtree(tmp_path / "data")
    server.run("backup", "restore", backup, "--yes").check_returncode()
    kms = store.kms = server.start().client()
    new = store.key()["KeyId"]
    kms.schedule_key_deletion(KeyId=old, PendingWindowInDays=7)
    kms.schedule_key_deletion(KeyId=new, PendingWindowInDays=9)
    clock.set(datetime.timedelta(days=8))
    eventually(lambda: len(kms.list_keys()["Keys"]) == 1, 30, kms.list_keys)
    clock.set(datetime.timedelta(days=10))
    eventually(lambda: new not in tokens.objects(), 30, tokens.objects)
    assert old in tokens.objects()


def test_a_store_moves_only_to_a_token_with_its_keys(kms):
    store = new_store(kms).connect()
    blob = encrypt(kms, store.key())
    store.disconnect()
    with refused("CloudHsmClusterNotRelatedException"):
        store.update(CloudHsmClusterId=OTHER)
    store.update(CloudHsmClusterId=TWIN)
    assert decrypt(store.connect().kms, blob) == b"secret"


def test_a_key_that_is_refused_or_repeated_leaves_nothing_in_the_token(server, kms, tokens):
    store = new_store(kms).connect()
    with refused("MalformedPolicyDocumentException"):
        store.key(Policy=text_of(policy(statement(Action="kms:Encrypt"))))
    assert not tokens.objects()
    same = {"headers": {"amz-sdk-invocation-id": str(uuid.uuid4())}}
    for _ in range(2):
        reply = server.call("CreateKey", store.named | {"Origin": store.type}, **same)
    assert tokens.objects().count("keystead/") == 1
    assert decrypt(kms, encrypt(kms, reply.body["KeyMetadata"])) == b"secret"


def test_sessions_that_die_and_a_token_that_is_removed(server, kms, tokens, tmp_path):
    store, second = new_store(kms).connect(), new_store(kms, OTHER)
    key, ordinary = store.key(), encrypt(kms, kms.create_key()["KeyMetadata"])
    blob = encrypt(kms, key)
    send(workers(server), signal.SIGKILL)
    assert decrypt(kms, blob) == b"secret"
    away = tokens.folder.rename(tmp_path / "away")
    tokens.folder.mkdir()
    await_outcome(kms, blob, f"{UNUSABLE}: The HSM is not present")
    with refused("CustomKeyStoreInvalidStateException"):
        store.key()
    second.connect(error="INSUFFICIENT_CLOUDHSM_HSMS")
    assert decrypt(kms, ordinary) == b"secret"
    away.rename(tokens.folder)
    await_outcome(kms, blob, "secret")
    [label] = re.findall(r"keystead/\S+", tokens.objects())
    tokens.tool("--delete-object", "--type", "secrkey", "--label", label)
    await_outcome(kms, blob, f"{UNUSABLE}: The HSM does not have the key")


@pytest.mark.slow
def test_a_token_that_hangs_holds_up_no_other_key(server, kms, tokens):
    blob, third = encrypt(kms, new_store(kms).connect().key()), new_store(kms, TWIN)
    hanging = workers(server)
    others = [kms.create_key()["KeyMetadata"], new_store(kms, OTHER).connect().key()]
    # Sessions stop answering, and the module hangs when it is loaded again.
    send(hanging, signal.SIGSTOP)
    saved = tokens.configuration.rename(tokens.configuration.with_suffix(".saved"))
    os.mkfifo(tokens.configuration)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(outcome, kms, blob) for _ in range(4)]
        for key in others:
            assert decrypt(kms, encrypt(kms, key)) == b"secret"
        assert not any(call.done() for call in calls)
        third.connect(error="NETWORK_ERRORS")
    assert {call.result() for call in calls} == {f"{UNUSABLE}: The HSM did not answer in time."}
    eventually(lambda: not hanging & workers(server), 10, lambda: "it still hangs")
    saved.rename(tokens.configuration)
    await_outcome(kms, blob, "secret")


PROXY = {"endpoint": "https://proxy.xks.test", "accounts": "*"}


@pytest.mark.parametrize(
    "settings, words",
    [
        ({"hsm": [ENTRY | {"cluster_id": "cluster-1"}]}, "11 to 16 letters"),
        ({"hsm": [ENTRY | {"accounts": ["me"]}]}, "hsm.accounts"),
        ({"hsm": [ENTRY | {"timeout": "1h"}]}, "between 10ms and 5s"),
        ({"hsm": [ENTRY, ENTRY]}, "is set twice"),
        ({"hsm": ENTRY}, "write [[hsm]]"),
        ({"xks_proxy": [{"endpoint": PROXY["endpoint"]}]}, "xks_proxy.accounts is missing"),
        ({"xks_proxy": [PROXY | {"endpoint": "https://a.test:8443"}]}, "a port goes into"),
        ({"xks_proxy": [PROXY | {"endpoint": "http://a.test"}]}, "must be https://"),
        ({"xks_proxy": [PROXY | {"address": "a.test:99999"}]}, "HOST:PORT"),
        ({"xks_proxy": [PROXY | {"ca_file": __file__}]}, "xks_proxy.ca_file"),
        ({"attestation": {"ca_file": __file__}}, "attestation.ca_file"),
    ],
)
def test_settings_that_are_refused(tmp_path, settings, words):
    done = Server(tmp_path, settings).configure().run("config", "check")
    assert done.returncode == 1
    assert words in done.stderr


def test_a_fixed_id_cannot_destroy_the_key_that_has_it(tmp_path, tokens):
    settings = (f"{name} = {json.dumps(value)}" for name, value in ENTRY.items())
    (tmp_path / "hsm.toml").write_text("\n".join(["[[hsm]]", *settings]))
    dev = Node(["--ephemeral", "--config", tmp_path / "hsm.toml"], tokens.environment).start()
    try:
        store = new_store(dev.client()).connect()
        key, before = store.key(), tokens.objects()
        with refused("TagException"):
            store.key(Tags=[{"TagKey": "_custom_id_", "TagValue": key["KeyId"]}])
        assert tokens.objects() == before
    finally:
        dev.stop()

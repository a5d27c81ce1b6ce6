"""Seals and key stores in tokens that differ from SoftHSM. `vendor_token.c` imitates them."""

import datetime
import json
import os
import pathlib
import re
import subprocess

import pytest
from key_stores.test_story_hsm_store import ENTRY, MODULE, PIN, TWIN, Tokens, new_store
from support.expect import refused_saying
from support.key_stores import decrypt, encrypt
from support.node import ACCOUNT, Server, eventually, serving

CLOUDHSM = ["only-read-write", "overwrites-iv", "few-attributes"]
# The habits of each token, and the length of its IVs.
WORKING = {
    "cloudhsm": (CLOUDHSM, 12),
    "luna": (["appends-16"], 16),
    "luna-with-a-short-iv": (["appends-12"], 12),
    "ignores-the-iv": (["appends-16", "ignores-iv"], 16),
    "reports-no-login": (["reports-no-login"], 12),
}

pytestmark = pytest.mark.skipif(not os.path.exists(MODULE), reason="SoftHSM is not installed")


class Vendor(Tokens):
    def __init__(self, folder):
        super().__init__(folder)
        module, pin, self.habits = folder / "token.so", folder / "pin", folder / "habits"
        self.habits.mkdir()
        pin.write_text(PIN)
        source = pathlib.Path(__file__).with_name("vendor_token.c")
        defined = {"MODULE": MODULE, "HABITS": str(self.habits)}
        flags = [f"-D{name}={json.dumps(value)}" for name, value in defined.items()]
        subprocess.run(["cc", "-shared", "-fPIC", *flags, "-o", module, source, "-ldl"], check=True)
        self.store = {"hsm": [ENTRY | {"module": str(module)}]}
        seal = {"module": str(module), "token": "main", "key": "seal", "pin_file": str(pin)}
        self.seal = {"seal": {"path": []} | {f"pkcs11_{name}": seal[name] for name in seal}}

    def adopt(self, *habits):
        for habit in habits:
            (self.habits / habit).touch()


@pytest.fixture
def token(tmp_path):
    return Vendor(tmp_path)


@pytest.mark.parametrize("habits, iv_length", WORKING.values(), ids=WORKING)
def test_the_token_is_the_only_seal_and_has_a_key_store(tmp_path, token, habits, iv_length):
    token.adopt(*habits)
    with serving(tmp_path, token.seal | token.store, token.environment) as server:
        kms = server.client()
        key, texts = new_store(kms).connect().key(), [b"x", os.urandom(16), os.urandom(4096)]
        blobs = [encrypt(kms, key, text) for text in texts]
        assert {blob[52] for blob in blobs} == {iv_length}
        assert server.stop() == 0
        kms = server.start().client()
        assert [decrypt(kms, blob) for blob in blobs] == texts
    assert re.findall("Usage: +(.*)", token.objects()) == ["encrypt, decrypt"] * 2


@pytest.mark.parametrize("habit", ["appends-16", "write-protected"])
def test_a_token_that_changes_its_mode_opens_what_it_encrypted(tmp_path, token, habit):
    with serving(tmp_path, token.seal | token.store, token.environment) as server:
        key = new_store(server.client()).connect().key()
        blob = encrypt(server.client(), key)
        assert server.stop() == 0
        token.adopt(habit)
        kms = server.start().client()
        assert decrypt(kms, blob) == decrypt(kms, encrypt(kms, key)) == b"secret"


@pytest.mark.parametrize(
    "habits, mechanism",
    [
        (["no-gcm"], "CKM_AES_GCM"),
        (["rejects-every-iv"], "CKM_AES_GCM"),
        (["appends-16", "keeps-iv"], "CKM_AES_GCM"),
        (["appends-16", "keeps-iv", "ignores-iv"], "CKM_AES_GCM"),
        (["no-key-generation"], "CKM_AES_KEY_GEN"),
    ],
)
def test_a_token_that_cannot_encrypt_gets_no_key(tmp_path, token, habits, mechanism):
    token.adopt(*habits)
    with serving(tmp_path, token.store, token.environment) as server:
        store = new_store(server.client()).connect()
        with refused_saying("CustomKeyStoreInvalidStateException", mechanism):
            store.key()
        assert store.kms.list_keys()["Keys"] == []
    sealed = Server(tmp_path / "sealed", token.seal, token.environment).configure()
    done = sealed.run("cluster", "init", "--account", ACCOUNT)
    assert done.returncode != 0
    assert mechanism in done.stderr
    assert not token.objects()


def test_a_key_cannot_be_changed(tmp_path, token):
    with serving(tmp_path, token.store, token.environment) as server:
        new_store(server.client()).connect().key()
    [label] = re.findall(r"keystead/\S+", token.objects())
    change = ["pkcs11-tool", "--module", MODULE, "--token-label", "main", "--pin", PIN]
    change += ["--set-id", "01", "--type", "secrkey", "--label", label]
    done = subprocess.run(change, env=os.environ | token.environment, capture_output=True)
    assert b"C_SetAttributeValue" in done.stderr


def test_a_session_that_lost_its_login_still_destroys_the_key(tmp_path, token, clock):
    environment = token.environment | {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
    with serving(tmp_path, token.store, environment) as server:
        kms = server.client()
        key = new_store(kms).connect().key()
        encrypt(kms, key)
        kms.schedule_key_deletion(KeyId=key["KeyId"], PendingWindowInDays=7)
        token.adopt("loses-login-once")
        clock.set(datetime.timedelta(days=8))
        eventually(lambda: not token.objects(), 30, token.objects)
        assert not list(token.habits.iterdir()), "the session has kept its login"


def test_a_pin_with_a_user(tmp_path, token):
    longest, short = "p" * 32, "p" * 24
    token.tool("--change-pin", "--new-pin", f"kmsuser:{longest}")
    other = ["pkcs11-tool", "--module", MODULE, "--token-label", "other"]
    token.run(*other, "--change-pin", "--new-pin", f"kmsuser:{short}")
    entries = [ENTRY, ENTRY | {"cluster_id": TWIN, "token": "other"}]
    with serving(tmp_path, {"hsm": entries}, token.environment) as server:
        kms = server.client()
        earlier = encrypt(
            kms, new_store(kms, TWIN, KeyStorePassword=f"kmsuser:{short}").connect().key()
        )
        assert server.stop() == 0
        server.settings["hsm"] = [entry | {"user": "kmsuser"} for entry in entries]
        kms = server.configure().start().client()
        key = new_store(kms, KeyStorePassword=longest).connect().key()
        assert decrypt(kms, earlier) == decrypt(kms, encrypt(kms, key)) == b"secret"
        assert short not in server.output()


@pytest.mark.parametrize("user", ["", f"kmsuser:{PIN}"])
def test_a_user_that_is_refused(tmp_path, user):
    done = Server(tmp_path, {"hsm": [ENTRY | {"user": user}]}).configure().run("config", "check")
    assert done.returncode == 1
    assert "hsm.user must be a name" in done.stderr
    assert PIN not in done.stderr

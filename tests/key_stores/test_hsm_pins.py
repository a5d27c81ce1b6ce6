"""Wrong PINs of one account do not lock the others out of a shared token."""

import contextlib
import datetime
import json
import os
import pathlib
import signal
import subprocess

import pytest
from botocore.exceptions import ClientError
from key_stores.test_story_hsm_store import (
    ENTRY,
    MAIN,
    MODULE,
    OTHER,
    PIN,
    TWIN,
    Tokens,
    new_store,
    send,
    workers,
)
from support.key_stores import decrypt, encrypt
from support.node import ACCOUNT, OTHER_ACCOUNT, Node

WRONG, REFUSED = ("FAILED", "INVALID_CREDENTIALS"), ("FAILED", "USER_LOCKED_OUT")
CONNECTED = ("CONNECTED", None)

pytestmark = pytest.mark.skipif(not os.path.exists(MODULE), reason="SoftHSM is not installed")


@contextlib.contextmanager
def sharing(folder, tries, twin=None, **environment):
    """A node with two accounts, and a token that locks itself after so many wrong PINs."""
    module, source = folder / "token.so", pathlib.Path(__file__).with_name("counting_token.c")
    defined = {"TRIES": tries, "MODULE": MODULE, "COUNTER": str(folder / "wrong-pins")}
    flags = [f"-D{name}={json.dumps(value)}" for name, value in defined.items()]
    subprocess.run(["cc", "-shared", "-fPIC", *flags, "-o", module, source, "-ldl"], check=True)
    shared = ENTRY | {"module": str(module), "accounts": "*"}
    entries = [shared, shared | {"cluster_id": TWIN} | (twin or {})]
    entries.append(ENTRY | {"cluster_id": OTHER, "token": "other", "accounts": "*"})
    with (folder / "hsm.toml").open("w") as file:
        for entry in entries:
            lines = (f"{name} = {json.dumps(value)}" for name, value in entry.items())
            print("[[hsm]]", *lines, sep="\n", file=file)
    arguments = ["--ephemeral", "--config", folder / "hsm.toml"]
    arguments += ["--account", f"{ACCOUNT}:test:test"]
    arguments += ["--account", f"{OTHER_ACCOUNT}:other:other-secret"]
    node = Node(arguments, Tokens(folder).environment | environment).start()
    try:
        yield node, node.client(), node.client(account=OTHER_ACCOUNT)
    finally:
        assert node.stop() == 0


def attempt(store, pin):
    store.update(KeyStorePassword=pin)
    store.kms.connect_custom_key_store(**store.named)
    result = store.settled()
    store.disconnect()
    return result


def guess(kms, count):
    """Each time with a new store, under both names of the token."""
    results = []
    for number in range(count):
        store = new_store(kms, (MAIN, TWIN)[number % 2])
        results.append(attempt(store, f"wrong-pin-{number}"))
        store.delete()
    return results


def test_a_connected_store_can_log_in_again(tmp_path):
    with sharing(tmp_path, tries=3) as (node, owner, careless):
        blob = encrypt(owner, new_store(owner).connect().key())
        results = guess(careless, 5)
        send(workers(node), signal.SIGKILL)
        assert decrypt(owner, blob) == b"secret"
        assert results == [WRONG] * 3 + [REFUSED] * 2
        assert "three wrong passwords" in node.output()


def test_a_disconnected_store_can_connect_again(tmp_path):
    with sharing(tmp_path, tries=3) as (_, owner, careless):
        store = new_store(owner).connect()
        blob = encrypt(owner, store.key())
        store.disconnect()
        results = guess(careless, 3)
        assert decrypt(store.connect().kms, blob) == b"secret"
        assert results == [WRONG, REFUSED, REFUSED]
        # That login has reset the token's count.
        assert attempt(new_store(careless), PIN) == CONNECTED


def test_the_login_of_another_user_allows_no_further_try(tmp_path):
    with sharing(tmp_path, tries=5, twin={"user": "second"}) as (_, owner, careless):
        new_store(owner).connect()
        store = new_store(careless, TWIN)
        assert [attempt(store, f"wrong-pin-{number}") for number in range(2)] == [WRONG, REFUSED]


def test_a_move_to_the_token_is_a_try(tmp_path):
    with sharing(tmp_path, tries=3) as (_, owner, careless):
        store, moving = new_store(owner).connect(), new_store(careless, OTHER).connect()
        for each in (store, moving):
            each.key()
            each.disconnect()
        for number in range(3):
            with pytest.raises(ClientError, match="CloudHsmClusterInvalidConfiguration"):
                moving.update(CloudHsmClusterId=MAIN, KeyStorePassword=f"wrong-pin-{number}")
        store.connect()


def test_an_account_can_create_its_first_store(tmp_path):
    with sharing(tmp_path, tries=5) as (_, owner, careless):
        results = guess(careless, 5)
        new_store(owner).connect()
        assert results == [WRONG] * 3 + [REFUSED] * 2


@pytest.mark.slow
def test_an_account_may_try_again_after_an_hour(tmp_path, clock):
    with sharing(tmp_path, tries=3, KEYSTEAD_TEST_CLOCK=str(clock.file)) as (_, owner, careless):
        new_store(owner).connect()
        guess(careless, 3)
        store = new_store(careless)
        assert attempt(store, PIN) == REFUSED
        clock.set(datetime.timedelta(minutes=61))
        assert attempt(store, PIN) == CONNECTED

"""External key stores with boto3: their life, their keys and their rules."""

import json
import re
import threading
import uuid

import pytest
from api.test_walk import audit_line
from support.expect import EMPTY, pages, refused, refused_saying
from support.key_stores import (
    ENDPOINT,
    FIRST,
    HASTY,
    RESERVED,
    SECOND,
    SERVICE,
    Store,
    decrypt,
    encrypt,
    external,
)
from support.node import ACCOUNT, OTHER_ACCOUNT

WRONG_STATE = "CustomKeyStoreInvalidStateException"
VPC = {"XksProxyConnectivity": "VPC_ENDPOINT_SERVICE", "XksProxyVpcEndpointServiceName": SERVICE}


@pytest.fixture
def kms(store_node):
    return store_node.client()


@pytest.fixture
def store(kms):
    return Store(kms).connect()


def state(kms, key):
    found = kms.describe_key(KeyId=key["KeyId"])["KeyMetadata"]
    assert found["Enabled"] == (found["KeyState"] == "Enabled")
    return found["KeyState"]


def test_from_creation_to_deletion(kms, backends):
    store = Store(kms)
    assert re.fullmatch("cks-[0-9a-f]{17}", store.id)
    entry = store.describe()
    assert entry.pop("CreationDate")
    assert entry == store.named | {
        "CustomKeyStoreName": store.name,
        "CustomKeyStoreType": "EXTERNAL_KEY_STORE",
        "ConnectionState": "DISCONNECTED",
        "XksProxyConfiguration": {
            "Connectivity": "PUBLIC_ENDPOINT",
            "AccessKeyId": FIRST["AccessKeyId"],
            "UriEndpoint": ENDPOINT,
            "UriPath": f"/{store.name}/kms/xks/v1",
        },
    }
    for call in (store.key, store.disconnect):
        with refused_saying(WRONG_STATE, "is DISCONNECTED"):
            call()
    answer = threading.Event()
    backends.proxy.faults[store.name] = lambda request, reply, last: answer.wait() and reply
    kms.connect_custom_key_store(**store.named)
    for call in (store.key, store.update, store.delete):
        with refused_saying(WRONG_STATE, "is CONNECTING"):
            call()
    answer.set()
    store.connect().connect()
    with refused_saying(WRONG_STATE, "is CONNECTED"):
        store.delete()
    store.disconnect()
    store.delete()
    with refused("CustomKeyStoreNotFoundException"):
        store.describe()
    causes = [sent["requestMetadata"] for sent in backends.proxy.requests[store.name]]
    assert [cause.pop("kmsOperation")[:-14] for cause in causes] == ["Create", "Connect"]
    assert all(cause.keys() == {"kmsRequestId"} for cause in causes)


@pytest.mark.parametrize("name", ["plain-key", "K.e_y-" + "x" * 122])
def test_every_operation_that_uses_a_key(kms, store, name):
    key, ordinary = store.key(XksKeyId=name), kms.create_key()["KeyMetadata"]
    assert (key["Origin"], key["CustomKeyStoreId"]) == ("EXTERNAL_KEY_STORE", store.id)
    assert key["XksKeyConfiguration"] == {"Id": name}
    assert not key.keys() & {"CurrentKeyMaterialId", "CloudHsmClusterId"}
    # More bytes than a proxy takes as additional data.
    context = {"EncryptionContext": {"a": "ü" * 8000}}
    for text in (b"x", b"x" * 4096):
        assert decrypt(kms, encrypt(kms, key, text, **context), **context) == text
    made = kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256")
    assert "KeyMaterialId" not in made
    blob = made["CiphertextBlob"]
    for to in (ordinary, key):
        blob = kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=to["Arn"])["CiphertextBlob"]
        assert decrypt(kms, blob) == made["Plaintext"]
    made = kms.generate_data_key_without_plaintext(KeyId=key["KeyId"], NumberOfBytes=7)
    assert len(decrypt(kms, made["CiphertextBlob"])) == 7


def test_neither_side_can_decrypt_alone(kms, store, backends):
    key = store.key(XksKeyId="both")
    blob = encrypt(kms, key, b"attack at dawn")
    inner = backends.proxy.requests["both"][-1]["plaintext"]
    assert b"attack at dawn" not in inner
    assert inner[-30:] not in blob
    # What the proxy saw is no ciphertext without it, under either header.
    for header in (blob[:52], blob[:1] + b"\x01" + blob[2:36], blob[:1] + b"\x01" + blob[2:52]):
        with refused("InvalidCiphertextException"):
            decrypt(kms, header + inner)
    del backends.proxy.keys["both"]
    with refused_saying("KMSInvalidStateException", "does not decrypt"):
        decrypt(kms, blob)


def test_a_forged_ciphertext_does_not_reach_the_proxy(kms, store, backends):
    blob = encrypt(kms, store.key(XksKeyId="forged"))
    # Bytes 4 to 20 would name another key.
    places = [*range(4), *range(20, len(blob))]
    forged = [blob[:at] + bytes([blob[at] ^ 1]) + blob[at + 1 :] for at in places]
    for wrong in (*forged, blob[:-1], blob + b"x"):
        with refused("InvalidCiphertextException", EMPTY):
            decrypt(kms, wrong)
    with refused("InvalidCiphertextException", EMPTY):
        decrypt(kms, blob, EncryptionContext={"another": "context"})
    assert backends.proxy.requests["forged"][-1]["path"].endswith("/encrypt")


def test_what_the_proxy_and_the_audit_trail_are_told(store_node, kms, store, backends):
    key = store.key(XksKeyId="told")
    made = kms.generate_data_key(KeyId=key["KeyId"], NumberOfBytes=1)
    request_id, sent = made["ResponseMetadata"]["RequestId"], backends.proxy.requests["told"][-1]
    assert sent["headers"]["Host"] == "proxy.xks.test"
    assert sent["requestMetadata"] == {
        "awsPrincipalArn": f"arn:aws:iam::{ACCOUNT}:root",
        "kmsKeyArn": key["Arn"],
        "kmsOperation": "GenerateDataKey",
        "kmsRequestId": request_id,
    }
    data = audit_line(store_node, request_id)["additionalEventData"]
    assert (data["customKeyStoreId"], data["xksKeyId"]) == (store.id, "told")
    assert FIRST["RawSecretAccessKey"] not in store_node.output()


def test_keys_while_the_store_is_disconnected(kms, store):
    keys = used, disabled, enabled, doomed, saved = [store.key() for _ in range(5)]
    blob = encrypt(kms, used)
    kms.disable_key(KeyId=enabled["KeyId"])
    for key in (doomed, saved):
        kms.schedule_key_deletion(KeyId=key["KeyId"])
    store.disconnect()
    with refused("KMSInvalidStateException", f"{used['Arn']} is unavailable."):
        decrypt(kms, blob)
    kms.disable_key(KeyId=disabled["KeyId"])
    kms.enable_key(KeyId=enabled["KeyId"])
    kms.cancel_key_deletion(KeyId=saved["KeyId"])
    assert {state(kms, key) for key in keys if key != doomed} == {"Unavailable"}
    assert state(kms, doomed) == "PendingDeletion"
    with refused("CustomKeyStoreHasCMKsException"):
        store.delete()
    store.connect()
    states = ["Enabled", "Disabled", "Enabled", "PendingDeletion", "Disabled"]
    assert [state(kms, key) for key in keys] == states
    assert decrypt(kms, blob) == b"secret"


def test_updates(kms, store, backends):
    blob = encrypt(kms, store.key(XksKeyId="updated"))
    before = store.describe()
    with refused("XksProxyIncorrectAuthenticationCredentialException"):
        store.update(XksProxyAuthenticationCredential=SECOND | {"RawSecretAccessKey": "w" * 43})
    for changes in (VPC, {"XksProxyUriEndpoint": HASTY}):
        with refused_saying(WRONG_STATE, "needs DISCONNECTED"):
            store.update(**changes)
    assert store.describe() == before
    name, path = "Büro <1>", "/new/kms/xks/v1"
    store.update(
        NewCustomKeyStoreName=name, XksProxyUriPath=path, XksProxyAuthenticationCredential=SECOND
    )
    assert decrypt(kms, blob) == b"secret"
    sent = backends.proxy.requests["updated"][-1]
    assert sent["path"].startswith(path)
    assert SECOND["AccessKeyId"] in sent["headers"]["Authorization"]
    store.disconnect()
    store.update(**VPC, XksProxyVpcEndpointServiceOwner=OTHER_ACCOUNT)
    [entry] = kms.describe_custom_key_stores(CustomKeyStoreName=name)["CustomKeyStores"]
    assert entry["XksProxyConfiguration"]["VpcEndpointServiceName"] == SERVICE
    assert entry["XksProxyConfiguration"]["VpcEndpointServiceOwner"] == OTHER_ACCOUNT
    store.update(XksProxyConnectivity="PUBLIC_ENDPOINT")
    assert "VpcEndpointServiceName" not in store.describe()["XksProxyConfiguration"]
    assert decrypt(store.connect().kms, blob) == b"secret"


def test_stores_that_are_refused(kms):
    first = Store(kms, external(**VPC))
    unknown = VPC | {"XksProxyVpcEndpointServiceName": SERVICE + "2"}
    for code, changes in [
        ("CustomKeyStoreNameInUse", {"CustomKeyStoreName": first.name}),
        ("XksProxyUriInUse", {"XksProxyUriPath": f"/{first.name}/kms/xks/v1"}),
        ("XksProxyUriEndpointInUse", {}),
        ("XksProxyVpcEndpointServiceInUse", VPC),
        ("XksProxyVpcEndpointServiceNotFound", unknown),
        ("XksProxyVpcEndpointServiceInvalidConfiguration", VPC | {"XksProxyUriEndpoint": HASTY}),
        ("Validation", {"XksProxyConnectivity": "VPC_ENDPOINT_SERVICE"}),
        ("Validation", {"XksProxyVpcEndpointServiceName": SERVICE}),
        ("Validation", {"XksProxyUriPath": f"/{'x' * 110}/kms/xks/v1"}),
        ("Validation", {"KeyStorePassword": "password"}),
        ("Validation", {"TrustAnchorCertificate": "anchor"}),
    ]:
        with refused(f"{code}Exception"):
            Store(kms, external(**changes))
    for name in (name for name in external() if name.startswith("Xks")):
        with refused_saying("ValidationException", f"{name} is required"):
            Store(kms, {key: value for key, value in external().items() if key != name})
    assert len(kms.describe_custom_key_stores()["CustomKeyStores"]) == 1


def test_what_a_key_in_a_store_cannot_be_or_do(kms, store):
    key = {"KeyId": store.key(XksKeyId="taken")["KeyId"]}
    for code, changes in [
        ("XksKeyAlreadyInUse", {"XksKeyId": "taken"}),
        ("Validation", {"XksKeyId": ".."}),
        ("Validation", {"Origin": "AWS_CLOUDHSM"}),
        ("CustomKeyStoreNotFound", {"CustomKeyStoreId": "cks-0"}),
        ("UnsupportedOperation", {"MultiRegion": True}),
        ("UnsupportedOperation", {"KeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC"}),
    ]:
        with refused(f"{code}Exception"):
            store.key(**changes)
    pair = key | {"KeyPairSpec": "ECC_NIST_P256"}
    for call, asked in [
        (kms.enable_key_rotation, key),
        (kms.rotate_key_on_demand, key),
        (kms.get_key_rotation_status, key),
        (kms.delete_imported_key_material, key),
        (kms.generate_data_key_pair, pair),
        (kms.generate_data_key_pair_without_plaintext, pair),
        (kms.generate_random, store.named | {"NumberOfBytes": 1}),
    ]:
        with refused("UnsupportedOperationException"):
            call(**asked)


def test_ten_stores_in_pages(kms):
    ids = sorted(Store(kms).id for _ in range(10))
    with refused_saying("LimitExceededException", "10 custom key stores"):
        Store(kms)
    listed, lengths = pages(kms.describe_custom_key_stores, "CustomKeyStores", Limit=4)
    assert ([entry["CustomKeyStoreId"] for entry in listed], lengths) == (ids, [4, 4, 2])
    with refused("ValidationException"):
        kms.describe_custom_key_stores(CustomKeyStoreId=ids[0], CustomKeyStoreName="both")


def test_other_accounts(store_node, kms, store):
    other = store_node.client(account=OTHER_ACCOUNT)
    both = {"AWS": [ACCOUNT, OTHER_ACCOUNT]}
    shared = {"Effect": "Allow", "Principal": both, "Action": "kms:*", "Resource": "*"}
    key = store.key(Policy=json.dumps({"Version": "2012-10-17", "Statement": [shared]}))
    assert decrypt(other, encrypt(other, key)) == b"secret"
    assert other.describe_custom_key_stores()["CustomKeyStores"] == []
    store.kms = other
    for name in ("describe", "connect", "disconnect", "update", "delete", "key"):
        with refused("CustomKeyStoreNotFoundException"):
            getattr(store, name)()
    Store(other, external(CustomKeyStoreName=store.name, XksProxyUriEndpoint=RESERVED))
    with refused_saying("XksProxyUriUnreachableException", "[[xks_proxy]]"):
        Store(kms, external(XksProxyUriEndpoint=RESERVED))


def test_a_repeated_request_gets_the_first_answer(store_node, store):
    def twice(operation, body):
        same = {"headers": {"amz-sdk-invocation-id": str(uuid.uuid4())}}
        first, second = (store_node.call(operation, body, **same) for _ in range(2))
        assert (first.status, first.body) == (200, second.body)
        return first.body

    named = twice("CreateCustomKeyStore", external())
    for verb in ("Update", "Connect", "Disconnect", "Delete"):
        assert twice(f"{verb}CustomKeyStore", named) == {}
    twice("CreateKey", store.named | {"Origin": store.type, "XksKeyId": "once"})

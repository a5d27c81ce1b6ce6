"""Batches over gRPC: each item is authorised, counted, recorded and answered as if alone."""

import importlib
import json

import grpc
import pytest
from identity.test_token_proof import with_tls
from support.audit_trail import keystead, output
from support.expect import ABSENT_ID
from support.node import ACCOUNT, eventually
from support.people import new_user
from support.policies import allow
from support.protos import PACKAGE, generated, message  # noqa: F401 (a fixture)

pytestmark = pytest.mark.dev("the callers have access keys")

MAX_ITEMS = 100
Code = grpc.StatusCode


@pytest.fixture(scope="module")
def batch(generated, channels):  # noqa: F811
    """Calls the batch of an operation, and returns its results."""
    stubs = importlib.import_module(f"{PACKAGE}.batch_pb2_grpc")

    def call(operation, items, credentials=("test", "test"), channel=None):
        method = getattr(stubs.BatchServiceStub(channel or channels(ACCOUNT)), f"Batch{operation}")
        metadata = [("authorization", f"Bearer {':'.join(credentials)}")]
        request = message(f"Batch{operation}Request")(items=items)
        return list(method(request, metadata=metadata, timeout=30).results)

    return call


def responses(results):
    assert [result.error.message for result in results] == [""] * len(results)
    return [result.response for result in results]


def records(node, results):
    """The one audit record of each result."""
    eventually(lambda: all(it.request_id in node.output() for it in results), 30, node.output)
    events = [json.loads(line) for line in node.output().splitlines() if line.startswith("{")]
    found = [[it for it in events if it.get("requestID") == one.request_id] for one in results]
    assert [len(each) for each in found] == [1] * len(results)
    return [event for [event] in found]


def refusal(call, *arguments, **more):
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments, **more)
    return caught.value.code(), caught.value.details()


def test_a_full_batch_keeps_its_order(node, kms, key, batch):
    texts = [b"text %d" % number for number in range(MAX_ITEMS)]
    results = batch("Encrypt", [{"key_id": key["Arn"], "plaintext": text} for text in texts])
    assert len({record["eventID"] for record in records(node, results)}) == MAX_ITEMS
    blobs = [{"ciphertext_blob": it.ciphertext_blob} for it in responses(results)]
    other = kms.create_key()["KeyMetadata"]["Arn"]
    moved = responses(batch("ReEncrypt", [blob | {"destination_key_id": other} for blob in blobs]))
    opened = responses(batch("Decrypt", [{"ciphertext_blob": it.ciphertext_blob} for it in moved]))
    assert [(it.plaintext, it.key_id) for it in opened] == [(text, other) for text in texts]


def test_data_keys_signatures_and_macs(kms, key, batch):
    items = [{"key_id": key["Arn"], "number_of_bytes": size} for size in (16, 32)]
    data_keys = responses(batch("GenerateDataKey", items))
    assert [len(it.plaintext) for it in data_keys] == [16, 32]
    for it in data_keys:
        assert kms.decrypt(CiphertextBlob=it.ciphertext_blob)["Plaintext"] == it.plaintext

    texts = [b"one", b"two"]
    signer = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
    item = {"key_id": signer, "signing_algorithm": "SIGNING_ALGORITHM_SPEC_ECDSA_SHA_256"}
    signed = responses(batch("Sign", [item | {"message": text} for text in texts]))
    for text, it in zip(texts, signed, strict=True):
        about = {"KeyId": signer, "Message": text, "SigningAlgorithm": "ECDSA_SHA_256"}
        assert kms.verify(Signature=it.signature, **about)["SignatureValid"]

    hmac = kms.create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")["KeyMetadata"]["Arn"]
    item = {"key_id": hmac, "mac_algorithm": "MAC_ALGORITHM_SPEC_HMAC_SHA_256"}
    macs = responses(batch("GenerateMac", [item | {"message": text} for text in texts]))
    alone = [kms.generate_mac(KeyId=hmac, Message=it, MacAlgorithm="HMAC_SHA_256") for it in texts]
    assert [it.mac for it in macs] == [it["Mac"] for it in alone]


def test_each_item_has_its_own_decision_and_record(node, kms, batch):
    allowed, disabled, denied = (kms.create_key()["KeyMetadata"]["Arn"] for _ in range(3))
    kms.disable_key(KeyId=disabled)
    absent = allowed[: -len(ABSENT_ID)] + ABSENT_ID
    user = new_user(node, allow("kms:Encrypt") | {"Resource": [allowed, disabled, absent]})
    items = [{"key_id": key, "plaintext": b"x"} for key in (denied, allowed, disabled, absent)]
    results = batch("Encrypt", [*items, {"key_id": allowed}], user.credentials)
    assert [(it.error.code, it.error.reason) for it in results] == [
        (Code.PERMISSION_DENIED.value[0], "AccessDeniedException"),
        (Code.OK.value[0], ""),
        (Code.FAILED_PRECONDITION.value[0], "DisabledException"),
        (Code.NOT_FOUND.value[0], "NotFoundException"),
        (Code.INVALID_ARGUMENT.value[0], "ValidationException"),
    ]
    assert [it.WhichOneof("outcome") for it in results].count("response") == 1
    events = records(node, results)
    assert {it["eventName"] for it in events} == {"Encrypt"}
    assert {it["userIdentity"]["arn"] for it in events} == {user.arn}
    assert [it.get("errorCode") for it in events[:3]] == ["AccessDenied", None, "DisabledException"]


def test_each_item_counts_against_the_quota(tmp_path, batch):
    with with_tls(tmp_path, {}, {"request_quota": [{"symmetric": 5}]}) as server:
        item = {"key_id": server.client().create_key()["KeyMetadata"]["Arn"], "plaintext": b"x"}
        token = output(keystead("token", env=server.shell(AWS_CA_BUNDLE=server.authority)))
        results = batch("Encrypt", [item] * MAX_ITEMS, [token.strip()], server.channel)
    assert {result.error.reason for result in results} == {"", "ThrottlingException"}


def test_an_unknown_caller_gets_one_error(key, batch):
    items = [{"key_id": key["Arn"], "plaintext": b"x"}] * 3
    assert refusal(batch, "Encrypt", items, ("test", "wrong"))[0] == Code.UNAUTHENTICATED


@pytest.mark.parametrize("count", [0, MAX_ITEMS + 1])
def test_the_limit(key, batch, count):
    said = Code.INVALID_ARGUMENT, "A batch must have 1 to 100 items."
    assert refusal(batch, "Encrypt", [{"key_id": key["Arn"], "plaintext": b"x"}] * count) == said


@pytest.mark.parametrize(
    ("method", "body", "code"),
    [
        ("BatchEncrypt", b"\x0a\x05cut", Code.INVALID_ARGUMENT),
        ("BatchCreateKey", b"\x0a\x00", Code.UNIMPLEMENTED),
        ("Encrypt", b"\x0a\x00", Code.UNIMPLEMENTED),
    ],
)
def test_what_is_no_batch(channels, method, body, code):
    call = channels(ACCOUNT).unary_unary(f"/{PACKAGE}.BatchService/{method}")
    assert refusal(call, body, metadata=[("authorization", "Bearer test:test")])[0] == code

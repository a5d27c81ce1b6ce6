"""The routes by which a test suite resets an ephemeral node, lists calls and injects faults."""

import json
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import urllib3
from botocore.exceptions import ReadTimeoutError
from support.expect import refused
from support.node import OTHER_REGION, REGION, Node, eventually


def control(node, method, route, **how):
    return urllib3.request(method, f"{node.endpoint}/_keystead/{route}", retries=False, **how)


def reset(node):
    assert control(node, "POST", "reset").status == 204


def inject(node, operation, **fault):
    assert control(node, "POST", "faults", json={"operation": operation, **fault}).status == 204


def calls(node, query=""):
    return control(node, "GET", f"calls{query}").json()["calls"]


def faults(node):
    return control(node, "GET", "faults").json()["faults"]


@pytest.fixture
def dev():
    node = Node(["--ephemeral", "--region", REGION, "--region", OTHER_REGION]).start()
    yield node
    assert node.stop() == 0, node.output()


def test_a_reset_forgets_everything(dev):
    kms, iam, other = dev.client(), dev.client("iam"), dev.client(region=OTHER_REGION)
    for _ in range(2):
        key = kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
        kms.replicate_key(KeyId=key, ReplicaRegion=OTHER_REGION)
        eventually(lambda: other.list_keys()["Keys"], 30, dev.output)
        iam.create_user(UserName="alice")
        inject(dev, "*", error="KMSInternalException")
        reset(dev)
        assert calls(dev) == faults(dev) == iam.list_users()["Users"] == []
        assert kms.list_keys()["Keys"] == other.list_keys()["Keys"] == []
    printed = pathlib.Path(dev.printed.name).read_text()
    assert printed.endswith("# Ready.\n")
    assert urllib3.request("GET", re.search(r"http:\S+/readyz", printed)[0]).status == 200


@pytest.mark.slow
def test_resets_at_the_same_time_leave_nothing_behind(dev):
    def held_after(count):
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(reset, [dev] * count))
        status = pathlib.Path(f"/proc/{dev.process.pid}/status").read_text()
        return [int(re.search(rf"{name}:\s+(\d+)", status)[1]) for name in ("Threads", "RssAnon")]

    (threads, kilobytes), after = held_after(20), held_after(100)
    assert after[0] < threads + 20 and after[1] < kilobytes + 20_000
    assert dev.client().create_key()["KeyMetadata"]["Enabled"]


def test_calls_are_listed_without_secrets(dev):
    kms = dev.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.encrypt(KeyId=key, Plaintext=b"secret", EncryptionContext={"a": '"]}\n'})
    with refused("NotFoundException"):
        kms.encrypt(KeyId="alias/absent", Plaintext=b"secret")
    dev.client("sts").get_caller_identity()
    names = [call["eventName"] for call in calls(dev)]
    assert names == ["CreateKey", "Encrypt", "Encrypt", "GetCallerIdentity"]
    good, bad = calls(dev, "?operation=Encrypt")
    assert good["requestParameters"]["encryptionContext"] == {"a": '"]}\n'}
    assert bad["errorCode"] == "NotFoundException"
    assert "c2VjcmV0" not in json.dumps(good)
    assert control(dev, "DELETE", "calls").status == 204
    assert control(dev, "GET", "calls").json() == {"calls": [], "dropped": 0}


def test_an_sdk_retries_through_faults(dev):
    inject(dev, "CreateKey", error="ThrottlingException", times=2)
    inject(dev, "CreateKey", error="KMSInternalException", times=1)
    kms = dev.client(retries={"total_max_attempts": 4})
    assert kms.list_keys()["Keys"] == []
    kms.create_key()
    errors = [call.get("errorCode") for call in calls(dev, "?operation=CreateKey")]
    assert errors == ["ThrottlingException", "ThrottlingException", "KMSInternalException", None]
    assert (len(kms.list_keys()["Keys"]), faults(dev)) == (1, [])


def test_a_fault_lasts_on_every_wire_until_it_is_deleted(dev):
    inject(dev, "*", error="ThrottlingException")
    with refused("ThrottlingException"):
        dev.client().list_keys()
    with refused("Throttling"):
        dev.client("iam").list_users()
    with grpc.insecure_channel(f"{dev.host}:{dev.port}") as channel:
        call = channel.unary_unary("/keystead.kms.v1.KeyManagementService/ListKeys")
        answer = call.future(b"", metadata=[("authorization", "Bearer test:test")])
        assert answer.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    assert control(dev, "DELETE", "faults").status == 204
    assert dev.client().list_keys()["Keys"] == []


def test_a_delayed_call_is_carried_out_after_its_client_gave_up(dev):
    inject(dev, "CreateKey", delay_ms=2000)
    with pytest.raises(ReadTimeoutError):
        dev.client(read_timeout=0.2).create_key()
    eventually(lambda: dev.client().list_keys()["Keys"], 30, dev.output)


def test_a_call_from_before_a_reset_changes_nothing_after_it(dev):
    inject(dev, "CreateKey", delay_ms=1000, times=1)
    with ThreadPoolExecutor() as pool:
        pool.submit(dev.call, "CreateKey")
        eventually(lambda: not faults(dev), 30, dev.output)
        reset(dev)
    assert calls(dev) == dev.client().list_keys()["Keys"] == []


def test_mistakes_are_named_and_change_nothing(dev):
    for body, words in [
        ("", "expected JSON"),
        ('{"operation": "decrypt", "delay_ms": 1}', '"decrypt" is no operation'),
        ('{"operation": "*", "error": "Oops"}', '"Oops" is no error'),
        ('{"operation": "*"}', "needs error or delay_ms"),
        ('{"operation": "*", "delay": 1}', "unknown field `delay`"),
        ('{"operation": "*", "delay_ms": 1, "times": 0}', "nonzero"),
        ('{"operation": "*", "delay_ms": 300001}', "at most 300000"),
        (" " * 5000, "at most 4096 bytes"),
    ]:
        reply = control(dev, "POST", "faults", body=body)
        assert reply.status == 400 and words in reply.data.decode(), body
    assert faults(dev) == []
    assert control(dev, "GET", "calls?operation=Encrpyt").status == 400
    assert control(dev, "DELETE", "calls?operation=Encrypt").status == 400
    assert b"POST /_keystead/reset" in control(dev, "GET", "reset").data


def test_web_pages_and_lasting_nodes_have_no_controls(dev, durable_node, server):
    for node, headers, status in [
        (dev, {"Origin": "https://app.example"}, 403),
        (dev, {"Sec-Fetch-Site": "cross-site"}, 403),
        (durable_node, {}, 404),
        (server, {}, 404),
    ]:
        key = node.client().create_key()["KeyMetadata"]
        for method, route in [("POST", "reset"), ("GET", "calls"), ("POST", "faults")]:
            assert control(node, method, route, headers=headers).status == status
        assert node.client().describe_key(KeyId=key["KeyId"])["KeyMetadata"] == key

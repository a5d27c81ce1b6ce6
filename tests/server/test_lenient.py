"""A development node in the place of an emulator: credentials, Regions, routes and web pages."""

import datetime
import json

import botocore.auth
import pytest
import urllib3
from support.audit_trail import development_node, keystead
from support.expect import refused, refused_saying
from support.node import ACCOUNT, OTHER_REGION, REGION, Node, Server, serving, signed
from support.people import new_user
from support.policies import allow
from support.sessions import assume, keys_of, new_role

ORIGIN = "http://localhost:3000"
LIST_KEYS = "TrentService.ListKeys"
HINT = "keystead dev --lenient"


@pytest.fixture(scope="module")
def lenient():
    with development_node("--ephemeral", "--lenient", "--allow-origin", ORIGIN) as node:
        yield node


@pytest.fixture(scope="module")
def strict():
    with development_node("--ephemeral") as node:
        yield node


class WithoutTarget(botocore.auth.SigV4Auth):
    def headers_to_sign(self, request):
        headers = super().headers_to_sign(request)
        del headers["x-amz-target"]
        return headers


class Frozen(botocore.auth.SigV4Auth):
    def add_auth(self, request):
        with pytest.MonkeyPatch.context() as patch:
            frozen = datetime.datetime(2012, 1, 14, tzinfo=datetime.UTC)
            patch.setattr(botocore.auth, "get_current_datetime", lambda: frozen)
            super().add_auth(request)


HABITS = {
    "foo and bar": {"access_key": "foo", "secret": "bar"},
    "a key with a hyphen": {"access_key": "testcontainers-localstack"},
    "a wrong secret": {"secret": "wrong"},
    "a dummy token": {"headers": {"X-Amz-Security-Token": "testing"}},
    "another Region": {"region": "ap-south-1"},
    "a frozen clock": {"signer": Frozen},
    "an unsigned target": {"signer": WithoutTarget},
}


@pytest.mark.parametrize("habit", HABITS)
def test_only_a_lenient_node_accepts(habit, lenient, strict, server):
    def call(node):
        return node.send(signed(node.endpoint, LIST_KEYS, b"{}", **HABITS[habit]))

    assert call(lenient).status == 200
    assert call(strict).status == 400 and HINT in call(strict).text
    assert call(server).status == 400 and HINT not in call(server).text


def test_the_server_has_no_way_to_be_lenient(tmp_path):
    assert "unexpected argument" in keystead("server", "--lenient").stderr
    with serving(tmp_path, environment={"KEYSTEAD_LENIENT": "true"}) as server:
        assert server.call("ListKeys", access_key="foo").code == "UnrecognizedClientException"
    settings = Server(tmp_path, {"": {"lenient": True}}).configure()
    assert "lenient" in settings.run("config", "check").stderr.split("keystead: ")[1]


def test_known_callers_keep_their_rights(lenient):
    user = new_user(lenient, allow("kms:ListKeys"))
    session = keys_of(assume(lenient.client("sts"), new_role(lenient, allow("kms:ListKeys"))))
    for credentials in (user.access_key, session):
        kms = lenient.client(region="sa-east-1", credentials=credentials)
        assert kms.list_keys()["Keys"] == []
        with refused("AccessDeniedException"):
            kms.create_key()


def test_each_region_has_its_own_keys(lenient):
    paris = lenient.client(region="eu-west-3")
    key = paris.create_key(MultiRegion=True)["KeyMetadata"]
    assert key["Arn"].startswith(f"arn:aws:kms:eu-west-3:{ACCOUNT}:")
    with refused("NotFoundException"):
        lenient.client().describe_key(KeyId=key["KeyId"])
    replica = paris.replicate_key(KeyId=key["KeyId"], ReplicaRegion="eu-north-1")
    assert ":eu-north-1:" in replica["ReplicaKeyMetadata"]["Arn"]


def test_regions_outlive_a_restart(tmp_path):
    node = Node(["--lenient", "--data-dir", tmp_path / "data"]).start()
    arn = node.client(region="eu-west-3").create_key()["KeyMetadata"]["Arn"]
    assert node.stop() == 0
    assert node.start().client(region="eu-west-3").list_keys()["Keys"][0]["KeyArn"] == arn
    assert node.stop() == 0


def test_regions_share_iam_on_request():
    regions = "--ephemeral", "--region", REGION, "--region", OTHER_REGION
    with development_node(*regions, "--share-iam") as node:
        user = new_user(node, allow("kms:ListKeys"))
        there = user.client(region=OTHER_REGION)
        assert there.list_keys()["Keys"] == []
        node.client("iam").delete_access_key(UserName=user.name, AccessKeyId=user.access_key[0])
        with refused("UnrecognizedClientException"):
            there.list_keys()
    with development_node(*regions) as node, refused("UnrecognizedClientException"):
        new_user(node, allow("kms:ListKeys")).client(region=OTHER_REGION).list_keys()


@pytest.mark.parametrize("route", ["moto-api/reset", "_localstack/state/reset"])
def test_the_reset_of_an_emulator(lenient, server, route):
    clients = [lenient.client(region=region) for region in (REGION, "ca-central-1")]
    for kms in clients:
        kms.create_key()
    assert urllib3.request("POST", f"{lenient.endpoint}/{route}").status == 200
    assert [kms.list_keys()["Keys"] for kms in clients] == [[], []]
    assert urllib3.request("POST", f"{server.endpoint}/{route}").status >= 400


def test_the_health_of_localstack(strict):
    answer = urllib3.request("GET", f"{strict.endpoint}/_localstack/health")
    assert answer.json()["services"]["kms"] == "running"


def test_only_pages_of_an_allowed_origin_call(lenient):
    def from_page(origin):
        asked = {"Origin": origin, "Access-Control-Request-Headers": "x-amz-target"}
        preflight = urllib3.request("OPTIONS", lenient.endpoint, headers=asked)
        page = {"Origin": origin, "Sec-Fetch-Site": "same-site"}
        return preflight, lenient.call("ListKeys", headers=page)

    preflight, answer = from_page(ORIGIN)
    assert preflight.headers["access-control-allow-headers"] == "x-amz-target"
    assert answer.status == 200 and answer.headers["access-control-allow-origin"] == ORIGIN
    for answer in from_page("http://localhost:3001"):
        assert answer.status == 403 and "access-control-allow-origin" not in answer.headers
    assert "without a path or a wildcard" in keystead("dev", "--allow-origin", "*").stderr


def test_a_lenient_node_checks_key_policies(lenient):
    kms = lenient.client(credentials=("foo", "bar"))
    everything = {"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}
    statements = [everything, everything | {"Effect": "Deny", "Action": "kms:Encrypt"}]
    key = kms.create_key(Policy=json.dumps({"Statement": statements}))["KeyMetadata"]["KeyId"]
    with refused_saying("AccessDeniedException", "explicit deny"):
        kms.encrypt(KeyId=key, Plaintext=b"x")

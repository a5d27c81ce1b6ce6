"""A request or a configuration that is refused leaves no secret in the error or the audit trail."""

import base64
import json

import pytest
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives import serialization as forms
from cryptography.hazmat.primitives.asymmetric import ec
from support.node import ACCOUNT, Server, serving
from support.people import new_user
from support.services import Refused, put_object, register

PRIVATE = ec.generate_private_key(ec.SECP521R1())
CANARY = "c4naryc4naryc4nary"


def encoded(encoding):
    return PRIVATE.private_bytes(encoding, forms.PrivateFormat.PKCS8, forms.NoEncryption())


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("quoted")) as server:
        yield server


def assert_hidden(server, secret, error):
    assert secret not in str(error)
    assert secret not in (server.folder / "audit.json").read_text() + server.output()


@pytest.mark.parametrize("operation", ["create_key", "tag_resource", "replicate_key"])
def test_key_material_that_is_too_long_for_a_tag(server, operation):
    kms, material = server.client(), base64.b64encode(encoded(forms.Encoding.DER)).decode()
    key = {"KeyId": kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]}
    more = {"tag_resource": key, "replicate_key": key | {"ReplicaRegion": "eu-west-1"}}
    tags = [{"TagKey": "_custom_key_material_", "TagValue": material}]
    with pytest.raises(ClientError, match=r"tagValue.*less than or equal to 256") as caught:
        getattr(kms, operation)(Tags=tags, **more.get(operation, {}))
    # These characters encode a part of the private scalar.
    assert_hidden(server, material[56:80], caught.value)


@pytest.mark.parametrize(
    "header",
    [
        "{}",
        "AWS4-HMAC-SHA256 {}",
        "AWS4-HMAC-SHA256 Credential=a/b/c/d/e, SignedHeaders, Signature={}",
        # The secret access key in the place of its id.
        "AWS4-HMAC-SHA256 Credential={}/x/a/b/c/d, SignedHeaders=host, Signature=0",
    ],
)
def test_a_malformed_authorization_header(server, header):
    request = server.sign("TrentService.ListKeys")
    request.headers["Authorization"] = header.format(f"header{CANARY}")
    reply = server.send(request)
    assert reply.code == "IncompleteSignatureException"
    assert_hidden(server, f"header{CANARY}", reply.text)


def test_a_forwarded_presigned_url(server):
    s3, secret = register(server), f"url{CANARY}"
    path = f"/bucket/key?X-Amz-Signature={secret}&x-amz-security-token={secret}&x-id=GetObject"
    for sent in (path, path + "x" * 8192):
        with pytest.raises(Refused) as caught:
            s3.forward(put_object(server.credentials()), Path=sent)
        assert_hidden(server, secret, caught.value)
    assert "&x-id=GetObject" in (server.folder / "audit.json").read_text()


def test_the_assertion_of_a_provided_context(server):
    sts, secret = new_user(server).client("sts"), f"context{CANARY}"
    role = {"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/any", "RoleSessionName": "any"}
    for assertion in (secret, secret * 100):
        with pytest.raises(ClientError) as caught:
            sts.assume_role(**role, ProvidedContexts=[{"ContextAssertion": assertion}])
        assert_hidden(server, secret, caught.value)


@pytest.mark.parametrize("command", [["server"], ["config", "check"]])
def test_a_secret_in_the_configuration(tmp_path, command):
    node, pem = Server(tmp_path).configure(), encoded(forms.Encoding.PEM).decode()
    valid = node.configuration.read_text()
    for line, secret, cause in [
        (
            f"tls = {{certificate = {json.dumps(pem)}, key = 'k'}}",
            pem.split()[4],
            "tls.certificate",
        ),
        (f"cluster.join_secret = {CANARY}", CANARY, "line 1"),
    ]:
        node.configuration.write_text(f"{line}\n{valid}")
        done = node.run(*command)
        assert secret not in done.stdout + done.stderr
        assert done.returncode == 1 and cause in done.stderr

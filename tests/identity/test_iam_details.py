"""Details of IAM and STS, as the IAM User Guide has them."""

import json

import pytest
from identity.test_oidc import World
from support.expect import refused, refused_saying
from support.node import serving
from support.oidc import AUDIENCE, SUBJECT
from support.people import new_user
from support.policies import ROOT, allow, policy, statement
from support.sessions import assume, new_role, trust


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    folder = tmp_path_factory.mktemp("issuers")
    world = World(folder)
    with serving(folder / "server", world.settings) as server:
        yield world.began(server)


@pytest.mark.parametrize(
    ("operator", "claim", "value", "other_token"),
    [
        ("StringEquals", "sub", SUBJECT, {"sub": "another"}),
        ("StringEquals", "aud", AUDIENCE, {"aud": "other-client"}),
        ("ForAnyValue:StringEquals", "amr", "mfa", {"amr": ["pwd"]}),
    ],
)
def test_claims_stay_in_the_session(world, operator, claim, value, other_token):
    issuer, kms = world.by_file, world.server.client()
    condition = {operator: {f"{issuer.name}:{claim}": value}}
    document = policy(
        statement(Action="kms:PutKeyPolicy"), statement(Action="kms:Encrypt", Condition=condition)
    )
    key = kms.create_key(Policy=json.dumps(document))["KeyMetadata"]["KeyId"]
    role = world.role(world.trust(issuer))

    def encrypt(**claims):
        session = world.assume(role, issuer.token(**({"amr": ["pwd", "mfa"]} | claims)))
        return world.client(session).encrypt(KeyId=key, Plaintext=b"x")

    assert encrypt()["CiphertextBlob"]
    with refused("AccessDeniedException"):
        encrypt(**other_token)


def test_a_token_without_azp_has_aud_and_oaud(world):
    issuer = world.by_file
    role = world.role(world.trust(issuer, aud=AUDIENCE, oaud=AUDIENCE))
    assert world.assume(role, issuer.token(azp=None))["Audience"] == AUDIENCE


def test_only_key_policies_refuse_for_all_values_of_a_tag(node, kms):
    condition = {"ForAllValues:StringEquals": {"aws:RequestTag/stage": ["test"]}}
    user = new_user(node, allow(["kms:CreateKey", "kms:TagResource"], Condition=condition))
    everybody = json.dumps(policy(statement(Principal="*")))

    def create(stage):
        tags = [{"TagKey": "stage", "TagValue": stage}]
        return user.client().create_key(Tags=tags, Policy=everybody)

    assert create("test")["KeyMetadata"]
    with refused("AccessDeniedException"):
        create("production")
    with refused("MalformedPolicyDocumentException"):
        kms.create_key(Policy=json.dumps(policy(statement(), statement(Condition=condition))))


def test_a_trust_policy_has_no_not_principal(node):
    denial = {"Effect": "Deny", "NotPrincipal": {"AWS": ROOT}, "Action": "sts:AssumeRole"}
    document = json.dumps(policy(denial))
    with refused_saying("MalformedPolicyDocument", "NotPrincipal"):
        new_role(node, document=document)
    name = new_role(node)["RoleName"]
    with refused_saying("MalformedPolicyDocument", "NotPrincipal"):
        node.client("iam").update_assume_role_policy(RoleName=name, PolicyDocument=document)


def test_session_tags_and_source_identities(node):
    role = new_role(node, document=trust(actions="sts:*"))
    sts = new_user(node, allow("sts:*")).client("sts")
    with refused_saying("ValidationError", "aws:"):
        assume(sts, role, Tags=[{"Key": "AWS:team", "Value": "a"}])
    assert assume(sts, role, SourceIdentity="a" * 256)["SourceIdentity"] == "a" * 256
    with refused_saying("ValidationError", "256"):
        assume(sts, role, SourceIdentity="a" * 257)

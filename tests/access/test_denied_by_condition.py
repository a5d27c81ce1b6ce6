"""Denials with conditions about the key, about a grant that is to end, and about another Region."""

import pytest
from support.expect import refused
from support.node import OTHER_REGION
from support.people import new_user
from support.policies import allow, deny

TAG = {"TagKey": "stage", "TagValue": "production"}
CONTEXT = {"tenant": "7"}


@pytest.fixture(scope="module")
def root(node):
    return node.client()


def user_but(node, action, condition):
    """A client of a user who may do everything but this."""
    return new_user(node, allow("kms:*"), deny(action, Condition=condition)).client()


@pytest.mark.parametrize(
    "condition",
    [
        {"StringEquals": {"aws:ResourceTag/stage": "production"}},
        {"ForAnyValue:StringLike": {"kms:ResourceAliases": "alias/kept-*"}},
        {"StringEquals": {"kms:EncryptionContext:tenant": "7"}},
        {"ForAnyValue:StringEquals": {"kms:GrantConstraintType": "EncryptionContextEquals"}},
    ],
    ids=lambda condition: next(iter(next(iter(condition.values())))),
)
def test_retiring_a_grant(node, root, condition):
    user = new_user(node, allow("kms:*"), deny("kms:RetireGrant", Condition=condition))
    key = root.create_key(Tags=[TAG])["KeyMetadata"]
    root.create_alias(AliasName=f"alias/kept-{key['KeyId']}", TargetKeyId=key["KeyId"])
    other = root.create_key()["KeyMetadata"]

    def grant(key, **more):
        made = root.create_grant(
            KeyId=key["KeyId"], GranteePrincipal=user.arn, Operations=["RetireGrant"], **more
        )
        return {"KeyId": key["Arn"], "GrantId": made["GrantId"]}

    protected = grant(key, Constraints={"EncryptionContextEquals": CONTEXT})
    with refused("AccessDeniedException"):
        user.client().retire_grant(**protected)
    assert root.list_grants(KeyId=key["KeyId"])["Grants"]
    user.client().retire_grant(**grant(other))


@pytest.mark.dev("other nodes of a cluster learn of the use a minute later")
@pytest.mark.parametrize("operation", ["schedule_key_deletion", "disable_key"])
def test_ending_the_use_of_a_key_that_is_used(node, root, operation):
    action = "kms:" + "".join(word.title() for word in operation.split("_"))
    within_a_year = {"NumericLessThanEquals": {"kms:TrailingDaysWithoutKeyUsage": "365"}}
    user = user_but(node, action, within_a_year)
    used, unused = (root.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
    root.encrypt(KeyId=used, Plaintext=b"x")
    with refused("AccessDeniedException"):
        getattr(user, operation)(KeyId=used)
    getattr(user, operation)(KeyId=unused)


def test_making_a_key_for_several_regions(node):
    user = user_but(node, "kms:CreateKey", {"StringEquals": {"kms:MultiRegionKeyType": "PRIMARY"}})
    with refused("AccessDeniedException"):
        user.create_key(MultiRegion=True)
    assert user.create_key()


def test_making_a_key_in_another_region(node, root):
    there = {"StringEquals": {"aws:RequestedRegion": OTHER_REGION}}
    key = root.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
    for action in ("kms:CreateKey", "kms:TagResource"):
        user = user_but(node, action, there)
        with refused("AccessDeniedException"):
            user.replicate_key(KeyId=key, ReplicaRegion=OTHER_REGION, Tags=[TAG])
        assert user.create_key(Tags=[TAG])
    assert user_but(node, "kms:DisableKey", there).replicate_key(
        KeyId=key, ReplicaRegion=OTHER_REGION, Tags=[TAG]
    )


def test_whoever_lacks_the_tag_that_a_denial_compares(node, root):
    """A variable without a value is like nothing, so that a negated condition holds."""
    key = root.create_key(Tags=[TAG])["KeyMetadata"]["KeyId"]
    others = {"StringNotEquals": {"aws:ResourceTag/stage": "${aws:PrincipalTag/stage}"}}
    with refused("AccessDeniedException"):
        user_but(node, "kms:Encrypt", others).encrypt(KeyId=key, Plaintext=b"x")

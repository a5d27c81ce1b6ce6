"""The pages that show the analysis of access."""

import json

import pytest
from console.browsing import HOSTILE
from support.node import OTHER_ACCOUNT
from support.people import new_user
from support.policies import FOREIGN_ROOT, allow, policy, statement
from support.sessions import keys_of, new_role, trust


def allow_if(kms, arn, principal, operator, key, value):
    condition = {operator: {key: value}}
    added = statement(Principal={"AWS": principal}, Action="kms:Encrypt", Condition=condition)
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(statement(), added)))


def test_paths_other_accounts_and_those_who_can_give_themselves_access(tab, node, kms, alias, arn):
    user, foreigner = new_user(node), new_user(node, account=OTHER_ACCOUNT)
    granter = new_user(node, allow("kms:CreateGrant", arn))
    secret = {"StringEquals": {"sts:ExternalId": "secret"}}
    first = new_role(node, document=trust(user.arn, Condition=secret))
    second = new_role(node, document=trust(first["Arn"]))
    allow_if(kms, arn, second["Arn"], "StringEquals", "kms:EncryptionContext:app", HOSTILE)
    kms.create_grant(KeyId=arn, GranteePrincipal=foreigner.arn, Operations=["Encrypt"])
    path = f'through {first["RoleName"]} if sts:ExternalId StringEquals "secret"'

    tab.open("key", id=alias)
    assert f"{user.name} {path}" in tab.text
    assert f"{foreigner.name} of account {OTHER_ACCOUNT}" in tab.text
    assert "Can give themselves access" in tab.row(granter.name).inner_text()
    tab.check()
    tab.open("principal", arn=user.arn)
    assert f"As {second['RoleName']} {path}" in tab.text
    tab.check()
    tab.open("explain", id=alias, principal=user.arn, action="kms:Encrypt")
    assert f"can become {second['Arn']}" in tab.text
    tab.check()
    tab.open("policy", id=alias)
    tab.fill("Key policy", json.dumps(policy(), indent=2))
    tab.press("Preview the change")
    assert "This is no longer allowed" in tab.text and user.name in tab.text
    tab.check()


@pytest.mark.parametrize("action", ["untag", "delete-alias", "revoke-grant"])
def test_a_removal_shows_who_loses(tab, node, kms, alias, arn, action):
    user = new_user(node)
    if action == "untag":
        kms.tag_resource(KeyId=arn, Tags=[{"TagKey": (name := "team"), "TagValue": "red"}])
        allow_if(kms, arn, user.arn, "StringEquals", "aws:ResourceTag/team", "red")
    elif action == "delete-alias":
        allow_if(kms, arn, user.arn, "StringEquals", "kms:RequestAlias", name := alias)
    else:
        name = kms.create_grant(KeyId=arn, GranteePrincipal=user.arn, Operations=["Encrypt"])[
            "GrantId"
        ]
    user.client().encrypt(KeyId=alias, Plaintext=b"x")
    tab.open("change", id=arn, action=action, name=name)
    assert f"{user.name} user loses Encrypt" in tab.text and "Recent caller" in tab.text
    assert user.client().encrypt(KeyId=alias, Plaintext=b"x")
    tab.check()


def test_a_removal_that_locks_the_caller_out_says_so(tab, kms, arn):
    tags = [{"TagKey": name, "TagValue": "x"} for name in ("owned", "other")]
    kms.tag_resource(KeyId=arn, Tags=tags)
    only_if_owned = statement(Condition={"StringEquals": {"aws:ResourceTag/owned": "x"}})
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(only_if_owned)))
    for name in ("other", "owned"):
        tab.open("change", id=arn, action="untag", name=name)
        assert f"Remove the tag {name}" in tab.text
        assert ("would lock you out" in tab.text) == (name == "owned")
    tab.check()
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy()))


def test_a_federated_user_counts_as_its_user(tab, node, alias, arn):
    user = new_user(node, allow(["kms:Encrypt", "sts:GetFederationToken"]))
    everything = json.dumps(policy(allow("kms:*")))
    reply = user.client("sts").get_federation_token(Name="visitor", Policy=everything)
    node.client(credentials=keys_of(reply)).encrypt(KeyId=arn, Plaintext=b"x")
    tab.open("key", id=alias)
    assert "Used it" in tab.row(user.name).inner_text()
    tab.check()


def test_an_alias_that_publishes_the_key_says_so(tab, arn):
    tab.open("change", id=arn, action="add-alias", name="well-known/jwks/new")
    assert "publishes a signing key" in tab.text


def test_another_account_may_depend_on_a_tag(tab, kms, arn):
    kms.create_grant(KeyId=arn, GranteePrincipal=FOREIGN_ROOT, Operations=["Encrypt"])
    tab.open("change", id=arn, action="tag", name="team", value="red")
    assert f"this tag or alias: account {OTHER_ACCOUNT}" in tab.text and "Nobody" not in tab.text
    tab.check()

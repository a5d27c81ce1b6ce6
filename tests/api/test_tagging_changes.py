"""TagResources and UntagResources of the tagging API change each key as KMS's operations do."""

import json
import uuid

import pytest
from support import cbor
from support.audit_trail import add_account, in_file, record_of
from support.expect import ABSENT_ID, key_arn, refused_saying
from support.node import ACCOUNT, serving
from support.people import new_user
from support.policies import allow, deny, policy, statement, text_of

SERVICE = "resourcegroupstaggingapi"
OF_TAGGING_API = ["tag:TagResources", "tag:UntagResources"]
OF_KMS = ["kms:TagResource", "kms:UntagResource"]


def new_key(server, tags=None, **parameters):
    pairs = [{"TagKey": name, "TagValue": value} for name, value in (tags or {}).items()]
    return server.client().create_key(Tags=pairs, **parameters)["KeyMetadata"]["Arn"]


def tags_of(server, key):
    tags = server.client().list_resource_tags(KeyId=key)["Tags"]
    return {tag["TagKey"]: tag["TagValue"] for tag in tags}


def failures(reply):
    return {arn: why["ErrorCode"] for arn, why in reply["FailedResourcesMap"].items()}


def tag(client, keys, tags):
    return failures(client.tag_resources(ResourceARNList=keys, Tags=tags))


def untag(client, keys, names):
    return failures(client.untag_resources(ResourceARNList=keys, TagKeys=names))


def send(server, operation, body, **how):
    target = f"ResourceGroupsTaggingAPI_20170126.{operation}"
    return server.send(server.sign(target, body.encode(), **({"service": "tagging"} | how)))


def test_the_largest_request_tags_and_untags_every_key(server):
    client = server.client(SERVICE)
    keys = [new_key(server) for _ in range(20)]
    tags = {f"{number:é>128}": "é" * 256 for number in range(49)} | {"empty": ""}
    assert tag(client, keys, tags) == {}
    assert all(tags_of(server, key) == tags for key in keys)
    assert untag(client, keys, [*list(tags)[:49], "absent"]) == {}
    assert all(tags_of(server, key) == {"empty": ""} for key in keys)


def test_each_key_fails_for_itself(server):
    good = new_key(server)
    doomed = new_key(server)
    server.client().schedule_key_deletion(KeyId=doomed)
    full = new_key(server, {str(number): "" for number in range(50)})
    stranger = server.client(credentials=add_account(server))
    open_to_all = text_of(policy(statement(Principal="*")))
    foreign = stranger.create_key(Policy=open_to_all)["KeyMetadata"]["Arn"]
    expected = {
        doomed: "KMSInvalidStateException",
        full: "TagException",
        foreign: "AccessDeniedException",
        key_arn(ABSENT_ID): "NotFoundException",
        good.replace("us-east-1", "eu-west-1"): "NotFoundException",
        f"arn:aws:kms:us-east-1:{ACCOUNT}:alias/app": "InvalidParameterException",
        "arn:aws:s3:::bucket": "InvalidParameterException",
    }
    client = server.client(SERVICE)
    reply = client.tag_resources(ResourceARNList=[*expected, good, good], Tags={"team": "shop"})
    assert failures(reply) == expected
    for failure in reply["FailedResourcesMap"].values():
        assert failure["StatusCode"] == 400 and failure["ErrorMessage"]
    assert tags_of(server, good) == {"team": "shop"}
    assert "team" not in tags_of(server, full)
    assert stranger.list_resource_tags(KeyId=foreign)["Tags"] == []
    assert tag(client, [good], {"aws:team": "shop"}) == {good: "TagException"}


def test_both_permissions_are_needed(server):
    key = new_key(server, {"team": "shop"})
    only_kms = new_user(server, allow("kms:*"), allow("tag:GetResources")).client(SERVICE)
    with refused_saying("AccessDeniedException", "tag:TagResources"):
        tag(only_kms, [key], {"team": "other"})
    with refused_saying("AccessDeniedException", "tag:UntagResources"):
        untag(only_kms, [key], ["team"])
    only_tagging = new_user(server, allow("tag:*")).client(SERVICE)
    assert tag(only_tagging, [key], {"team": "other"}) == {key: "AccessDeniedException"}
    assert untag(only_tagging, [key], ["team"]) == {key: "AccessDeniedException"}
    assert tags_of(server, key) == {"team": "shop"}


def test_the_key_policy_and_conditions_decide_for_each_key(server):
    ours = new_key(server, {"team": "shop"})
    theirs = new_key(server, {"team": "bank"})
    no_tags = statement(Effect="Deny", Principal="*", Action="kms:UntagResource")
    guarded = new_key(server, {"team": "shop"}, Policy=text_of(policy(statement(), no_tags)))
    condition = {
        "StringEquals": {"aws:ResourceTag/team": "shop"},
        "StringEqualsIfExists": {"aws:RequestTag/stage": "test"},
        "ForAllValues:StringEquals": {"aws:TagKeys": "stage"},
    }
    user = new_user(server, allow(OF_TAGGING_API), allow(OF_KMS, Condition=condition))
    client = user.client(SERVICE)
    denied = "AccessDeniedException"
    assert tag(client, [ours, theirs, guarded], {"stage": "test"}) == {theirs: denied}
    assert tag(client, [ours], {"stage": "production"}) == {ours: denied}
    assert untag(client, [ours], ["team"]) == {ours: denied}
    assert untag(client, [ours, guarded], ["stage"]) == {guarded: denied}
    assert tags_of(server, ours) == {"team": "shop"}
    assert tags_of(server, theirs) == {"team": "bank"}
    assert tags_of(server, guarded) == {"team": "shop", "stage": "test"}


def test_conditions_on_the_actions_of_the_tagging_api_see_the_tags(server):
    key = new_key(server, {"team": "shop"})
    about_team = {"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}}
    user = new_user(server, allow("*"), deny(OF_TAGGING_API, Condition=about_team))
    client = user.client(SERVICE)
    with refused_saying("AccessDeniedException", "explicit deny"):
        tag(client, [key], {"team": "bank"})
    with refused_saying("AccessDeniedException", "explicit deny"):
        untag(client, [key], ["team"])
    assert tag(client, [key], {"stage": "test"}) == {}


def test_a_tag_for_tang_needs_the_right_to_change_the_key_policy(server):
    key = new_key(server)
    client = new_user(server, allow(OF_TAGGING_API + OF_KMS)).client(SERVICE)
    reply = client.tag_resources(ResourceARNList=[key], Tags={"keystead:tang": "web1"})
    assert "kms:PutKeyPolicy" in reply["FailedResourcesMap"][key]["ErrorMessage"]
    assert tags_of(server, key) == {}


def test_the_request_and_each_key_have_a_record(server):
    allowed = new_key(server)
    denied = new_key(server)
    user = new_user(server, allow(OF_TAGGING_API), allow(OF_KMS, allowed))
    tags = {"Team": "shop", "_custom_key_material_": "c2VjcmV0"}
    reply = user.client(SERVICE).tag_resources(ResourceARNList=[allowed, denied], Tags=tags)

    whole = record_of(server, reply)
    assert (whole["eventSource"], whole["eventName"]) == ("tagging.amazonaws.com", "TagResources")
    assert whole["readOnly"] is False
    assert whole["requestParameters"] == {
        "resourceARNList": [allowed, denied],
        "tags": {"Team": "shop", "_custom_key_material_": "(hidden)"},
    }
    assert whole["responseElements"] == {"failedResourcesMap": {denied: "AccessDeniedException"}}

    records = [one for one in in_file(server) if one["userIdentity"].get("arn") == user.arn]
    parts = [one for one in records if one["eventName"] == "TagResource"]
    outcomes = [(one["requestParameters"]["keyId"], one.get("errorCode")) for one in parts]
    assert sorted(outcomes) == sorted([(allowed, None), (denied, "AccessDenied")])
    assert {one["eventSource"] for one in parts} == {"kms.amazonaws.com"}
    assert "c2VjcmV0" not in json.dumps(records)


def test_a_retry_does_not_repeat_the_change(server):
    keys = [new_key(server), new_key(server)]
    body = json.dumps({"ResourceARNList": keys, "Tags": {"stage": "first"}})
    headers = {"amz-sdk-invocation-id": str(uuid.uuid4())}
    assert failures(send(server, "TagResources", body, headers=headers).body) == {}
    assert tag(server.client(SERVICE), keys[:1], {"stage": "second"}) == {}
    assert failures(send(server, "TagResources", body, headers=headers).body) == {}
    assert [tags_of(server, key)["stage"] for key in keys] == ["second", "first"]


def test_each_key_counts_against_the_quota_of_tags(tmp_path):
    with serving(tmp_path, {"request_quota": [{"tags": 1}]}) as server:
        keys = [new_key(server) for _ in range(20)]
        failed = tag(server.client(SERVICE), keys, {"team": "shop"})
        assert set(failed.values()) == {"ThrottlingException"}
        tagged = {key for key in keys if tags_of(server, key)}
        assert tagged and tagged == set(keys) - failed.keys()


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"ResourceARNList": []}, "1 to 20 ARNs"),
        ({"ResourceARNList": [key_arn(ABSENT_ID)] * 21}, "1 to 20 ARNs"),
        ({"Tags": {}}, "Tags must have 1 to 50"),
        ({"Tags": {str(number): "" for number in range(51)}}, "Tags must have 1 to 50"),
        ({"Tags": {"a": "b", "": "b"}}, "1 to 128 characters"),
        ({"Tags": {"a": "b", "k" * 129: "b"}}, "1 to 128 characters"),
        ({"Tags": {"a": "b", "c": "v" * 257}}, "at most 256 characters"),
        ({"TagKeys": []}, "TagKeys must have 1 to 50"),
        ({"TagKeys": ["team"] * 51}, "TagKeys must have 1 to 50"),
        ({"TagKeys": ["team", ""]}, "1 to 128 characters"),
    ],
)
def test_a_request_beyond_the_limits_changes_nothing(server, change, words):
    key = new_key(server, {"team": "shop"})
    operation = "UntagResources" if "TagKeys" in change else "TagResources"
    body = {"ResourceARNList": [key], "Tags": {"a": "b"}} | change
    reply = send(server, operation, json.dumps(body))
    assert (reply.status, reply.code) == (400, "InvalidParameterException")
    assert words in reply.message
    assert tags_of(server, key) == {"team": "shop"}


def test_a_malformed_request_changes_nothing(server):
    key = new_key(server)
    for text in (ABSENT_ID, "arn:aws:kms", key.replace(":aws:", ":aws-cn:"), key + "x" * 1000):
        with refused_saying("InvalidParameterException", "Item 2 of ResourceARNList"):
            tag(server.client(SERVICE), [key, text], {"a": "b"})
    repeated = f'{{"ResourceARNList": ["{key}"], "Tags": {{"a": "b", "a": "c"}}}}'
    assert "the same key twice" in send(server, "TagResources", repeated).message
    body = json.dumps({"ResourceARNList": [key], "Tags": {"a": "b"}})
    assert send(server, "TagResources", body, service="kms").code == "InvalidSignatureException"
    assert tags_of(server, key) == {}


def test_in_cbor(server):
    key = new_key(server)
    absent = key_arn(ABSENT_ID)
    with cbor.clients_use_cbor():
        client = server.client(SERVICE)
        assert tag(client, [key, absent], {"a": "b", "c": "d"}) == {absent: "NotFoundException"}
        assert untag(client, [key], ["a"]) == {}
    assert tags_of(server, key) == {"c": "d"}

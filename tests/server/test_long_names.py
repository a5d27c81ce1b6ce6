"""An error and its audit record repeat only the ends of a long name in a JSON request."""

import json

import pytest
from support.audit_trail import in_file
from support.node import serving

TARGETS = [
    "TrentService.DescribeKey",
    "KeysteadCredentials.RevokeCredentials",
    "KeysteadCredentials.ReadmitPerson",
    "KeysteadCredentials.ListCredentials",
    "KeysteadStoredKeys.RemoveKmipCertificate",
    "Keystead.SearchKeys",
    "Keystead.RehearseKey",
    "Keystead.ListRolesForWebIdentity",
    "CloudTrail_20131101.LookupEvents",
    "CloudTrail_20131101.KeysteadSearchEvents",
    "ResourceGroupsTaggingAPI_20170126.GetResources",
]
# These have a type other than text, so the parser's message would quote the value.
TYPED_MEMBERS = "WithDescendants", "MaxResults", "ResourcesPerPage", "Limit"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("names")) as server:
        yield server


def send(node, target, body):
    service = {"CloudTrail": "cloudtrail", "ResourceGr": "tagging"}.get(target[:10], "kms")
    return node.send(node.sign(target, json.dumps(body).encode(), service=service))


@pytest.mark.parametrize("name", ["Z" * 60_000, "Z " * 30_000, "é" * 10_000], ids=len)
def test_no_service_repeats_a_long_name_or_value(node, name):
    bodies = [{name: 1}, *({member: name} for member in TYPED_MEMBERS)]
    long_replies = [
        (target, next(iter(body))[:20])
        for target in TARGETS
        for body in bodies
        if (reply := send(node, target, body)).status != 200 and len(reply.text) > 1000
    ]
    assert long_replies == []
    assert [one["eventName"] for one in in_file(node) if name[:500] in str(one)] == []


def test_the_error_still_names_the_member_and_the_right_ones(node):
    target = "KeysteadCredentials.RevokeCredentials"
    assert "`Idd`" in send(node, target, {"Idd": "x"}).text
    said = send(node, target, {"Begin" + "Z" * 60_000: 1}).text
    assert "`BeginZZZ" in said and "`WithDescendants`" in said

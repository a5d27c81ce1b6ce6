"""GetResources of the Resource Groups Tagging API finds keys by their tags."""

import uuid

import pytest
from support.expect import refused, refused_saying
from support.node import OTHER_ACCOUNT
from support.people import new_user
from support.policies import allow

SERVICE = "resourcegroupstaggingapi"


@pytest.fixture(scope="module")
def tagged(node):
    """A tag's name, and the ARNs of keys by its value."""
    name, kms = uuid.uuid4().hex, node.client()

    def create(value):
        return kms.create_key(Tags=[{"TagKey": name, "TagValue": value}])["KeyMetadata"]["Arn"]

    return name, {value: create(value) for value in "abc"}


def found(client, **parameters):
    pages = client.get_paginator("get_resources").paginate(**parameters)
    return sorted(key["ResourceARN"] for page in pages for key in page["ResourceTagMappingList"])


def test_filters(node, tagged):
    (name, arns), client = tagged, node.client(SERVICE)
    by_name = {"TagFilters": [{"Key": name}]}
    everything = sorted(arns.values())
    assert found(client, **by_name) == everything
    assert found(client, **by_name, ResourcesPerPage=1) == everything
    assert found(client, **by_name, ResourceTypeFilters=["kms:key"]) == everything
    assert found(client, **by_name, ResourceTypeFilters=["s3"]) == []
    assert found(client, TagFilters=[{"Key": name, "Values": ["b", "z"]}]) == [arns["b"]]
    assert found(client, TagFilters=[{"Key": name}, {"Key": "absent"}]) == []
    [key] = client.get_resources(ResourceARNList=[arns["a"]])["ResourceTagMappingList"]
    assert key == {"ResourceARN": arns["a"], "Tags": [{"Key": name, "Value": "a"}]}


def test_who_sees_tags(node, tagged):
    name, arns = tagged
    foreign = node.client(SERVICE, account=OTHER_ACCOUNT)
    assert found(foreign, TagFilters=[{"Key": name}]) == []
    assert found(foreign, ResourceARNList=[arns["a"]]) == []
    with refused_saying("AccessDeniedException", "tag:GetResources"):
        new_user(node, allow("kms:*")).client(SERVICE).get_resources()
    allowed = new_user(node, allow("tag:GetResources")).client(SERVICE)
    assert len(found(allowed, TagFilters=[{"Key": name}])) == 3


def test_refusals(node):
    client = node.client(SERVICE)
    with refused("InvalidParameterException"):
        client.get_resources(PaginationToken="made up")
    with refused("InvalidParameterException"):
        client.get_resources(ResourcesPerPage=0)
    with refused_saying("UnsupportedOperationException", "only GetResources"):
        client.get_tag_keys()

"""AWS's newest models have no operation, member, value or preferred protocol that we lack.

The tests of the api crate tie the files in DATA to our messages. Our pinned botocore stands for
the rest: the small services, and the operations that docs/reference/aws-differences.md excludes.
After a failure, serve or exclude what is new, and then raise that version.
"""

import copy
import json

import botocore.loaders
import pytest
from botocore.model import ServiceModel
from support import cbor
from support.models import DATA, FILES, members, model

TABLES = FILES | {"kms": "operations.json"}
SMALL_SERVICES = {
    "cloudtrail": [
        "DescribeTrails",
        "GetEventSelectors",
        "GetTrailStatus",
        "ListPublicKeys",
        "ListTags",
        "LookupEvents",
    ],
    "resourcegroupstaggingapi": ["GetResources", "TagResources", "UntagResources"],
}


def described(operation):
    inputs, outputs = members(operation.input_shape), members(operation.output_shape)
    return {"members": inputs, "output_members": outputs}


def paths_in(path, entry):
    """Yields the path of every member and of every value of an enumeration."""
    yield from (f"{path}={value}" for value in entry.get("enum", []))
    for part, separator in (("members", "."), ("output_members", " returns ")):
        for name, member in entry.get(part, {}).items():
            yield path + separator + name
            yield from paths_in(path + separator + name, member)
    for part in entry.keys() & {"item", "value"}:
        yield from paths_in(path, entry[part])


def lacking(service, description):
    newest, pinned = ServiceModel(description), model(service)
    if service in TABLES:
        ours = json.loads((DATA / TABLES[service]).read_text())
    else:
        ours = {name: described(pinned.operation_model(name)) for name in SMALL_SERVICES[service]}
    found = set(newest.operation_names) - set(ours if service == "kms" else pinned.operation_names)
    for name, entry in ours.items():
        theirs = described(newest.operation_model(name))
        found |= set(paths_in(name, theirs)) - set(paths_in(name, entry))
    # Each SDK has its own order of preference, so any protocol in the list may be chosen.
    protocols = {"json", cbor.PROTOCOL} if service in cbor.SERVICES else {"query"}
    found |= set(newest.metadata["protocols"]) - protocols
    return found | ({newest.metadata["auth"][0]} - {"aws.auth#sigv4"})


@pytest.fixture(scope="module")
def load(newest_boto3):
    print(*(path.stem for path in newest_boto3.glob("botocore-*")))
    folders = [str(newest_boto3 / "botocore/data")]
    loader = botocore.loaders.Loader(folders, include_default_search_paths=False)
    return lambda service: loader.load_service_model(service, "service-2")


@pytest.mark.parametrize("service", [*TABLES, *SMALL_SERVICES])
def test_nothing_is_lacking(load, service):
    found = lacking(service, load(service))
    assert not found, "\n".join(sorted(found))


def test_each_kind_of_addition_is_noticed(load):
    changed = copy.deepcopy(load("kms"))
    changed["operations"]["Shred"] = changed["operations"]["Encrypt"]
    changed["shapes"]["KeyListEntry"]["members"]["Owner"] = {"shape": "ArnType"}
    changed["metadata"]["protocols"].append("future")
    added = lacking("kms", changed) - lacking("kms", load("kms"))
    assert added == {"Shred", "ListKeys returns Keys.Owner", "future"}

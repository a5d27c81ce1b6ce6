"""Cloud Custodian finds what is in the account, and tags keys."""

import json
import re

import pytest
from support.pages import blocks

from .conftest import PAGE

SOME_POLICIES_FAILED = 2
TRAILS = {"node-1", "node-2", "node-3"}
ACCOUNT = {"the account"}
NAME_MEMBERS = ("AliasName", "UserName", "RoleName", "GroupName", "Name")


def having(kind, key, value):
    return {"type": kind, "key": key, "value": value}


# A resource type, a filter, and what they must find.
SEARCHES = [
    ("kms-key", {"KeyState": "PendingDeletion"}, {"doomed"}),
    ("kms-key", {"MultiRegion": True}, {"multi-region"}),
    ("kms", {"type": "grant-count", "min": 1}, {"alias/shared"}),
    ("iam-user", {"tag:owner": "absent"}, {"scanner"}),
    ("iam-user", having("policy", "PolicyName", "AdministratorAccess"), {"admin"}),
    ("iam-user", having("group", "GroupName", "applications"), {"shop"}),
    ("iam-user", having("credential", "access_keys.last_used_service", "iam"), {"scanner"}),
    ("iam-user", having("mfa-device", "UserName", "not-null"), set()),
    (
        "iam-user",
        {"type": "check-permissions", "actions": ["kms:Decrypt"], "match": "allowed"},
        {"admin", "shop"},
    ),
    ("iam-group", {"type": "has-users", "value": True}, {"applications"}),
    ("iam-role", "cross-account", {"foreign"}),
    ("cloudtrail", having("status", "IsLogging", True), TRAILS),
    ("cloudtrail", having("event-selectors", "EventSelectors[0].ReadWriteType", "All"), TRAILS),
    ("account", having("iam-summary", "AccountAccessKeysPresent", 1), ACCOUNT),
    # This filter finds an account that lacks such a trail.
    ("account", {"type": "check-cloudtrail", "running": True, "file-digest": True}, set()),
    ("account", {"type": "check-cloudtrail", "kms": True}, ACCOUNT),
]


def found_by(site, policy):
    def name_of(resource):
        if "KeyId" in resource:
            return site.name_of(resource["KeyId"])
        names = (resource[member] for member in NAME_MEMBERS if member in resource)
        return next(names, "the account")

    resources = json.loads((site.folder / "custodian" / policy / "resources.json").read_text())
    return {name_of(resource) for resource in resources}


def search(site, searches, status=0):
    """Runs a policy for each search, whose name is `search-` and its number. Returns the log."""
    policies = [
        {"name": f"search-{number}", "resource": f"aws.{resource}", "filters": [condition]}
        for number, (resource, condition, *_) in enumerate(searches)
    ]
    (site.folder / "searches.json").write_text(json.dumps({"policies": policies}))
    command = "custodian run --cache-period 0 --output-dir custodian searches.json"
    return site.run(f". ./scanner.env; {command}", status)


def all_tags(site):
    def tags_of(key):
        tags = site.kms.list_resource_tags(KeyId=key)["Tags"]
        return {tag["TagKey"]: tag["TagValue"] for tag in tags}

    return {name: tags_of(key) for name, key in site.keys.items()}


def test_searches_find_what_is_there(site):
    search(site, SEARCHES)
    for number, (resource, condition, expected) in enumerate(SEARCHES):
        assert found_by(site, f"search-{number}") == expected, (resource, condition)


@pytest.mark.parametrize(
    ("resource", "condition", "call"),
    [
        ("iam-user", {"type": "usage"}, "GenerateServiceLastAccessedDetails"),
        ("iam-role", "used", "ListFunctions"),
        ("iam-policy", {"tag:owner": "absent"}, "GetResources"),
    ],
)
def test_what_the_page_excludes_fails_with_an_error(site, resource, condition, call):
    assert f"calling the {call} " in search(site, [(resource, condition)], SOME_POLICIES_FAILED)


def test_the_policies_of_the_recipe(site):
    [policies] = blocks(PAGE, ("yaml",))["Cloud Custodian"]
    (site.folder / "keys.yml").write_text(policies)
    before = all_tags(site)

    site.follow("Run the policies", "--dryrun")
    assert found_by(site, "without-rotation") == {"plain", "public", "shared", "multi-region"}
    assert found_by(site, "open-to-other-accounts") == {"public", "shared"}
    assert found_by(site, "without-owner") == {"plain"}
    assert "tag:TagResources" in site.follow("Run the policies", status=SOME_POLICIES_FAILED)
    assert all_tags(site) == before

    site.follow("Allow tags")
    site.follow("Run the policies")
    tags = all_tags(site)
    assert re.search(r"schedule-deletion@\d{4}/\d\d/\d\d", tags["disabled"].pop("cleanup"))
    assert tags == before | {"plain": {"owner": "unknown"}}
    marked = {"type": "marked-for-op", "tag": "cleanup", "op": "schedule-deletion"}
    search(site, [("kms-key", marked), ("kms-key", marked | {"skew": 91})])
    assert (found_by(site, "search-0"), found_by(site, "search-1")) == (set(), {"disabled"})

    site.kms.enable_key(KeyId=site.keys["disabled"])
    site.follow("Run the policies")
    assert all_tags(site) == before | {"plain": {"owner": "unknown"}}

    (site.folder / "keys.yml").write_text(policies.replace("owner", "team"))
    assert "tag:TagResources" in site.follow("Run the policies", status=SOME_POLICIES_FAILED)
    assert not any("team" in tags for tags in all_tags(site).values())

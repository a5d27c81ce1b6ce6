"""Prowler's verdicts are true of the account that it scans."""

import collections
import json
import pathlib
import re

import pytest
from support.pages import page_text

from .conftest import PAGE

SOME_CHECKS_FAILED = 3
SYMMETRIC_KEYS = {"plain", "rotated", "public", "shared", "multi-region"}
ENABLED_KEYS = SYMMETRIC_KEYS | {"signing", "post-quantum"}
ALL_KEYS = ENABLED_KEYS | {"disabled", "doomed"}
USERS = {"admin", "shop", "scanner"}
POLICIES = {"all-of-kms", "encrypt", "escalate"}
TRAILS = {"node-1", "node-2", "node-3"}
ROOT = "<root_account>"

# The resources that each check must judge, and those among them that must fail.
EXPECTED = {
    "kms_cmk_rotation_enabled": (SYMMETRIC_KEYS, SYMMETRIC_KEYS - {"rotated"}),
    "kms_key_not_publicly_accessible": (ENABLED_KEYS, {"public"}),
    "kms_cmk_not_multi_region": (ENABLED_KEYS, {"multi-region"}),
    "kms_cmk_are_used": (ALL_KEYS, {"disabled"}),
    "kms_cmk_not_deleted_unintentionally": (ALL_KEYS - {"disabled"}, {"doomed"}),
    "iam_avoid_root_usage": ({ROOT}, {ROOT}),
    "iam_no_root_access_key": ({ROOT}, {ROOT}),
    "iam_root_mfa_enabled": ({ROOT}, {ROOT}),
    "iam_rotate_access_key_90_days": (USERS | {ROOT}, set()),
    "iam_user_two_active_access_key": (USERS | {ROOT}, {"admin"}),
    "iam_user_administrator_access_policy": (USERS, {"admin"}),
    "iam_role_administratoraccess_policy": ({"own", "foreign"}, {"foreign"}),
    "iam_policy_no_full_access_to_kms": (POLICIES, {"all-of-kms"}),
    "iam_policy_allows_privilege_escalation": (POLICIES, {"escalate"}),
    "cloudtrail_log_file_validation_enabled": (TRAILS, set()),
    "cloudtrail_kms_encryption_enabled": (TRAILS, TRAILS),
    "cloudtrail_multi_region_enabled": ({"node-1"}, set()),
    "cloudtrail_multi_region_enabled_logging_management_events": ({"node-1"}, set()),
}
# What Keystead does not have. Prowler logs an error for each.
UNANSWERED = {
    "DescribeRegions",
    "DescribeOrganization",
    "ListBuckets",
    "GenerateServiceLastAccessedDetails",
    # For the AWS managed policies of AWS Support and CloudShell.
    "ListEntitiesForPolicy",
}


@pytest.fixture(scope="module")
def log(site):
    return site.follow("Prowler", "--log-level ERROR --no-color", SOME_CHECKS_FAILED)


@pytest.fixture(scope="module")
def verdicts(site, log):
    """The results by check and resource."""
    [report] = (site.folder / "prowler").glob("*.ocsf.json")
    verdicts = collections.defaultdict(dict)
    for finding in json.loads(report.read_text()):
        [resource] = finding["resources"]
        is_key = ":key/" in resource["uid"]
        name = site.name_of(resource["uid"]) if is_key else resource["name"]
        verdicts[finding["metadata"]["event_code"]][name] = finding["status_code"]
    return verdicts


@pytest.mark.parametrize("check", EXPECTED)
def test_the_verdicts_are_true(verdicts, check):
    judged, failing = EXPECTED[check]
    assert verdicts[check] == {name: "FAIL" if name in failing else "PASS" for name in judged}


def test_nothing_passes_that_keystead_cannot_show(verdicts):
    lacking = re.compile("password_policy|root_.*mfa|saml|support_role|insights|cloudwatch|bucket")
    checks = [check for check in verdicts if lacking.search(check)]
    assert len(checks) > 10
    assert [check for check in checks if "PASS" in verdicts[check].values()] == []
    assert "iam_user_with_temporary_credentials" not in verdicts


def test_no_check_crashes_and_only_known_calls_fail(log):
    errors = [line for line in log.splitlines() if "ERROR" in line]
    calls = [re.search(r"when calling the (\w+) operation", line) for line in errors]
    assert all(calls), log
    assert {call[1] for call in calls} == UNANSWERED


@pytest.mark.usefixtures("log")
def test_the_recipe_allows_every_call(site):
    records = site.records_of_scanner()
    assert "GetTrailStatus" in {record["eventName"] for record in records}
    assert [record for record in records if record.get("errorCode") == "AccessDenied"] == []


def test_the_page_names_the_tested_releases():
    [wanted] = re.findall(r"`pip install (prowler.*?)`", page_text(PAGE))
    tested = pathlib.Path(__file__).with_name("prowler.txt").read_text().splitlines()
    assert set(wanted.split()) <= set(tested)

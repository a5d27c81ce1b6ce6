"""The days of a search in the audit trail, and its export."""

import csv
import datetime
import json

import pytest
from console.browsing import HOSTILE
from support.people import new_user, unique_name
from support.policies import allow


def test_days(tab, kms, arn):
    created = kms.describe_key(KeyId=arn)["KeyMetadata"]["CreationDate"].astimezone(datetime.UTC)
    before, day, after = (str(created.date() + datetime.timedelta(days)) for days in (-1, 0, 1))
    tab.open("audit", key=arn, operation="CreateKey")
    for first, last, count in ("", before, 0), (after, "", 0), (day, day, 1):
        tab.fill("First day", first)
        tab.fill("Last day", last)
        tab.press("Search")
        assert tab.page.locator("tbody tr").count() == count
        assert len(json.loads(tab.download("Export JSON")[1])["Records"]) == count
    tab.check()
    mistakes = {
        "is after the last day": {"from": after, "to": day},
        "is not a day": {"to": "2026-02-30"},
        "not both": {"to": day, "hours": 1},
    }
    for cause, fields in mistakes.items():
        assert tab.open("audit", **fields).status == 400 and cause in tab.text


def test_an_export_has_the_records_of_the_command(tab, node, kms, arn):
    context = {"a": f"={HOSTILE}\u202e"}
    for _ in range(60):
        kms.encrypt(KeyId=arn, Plaintext=b"x", EncryptionContext=context)
    tab.open("audit", key=arn, operation="Encrypt")
    name, text = tab.download("Export JSON")
    assert name.endswith(".json") and "incomplete" not in name and "\u202e" not in text
    [records] = json.loads(text).values()
    assert [one["requestParameters"]["encryptionContext"] for one in records] == [context] * 60
    printed = node.done("audit", "export", "--key-id", arn, "--operation=Encrypt", "--format=csv")
    assert sorted(tab.download("Export CSV")[1].splitlines()) == sorted(printed.splitlines())


@pytest.mark.slow
def test_an_export_says_that_it_is_cut(tab, kms, arn):
    calls = 2200
    for _ in range(calls):
        kms.encrypt(KeyId=arn, Plaintext=b"x", EncryptionContext={"a": "x" * 7500})
    tab.open("audit", key=arn, operation="Encrypt")
    name, text = tab.download("Export CSV")
    header, *rows, note = csv.reader(text.splitlines())
    assert name.endswith("-incomplete.csv") and len(note) == len(header)
    assert f"only the newest {len(rows)} records" in note[0] and len(rows) < calls
    assert json.loads(tab.download("Export JSON")[1])["Cut"] == note[0]


def test_an_access_key_a_range_and_the_target_of_a_change(tab, node):
    user = new_user(node, allow("iam:CreateGroup"))
    group = unique_name("group")
    user.client("iam").create_group(GroupName=group)
    tab.open("audit", **{"access-key": user.access_key[0]})
    assert tab.page.locator("tbody tr").count() == 1 and f"group {group}" in tab.text
    for addresses, count in ("127.0.0.0/8", 1), ("10.0.0.0/8", 0):
        tab.fill("Source", addresses)
        tab.press("Search")
        assert tab.page.locator("tbody tr").count() == count
    tab.check()

"""A user sees what the API would tell them, and opening a page is never a denied call."""

import json

from support.people import new_user
from support.policies import allow


def denials(node, user):
    return node.done("audit", "export", "--principal", user.arn, "--result", "Error")


def test_a_user_without_rights(open_console, node, kms, alias, arn):
    user = new_user(node)
    tab = open_console(user)
    pages = {
        ("keys", ""): "you need kms:ListKeys",
        ("new-key", ""): "you need kms:CreateKey",
        ("audit", ""): "you need cloudtrail:LookupEvents",
        ("export", ""): "you need cloudtrail:LookupEvents",
        ("principals", ""): "you need keystead:ListPrincipals",
        ("principal", ""): "you need keystead:ListReachableKeys",
        ("cluster", ""): "This page is for operators",
        ("absent", ""): "no such page",
    }
    for page in ("key", "policy", "explain", "change", "public-key"):
        pages[page, alias] = "or you lack kms:DescribeKey"
    for (page, key), words in pages.items():
        tab.open(page, id=key)
        assert words in tab.text and arn not in tab.page.content()
    tab.check()
    texts = []
    for name in (alias, "alias/absent"):
        tab.open("key", id=name)
        texts.append(tab.text.replace(name, ""))
    assert texts[0] == texts[1]
    assert denials(node, user) == ""


def test_a_user_who_may_describe_one_key(open_console, node, kms, alias, arn):
    kms.tag_resource(KeyId=arn, Tags=[{"TagKey": "team", "TagValue": "unseen"}])
    other = kms.create_key(Description="unseen")["KeyMetadata"]["KeyId"]
    user = new_user(node, allow("kms:ListKeys"), allow("kms:DescribeKey", arn))
    tab = open_console(user)
    tab.open("keys", q=other)
    assert "You may not describe this key" in tab.text
    tab.check()
    for fields in ({"q": "unseen"}, {"q": alias}, {"q": other, "state": "Enabled"}):
        tab.open("keys", **fields)
        assert "No key matches" in tab.text
    tab.open("key", id=arn)
    assert tab.section("What you may do").locator("li").all_inner_texts() == ["DescribeKey"]
    assert "need" not in tab.text.lower()
    tab.page.get_by_text("Your permissions hide parts of this page").click()
    lacking = "ListKeyAccess LookupEvents ListGrants ListAliases ListResourceTags ListKeyRotations"
    assert all(f":{action}" in tab.text for action in lacking.split())
    assert alias not in tab.page.content() and "unseen" not in tab.page.content()
    assert (
        tab.page.locator("main :is([href^=change], [action=change], [href^=policy])").count() == 0
    )
    tab.check()
    for page in ("policy", "explain"):
        assert tab.open(page, id=arn).status == 403 and "kms:GetKeyPolicy" in tab.text
    tab.open("change", id=arn, action="disable")
    assert "you need cloudtrail:LookupEvents" in tab.text
    assert denials(node, user) == ""
    tab.press("Confirm")
    assert "The cluster denied this" in tab.text
    assert json.loads(denials(node, user))["eventName"] == "DisableKey"


def test_users_their_access_keys_and_their_keys(tab, node, alias, arn):
    first, second = new_user(node, allow("kms:Decrypt", arn)), new_user(node)
    tab.follow("Users and roles")
    listed = tab.section("Access keys").locator("tbody th").all_inner_texts()
    assert listed[-2:] == [first.access_key[0], second.access_key[0]]
    assert first.access_key[1] not in tab.page.content()
    tab.check()
    tab.follow(first.name)
    assert tab.page.locator("tbody th a").all_inner_texts() == [alias]
    assert f"identity-based policy user/{first.name}/" in tab.text
    tab.open("principal", arn=second.arn)
    assert "It may do nothing" in tab.text

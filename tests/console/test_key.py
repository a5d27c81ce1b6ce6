"""The list of keys, the page of one key, and every change that they offer."""

import base64
import json
import os
import subprocess

import pytest
from botocore.exceptions import ClientError
from console.browsing import HOSTILE
from support.node import OTHER_ACCOUNT, binary
from support.people import new_user, unique_name
from support.policies import FOREIGN_ROOT, allow, policy, statement
from support.sessions import assume, keys_of, new_role, trust

CONTEXT = {"app": "billing"}


def test_who_may_who_did_and_who_did_not(tab, node, kms, alias, arn):
    busy, idle, stranger, member = (new_user(node) for _ in range(4))
    role, iam, group = new_role(node, document=trust(busy.arn)), node.client("iam"), unique_name()
    iam.create_group(GroupName=group)
    document = json.dumps(policy(allow("kms:Decrypt", arn)))
    iam.put_group_policy(GroupName=group, PolicyName="read", PolicyDocument=document)
    iam.add_user_to_group(GroupName=group, UserName=member.name)
    condition = {"StringEquals": {"kms:EncryptionContext:app": "billing"}}
    statements = [
        statement(),
        statement(Sid="App", Principal={"AWS": role["Arn"]}, Condition=condition),
        statement(Principal={"AWS": FOREIGN_ROOT}, Action="kms:Encrypt"),
    ]
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(*statements)))
    grant = kms.create_grant(KeyId=arn, GranteePrincipal=idle.arn, Operations=["Encrypt"])
    session = node.client(credentials=keys_of(assume(busy.client("sts"), role)))
    for _ in range(3):
        session.encrypt(KeyId=alias, Plaintext=b"x", EncryptionContext=CONTEXT)
    with pytest.raises(ClientError):
        stranger.client().encrypt(KeyId=alias, Plaintext=b"x")

    tab.open("key", id=alias)
    may, used = tab.section("Who may use it"), tab.section("Who used it")
    reasons = {
        role["RoleName"]: ["statement 2 (App)", f"Assumed by {busy.name}", "app StringEquals"],
        idle.name: [f"grant {grant['GrantId']}"],
        member.name: [f"group/{group}/read"],
        OTHER_ACCOUNT: ["That account's own policies can limit this"],
    }
    for name, texts in reasons.items():
        assert all(text in tab.row(name, may).inner_text() for text in texts), tab.text
    assert tab.row(stranger.name, may).count() == 0
    assert tab.row(role["RoleName"], used).get_by_role("cell").all_inner_texts()[1:] == ["3", "0"]
    assert tab.row(stranger.name, used).get_by_role("link", name="Why").count() == 1
    assert used.locator("svg title").text_content().endswith(": 3, and 1 failed")
    unused = tab.page.locator("#idle li").all_inner_texts()
    assert {idle.name, member.name} <= set(unused) and role["RoleName"] not in unused
    tab.check()

    for action in ("disable", "schedule-deletion"):
        tab.open("change", id=alias, action=action, days=7)
        assert tab.row(role["RoleName"]).count() == 1
    tab.check()


def test_search_and_filters(tab, kms, alias, arn):
    other = kms.create_key(Description=f"Wages of {alias[6:]}")["KeyMetadata"]["KeyId"]
    kms.disable_key(KeyId=other)

    def found(**fields):
        tab.open("keys", **fields)
        return tab.page.locator("tbody th a").all_inner_texts()

    for text in (alias, arn):
        assert found(q=text) == [alias]
    assert found(q=alias[6:14]) == found(q=alias[8:]) == [alias, other]
    assert found(q=alias[8:], state="Disabled") == [other]
    tab.check()
    assert found(q=alias, usage="SIGN_VERIFY") == [] and "No key matches" in tab.text
    tab.check()
    tab.open("keys")
    tab.page.get_by_role("searchbox").fill(alias)
    with tab.page.expect_navigation():
        tab.page.keyboard.press("Enter")
    assert "q=alias%2F" in tab.page.url


def test_create(tab, kms, alias):
    tab.follow("Create a key")
    tab.check()
    tab.fill("Alias", f"{alias[6:]}-new")
    tab.fill("Description", HOSTILE)
    tab.page.get_by_label("Kind").select_option(label="Signatures: Ed25519")
    tab.press("Continue")
    tab.check()
    tab.press("Confirm")
    made = kms.describe_key(KeyId=f"{alias}-new")["KeyMetadata"]
    assert (made["KeySpec"], made["Description"]) == ("ECC_NIST_EDWARDS25519", HOSTILE)
    assert HOSTILE in tab.text
    tab.open("change", action="create", alias=alias, kind="SYMMETRIC_DEFAULT ENCRYPT_DECRYPT")
    assert f"Another key has {alias}" in tab.text


def test_every_change_is_made_and_recorded_as_the_user(tab, node, admin, kms, alias, arn):
    kms.create_grant(KeyId=arn, GranteePrincipal=admin.arn, Operations=["Encrypt"])
    tab.open("key", id=alias)
    tab.fill("New alias", f"{alias[6:]}-2")
    steps = [
        (tab.press, "Add the alias", "CreateAlias"),
        (tab.follow, f"Delete {alias}-2", "DeleteAlias"),
        (tab.press, "Add the tag", "TagResource"),
        (tab.follow, "Remove the tag team", "UntagResource"),
        (tab.follow, f"Revoke the grant of {admin.name}", "RevokeGrant"),
        (tab.press, "Turn on", "EnableKeyRotation"),
        (tab.follow, "Turn off", "DisableKeyRotation"),
        (tab.follow, "Rotate now", "RotateKeyOnDemand"),
        (tab.follow, "Disable", "DisableKey"),
        (tab.press, "Schedule", "ScheduleKeyDeletion"),
        (tab.follow, "Cancel the deletion", "CancelKeyDeletion"),
        (tab.follow, "Enable", "EnableKey"),
    ]
    for choose, name, operation in steps:
        if operation == "TagResource":
            tab.fill("Tag name", "team")
        choose(name)
        command = tab.page.locator(".command").inner_text()
        assert command.startswith(("aws kms ", "keystead key "))
        tab.press("Confirm")
        assert "Done" in tab.text and command in tab.text
    exported = node.done("audit", "export", "--key-id", arn, "--principal", admin.arn)
    records = [json.loads(line) for line in exported.splitlines()]
    changes = [
        one["eventName"] for one in records if not one["readOnly"] and "errorCode" not in one
    ]
    assert sorted(changes) == sorted(operation for *_, operation in steps)


def test_a_shown_command_does_the_same(tab, node, kms, alias):
    kind = "SYMMETRIC_DEFAULT ENCRYPT_DECRYPT"
    tab.open("change", action="create", alias=f"{alias}-c", kind=kind, description=f"-{HOSTILE}")
    key, secret = node.credentials("0" * 12)
    path = f"{binary().parent}:{os.environ['PATH']}"
    shell = node.shell(PATH=path, AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    subprocess.run(["sh", "-c", tab.page.locator(".command").inner_text()], env=shell, check=True)
    assert kms.describe_key(KeyId=f"{alias}-c")["KeyMetadata"]["Description"] == f"-{HOSTILE}"


@pytest.mark.parametrize(
    ("spec", "usage", "there", "back"),
    [
        ("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT", "Encrypt", "Decrypt"),
        ("RSA_2048", "ENCRYPT_DECRYPT", "Encrypt", "Decrypt"),
        ("ECC_NIST_P384", "SIGN_VERIFY", "Sign", "Verify"),
        ("HMAC_512", "GENERATE_VERIFY_MAC", "GenerateMac", "VerifyMac"),
    ],
)
def test_try_a_key(tab, kms, spec, usage, there, back):
    tab.open("key", id=kms.create_key(KeySpec=spec, KeyUsage=usage)["KeyMetadata"]["KeyId"])
    tab.page.locator("[name=text]").fill(HOSTILE)
    tab.press(there)
    tab.press(back)
    assert f"{back} succeeded" in tab.text and (back != "Decrypt" or HOSTILE in tab.text)
    tab.fill("in base64", "AAAA")
    tab.press(back)
    assert "Exception" in tab.page.get_by_role("alert").inner_text()
    if spec == "SYMMETRIC_DEFAULT":
        tab.check()


def test_hostile_names_stay_text(tab, node, kms, alias, arn):
    user, odd = new_user(node), new_user(node, allow("kms:Decrypt"), Path="/<b>'\"/")
    condition = {"StringEquals": {"kms:EncryptionContext:a": HOSTILE}}
    named = statement(Sid=HOSTILE, Principal={"AWS": user.arn}, Condition=condition)
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(statement(), named)))
    kms.update_key_description(KeyId=arn, Description=HOSTILE + "w" * 3000)
    kms.tag_resource(KeyId=arn, Tags=[{"TagKey": "javascript:a", "TagValue": "a b+c"}])
    subset = {"EncryptionContextSubset": {HOSTILE: HOSTILE}}
    kms.create_grant(
        KeyId=arn, GranteePrincipal=user.arn, Operations=["Decrypt"], Constraints=subset
    )
    with pytest.raises(ClientError):
        user.client().encrypt(KeyId=arn, Plaintext=b"x", EncryptionContext={"b": HOSTILE})
    pages = [
        ("keys", {"q": alias}),
        ("key", {"id": alias}),
        ("principal", {"arn": user.arn}),
        ("explain", {"id": alias, "principal": user.arn}),
        ("change", {"id": alias, "action": "tag", "name": HOSTILE}),
        ("key", {"id": HOSTILE}),
    ]
    for page, fields in pages:
        tab.open(page, **fields)
        assert "<img src=//example.invalid" in tab.text, page
        tab.check()
    tab.open("principals", q=odd.name)
    assert odd.arn in tab.text
    tab.follow(odd.name)
    assert odd.arn in tab.text and "Decrypt" in tab.text
    tab.check()
    tab.open("policy", id=alias)
    assert json.loads(tab.page.locator("textarea").input_value())["Statement"][1] == named
    tab.open("audit", key=alias, result="AccessDenied")
    tab.page.locator("summary").first.click()
    assert "<img src=//example.invalid" in tab.text
    tab.check()


def test_the_public_key_is_read_only_on_request(tab, open_console, node, kms, alias):
    arn = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
    tab.open("key", id=arn)
    assert node.done("audit", "export", "--key-id", arn, "--operation", "GetPublicKey") == ""
    tab.follow("Public key")
    tab.check()
    first, *lines, _ = shown = tab.page.locator("#pem").inner_text().splitlines()
    assert first == "-----BEGIN PUBLIC KEY-----"
    assert base64.b64decode("".join(lines)) == kms.get_public_key(KeyId=arn)["PublicKey"]
    assert tab.download("Download")[1].splitlines() == shown
    assert tab.open("public-key", id=alias).status == 404
    tab = open_console(new_user(node, allow(["kms:DescribeKey", "kms:Sign", "kms:Encrypt"])))
    tab.open("key", id=arn)
    assert tab.section("What you may do").locator("li").all_inner_texts() == ["Sign", "DescribeKey"]
    assert "Public key" not in tab.text and tab.open("public-key", id=arn).status == 403


def test_edit_the_description(tab, kms, alias):
    tab.open("key", id=alias)
    for text in (f"{HOSTILE}\nsecond line", ""):
        tab.page.get_by_text("Edit the description").click()
        tab.fill("Description", text)
        tab.check()
        tab.press("Save the description")
        assert "aws kms update-key-description" in tab.text
        tab.press("Confirm")
        assert kms.describe_key(KeyId=alias)["KeyMetadata"]["Description"] == text


def test_an_order_holds_over_all_pages(tab, open_console, node, kms):
    def listed(tab, order):
        tab.open("keys", q=mark)
        tab.page.get_by_label("Order").select_option(label=order)
        tab.press("Search")
        first = tab.page.locator("tbody th a").all_inner_texts()
        tab.follow("More keys")
        return first + tab.page.locator("tbody th a").all_inner_texts()

    mark = unique_name()
    keys = [kms.create_key(Description=mark)["KeyMetadata"]["KeyId"] for _ in range(55)]
    for key in keys[30], keys[7]:
        kms.encrypt(KeyId=key, Plaintext=b"x")
    unused = sorted(set(keys) - {keys[30], keys[7]})
    assert listed(tab, "Oldest first") == keys == listed(tab, "Newest first")[::-1]
    assert listed(tab, "Last used first") == [keys[7], keys[30], *unused]
    assert listed(tab, "Longest unused first") == [*unused, keys[30], keys[7]]
    tab.check()
    # The order does not reveal a use that the user may not see.
    reader = open_console(new_user(node, allow(["kms:ListKeys", "kms:DescribeKey"])))
    assert listed(reader, "Last used first") == sorted(keys)


def test_the_page_shows_which_versions_are_still_in_use(tab, kms, alias, arn):
    old = kms.encrypt(KeyId=arn, Plaintext=b"x")["CiphertextBlob"]
    kms.rotate_key_on_demand(KeyId=arn)
    kms.encrypt(KeyId=arn, Plaintext=b"x")
    for _ in range(2):
        kms.decrypt(CiphertextBlob=old)
    tab.open("key", id=alias)
    rows = tab.page.locator("#versions tbody tr")
    assert rows.count() == 1 and rows.locator("th").inner_text().startswith("1")
    assert rows.get_by_role("cell").all_inner_texts()[-1] == "2"
    tab.check()

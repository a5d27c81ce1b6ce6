"""An administrator gives a key, takes it back, and creates and revokes an application."""

import json
import subprocess

import pytest
from botocore.exceptions import ClientError
from console.browsing import HOSTILE
from support.node import binary
from support.people import iam_of, new_user, unique_name
from support.policies import allow, policy, statement
from support.sessions import new_role


def can_encrypt(kms, key):
    try:
        kms.encrypt(KeyId=key, Plaintext=b"text")
    except ClientError as error:
        assert error.response["Error"]["Code"] in (
            "AccessDeniedException",
            "UnrecognizedClientException",
        )
        return False
    return True


def keystead(node, *arguments):
    """Runs a command with the credentials of the account's root."""
    command = [binary(), *arguments]
    done = subprocess.run(command, env=node.shell(), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def tabs(tab):
    return tab.page.get_by_role("navigation").get_by_role("link").all_inner_texts()


def plan_to_give(tab, arn, name):
    tab.open("key", id=arn)
    tab.follow("Give it to…")
    tab.follow(f"Give it to {name}")


def new_group(node, member):
    name = unique_name("group")
    iam_of(node).create_group(GroupName=name)
    iam_of(node).add_user_to_group(GroupName=name, UserName=member.name)
    return name


@pytest.mark.parametrize("kind", ["user", "group"])
def test_a_key_is_given_and_taken_back_with_the_plan_of_the_command(tab, node, arn, kind):
    user = new_user(node)
    name = user.name if kind == "user" else new_group(node, user)
    plan_to_give(tab, arn, name)
    planned = keystead(node, "key", "allow", arn, f"--{kind}", name, "--plan")
    assert planned.splitlines()[0] in tab.text and f"user/{user.name} would gain" in tab.text
    assert not can_encrypt(user.client(), arn)
    tab.press("Confirm")
    assert "Done:" in tab.text and can_encrypt(user.client(), arn)
    tab.follow("Back to the key")
    tab.follow(f"Take it back from {name}", tab.section("Key users"))
    tab.press("Confirm")
    assert "Done:" in tab.text and not can_encrypt(user.client(), arn)
    tab.follow("Back to the key")
    assert name not in tab.section("Key users").inner_text()


def test_taking_a_key_back_is_not_done_while_another_policy_allows_it(tab, node, arn):
    user = new_user(node, allow("kms:Encrypt", arn))
    keystead(node, "key", "allow", arn, "--user", user.name)
    tab.open("give", id=arn)
    tab.check()
    tab.follow(f"Take it back from {user.name}")
    tab.check()
    tab.press("Confirm")
    assert "Done:" not in tab.text and "may still call Encrypt" in tab.text
    tab.check()


def test_a_use_with_a_condition_is_not_done(tab, node, kms, arn):
    elsewhere = {"NotIpAddress": {"aws:SourceIp": "10.9.0.0/16"}}
    denial = statement(Effect="Deny", Principal="*", Action="kms:Encrypt", Condition=elsewhere)
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(statement(), denial)))
    plan_to_give(tab, arn, new_user(node).name)
    tab.press("Confirm")
    assert "Done:" not in tab.text and "its use has the limits below" in tab.text


def test_a_confirmation_follows_neither_an_alias_nor_a_name(tab, node, kms, alias, arn):
    planned = new_user(node)
    other_key = kms.create_key()["KeyMetadata"]["Arn"]
    tab.open("key-use", id=alias, action="give", kind="user", name=planned.name)
    kms.update_alias(AliasName=alias, TargetKeyId=other_key)
    tab.press("Confirm")
    assert can_encrypt(planned.client(), arn) and not can_encrypt(planned.client(), other_key)

    plan_to_give(tab, other_key, planned.name)
    iam_of(node).update_user(UserName=planned.name, NewUserName=unique_name())
    namesake = new_user(node, name=planned.name)
    tab.press("Confirm")
    assert "another user has the name" in tab.text
    assert not can_encrypt(namesake.client(), other_key)


def test_an_application_learns_that_the_key_policy_is_in_its_way(tab, kms, arn):
    managing = statement(Action=["kms:DescribeKey", "kms:*KeyPolicy"])
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(policy(managing)))
    tab.open("application", key=arn)
    tab.fill("Name", unique_name("app"))
    tab.press("Continue")
    tab.press("Confirm")
    assert "The application is still denied kms:Encrypt" in tab.text


def test_a_secret_in_the_place_of_an_id_enters_no_address(tab, node):
    access_key, secret = new_user(node).access_key
    for typed, shown in [(secret, "never a secret"), (access_key, f"Revoke {access_key} of")]:
        tab.open("credentials")
        tab.fill("Revoke a credential that is not listed", typed)
        tab.press("Continue")
        assert shown in tab.text
        assert ("?" in tab.page.url) == (typed == access_key)


def test_a_group_without_members_proves_nothing(tab, node, arn):
    name = unique_name("group")
    iam_of(node).create_group(GroupName=name)
    plan_to_give(tab, arn, name)
    tab.press("Confirm")
    assert "Done:" not in tab.text and "It was not checked" in tab.text


def test_an_application_gets_one_secret_until_that_is_revoked(tab, node):
    name = unique_name("app")
    tab.follow("Create an application")
    tab.check()
    tab.fill("Name", name)
    tab.press("Continue")
    assert "revoking you revokes it too, unless it is spared" in tab.text
    tab.press("Confirm")
    for summary in tab.page.locator("summary").all():
        summary.click()
    tab.check()
    field = tab.page.locator("#env")
    field.focus()
    tab.page.keyboard.press("Control+A")
    tab.page.keyboard.type("typed")
    selection = "field => field.value.slice(field.selectionStart, field.selectionEnd)"
    selected = field.evaluate(selection)
    variables = dict(line.split("=", 1) for line in selected.splitlines())
    access_key = variables["AWS_ACCESS_KEY_ID"]
    secret = variables["AWS_SECRET_ACCESS_KEY"]
    application = node.client(credentials=(access_key, secret))
    assert can_encrypt(application, f"alias/{name}")

    tab.page.reload()
    assert "confirmed before" in tab.text and secret not in tab.page.content()
    assert len(iam_of(node).list_access_keys(UserName=name)["AccessKeyMetadata"]) == 1
    tab.open("key", id=variables["KEY_ARN"])
    assert name in tab.section("Key users").inner_text()

    tab.follow("Credentials")
    tab.follow(f"Revoke {access_key}")
    assert can_encrypt(application, f"alias/{name}")
    tab.check()
    tab.press("Confirm")
    assert "The revocation has taken effect." in tab.text
    assert not can_encrypt(application, f"alias/{name}")


def test_an_application_gets_a_new_credential_once(tab, open_console, admin, node, arn):
    user = new_user(node, allow("kms:Encrypt", arn))
    tab.open("principal", arn=user.arn)
    tab.follow("New credential")
    other_instance = open_console(admin)
    other_instance.open("new-credential", user=user.name)
    tab.press("Confirm")
    lines = tab.page.locator("#env").input_value().splitlines()
    variables = dict(line.split("=", 1) for line in lines)
    credentials = variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]
    assert can_encrypt(node.client(credentials=credentials), arn)
    other_instance.press("Confirm")
    assert "changed since the plan" in other_instance.text


def test_an_application_with_a_taken_name_changes_nothing(tab, node, alias):
    name = unique_name("app")
    tab.open("give", id=alias)
    tab.follow("A new application")
    tab.fill("Name", new_user(node).name)
    tab.press("Continue")
    assert "Choose another name" in tab.text
    tab.fill("Name", name)
    tab.press("Continue")
    user = new_user(node, name=name)
    tab.press("Confirm")
    assert "That did not work" in tab.text and "Choose another name" in tab.text
    assert len(iam_of(node).list_access_keys(UserName=user.name)["AccessKeyMetadata"]) == 1
    assert not can_encrypt(user.client(), alias)


def test_a_role_shows_who_may_assume_it_and_its_policies(tab, node, arn):
    condition = {"StringEquals": {"sts:ExternalId": HOSTILE}}
    trusted = new_user(node).arn
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": trusted}}
    document = json.dumps({"Version": "2012-10-17", "Statement": trust | {"Condition": condition}})
    role = new_role(node, allow("kms:Decrypt", arn), document=document)
    audit = "arn:aws:iam::aws:policy/SecurityAudit"
    iam_of(node).attach_role_policy(RoleName=role["RoleName"], PolicyArn=audit)
    plan_to_give(tab, arn, role["RoleName"])
    assert f"trust policy names user/{trusted.rpartition('/')[2]}" in tab.text
    tab.follow("Users and roles")
    tab.follow(role["RoleName"])
    assert f"{trusted} if sts:ExternalId is {HOSTILE}" in tab.text
    assert f"Allow kms:Decrypt On {arn}" in tab.text and "SecurityAudit" in tab.text
    tab.check()


def test_the_new_pages_show_what_was_typed_as_text(tab, arn):
    for page, fields in [
        ("give", {"id": arn, "q": HOSTILE}),
        ("key-use", {"id": arn, "action": "give", "kind": "role", "name": HOSTILE}),
        ("application", {"name": HOSTILE, "key": HOSTILE}),
        ("people", {"q": HOSTILE}),
        ("readmit", {"issuer": "https://sso.example", "subject": HOSTILE}),
    ]:
        tab.open(page, **fields)
        values = tab.page.locator("input").evaluate_all("all => all.map(field => field.value)")
        assert HOSTILE in tab.text or HOSTILE in values, page
        assert tab.page.locator("main :is(img, b, script)").count() == 0, page


def test_a_key_user_sees_only_what_can_be_used(open_console, node, kms, alias, arn):
    kms.create_key()
    user = new_user(node, allow(["kms:ListKeys", "kms:ListAliases"]))
    keystead(node, "key", "allow", arn, "--user", user.name, "--action", "Encrypt,DescribeKey")
    tab = open_console(user)
    assert tabs(tab) == ["Keys"]
    assert tab.page.locator("tbody th").all_inner_texts() == [alias]
    assert "Hidden" not in tab.text and "Create" not in tab.text.replace("Created", "")
    tab.follow("List those too")
    assert "You may not describe this key" in tab.text
    tab.follow(alias)
    assert tab.page.get_by_role("button").all_inner_texts() == ["Encrypt"]
    assert "Key users" not in tab.text
    for page in ("give", "application", "new-credential", "people", "revoke", "readmit"):
        assert tab.open(page, id=arn).status == 403, page
    assert tab.open("key-use", id=arn, action="give", kind="user", name="absent").status == 403
    assert node.done("audit", "export", "--principal", user.arn, "--result", "Error") == ""


def test_a_use_that_needs_an_encryption_context_can_be_tried(open_console, node, arn):
    condition = {"Condition": {"StringEquals": {"kms:EncryptionContext:app": "billing"}}}
    user = new_user(node, allow("kms:DescribeKey", arn), allow("kms:Encrypt", arn) | condition)
    tab = open_console(user)
    tab.open("key", id=arn)
    assert tab.section("Try it").get_by_role("button").all_inner_texts() == ["Encrypt"]

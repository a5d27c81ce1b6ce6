"""The form for a new key, and its command."""

import json
import os
import subprocess

import pytest
from console.browsing import HOSTILE
from support.node import binary
from support.people import new_user, unique_name
from support.policies import policy, statement


def settings(kms, alias):
    key = kms.describe_key(KeyId=alias)["KeyMetadata"]
    tags = kms.list_resource_tags(KeyId=key["Arn"])["Tags"]
    document = json.loads(kms.get_key_policy(KeyId=key["Arn"])["Policy"])
    return key["Origin"], key["MultiRegion"], [tag["TagValue"] for tag in tags], document


@pytest.mark.parametrize("field", ["Key users", "Key policy"])
def test_the_form_and_its_command_make_equal_keys(tab, node, admin, kms, field):
    alias, user = f"alias/{unique_name()}", new_user(node)
    own = json.dumps(
        policy(statement(), statement(Sid=HOSTILE, Principal={"AWS": user.arn})), indent=1
    )
    tab.follow("Create a key")
    tab.fill("Alias", alias)
    tab.fill("Tags", "-a = b c\n\nteam=finance")
    tab.page.locator("[name=origin]").select_option("EXTERNAL")
    tab.page.locator("[name=regions]").select_option("multi")
    tab.page.get_by_text("Write the policy instead").click()
    tab.fill(field, own if field == "Key policy" else f"user/{user.name}\n")
    for button in ("Continue", "Edit", "Continue"):
        tab.press(button)
    tab.check()
    command = tab.page.locator(".command").inner_text().replace(alias, f"{alias}-2")
    tab.press("Confirm")
    assert "keystead key import" in tab.text
    key, secret = admin.access_key
    path = f"{binary().parent}:{os.environ['PATH']}"
    shell = node.shell(PATH=path, AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    subprocess.run(["sh", "-c", command], env=shell, check=True)
    assert settings(kms, alias) == settings(kms, f"{alias}-2")
    assert settings(kms, alias)[:3] == ("EXTERNAL", True, ["b c", "finance"])
    user.client().describe_key(KeyId=alias)


def test_a_mistake_keeps_the_form(tab):
    mistakes = {
        "is not NAME=VALUE": {"Tags": HOSTILE.replace("=", "")},
        "MalformedPolicyDocument": {"Key policy": HOSTILE},
        "not both": {"Key users": "role/a", "Key policy": "{}"},
        ":role/absent": {"Key users": "role/absent"},
    }
    for cause, fields in mistakes.items():
        tab.open("new-key")
        tab.page.get_by_text("Write the policy instead").click()
        for label, text in fields.items():
            tab.fill(label, text)
        tab.press("Continue")
        assert cause in tab.page.get_by_role("alert").inner_text()
        assert {label: tab.page.get_by_label(label).input_value() for label in fields} == fields
    tab.check()

"""The policy editor, and the way from a denial to its remedy."""

import hashlib
import json

import pytest
from botocore.exceptions import ClientError
from support.people import new_user
from support.policies import policy, statement
from support.sessions import assume, keys_of, new_role, trust

SAVE = "Save the previewed policy"


def allows(user, action):
    return statement(Principal={"AWS": user.arn}, Action=action)


def preview(tab, text):
    tab.page.locator("textarea").fill(text if isinstance(text, str) else json.dumps(text, indent=2))
    tab.press("Preview the change")


def stored(kms, arn):
    return json.loads(kms.get_key_policy(KeyId=arn)["Policy"])


def can_save(tab):
    return tab.page.get_by_role("button", name=SAVE).count() == 1


def test_who_gains_and_who_loses(tab, node, kms, alias, arn):
    old, new = new_user(node), new_user(node)
    before, after = (policy(statement(), allows(user, "kms:Encrypt")) for user in (old, new))
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(before))
    old.client().encrypt(KeyId=arn, Plaintext=b"x")
    tab.open("key", id=alias)
    tab.follow("Key policy")
    tab.check()
    preview(tab, after)
    loss, gain = (
        " ".join(one.split()) for one in tab.page.locator(".changes > li").all_inner_texts()
    )
    assert loss.startswith(f"{old.name} user loses Encrypt Recent caller")
    example = f"This is newly allowed: {new.arn} calls kms:Encrypt."
    assert gain == f"{new.name} user gains Encrypt {example}"
    assert stored(kms, arn) == before
    tab.check()
    tab.press(SAVE)
    assert "keystead key put-policy" in tab.text and stored(kms, arn) == after


@pytest.mark.parametrize(
    ("right", "wrong", "words"),
    [
        ('"Effect": "Allow",', '"Effect": "Allow" 1', "not valid JSON"),
        ('"Effect": "Allow"', '"Effect": "Permit"', "Statement[0].Effect"),
        (':root"', ':user/nobody"', "user/nobody does not exist"),
    ],
)
def test_a_mistake_has_its_line(tab, alias, right, wrong, words):
    text = json.dumps(policy(), indent=2).replace(right, wrong)
    tab.open("policy", id=alias)
    preview(tab, text)
    line = text[: text.index(wrong)].count("\n") + 1
    assert f"Line {line}: " in tab.text and words in tab.text and not can_save(tab)
    assert wrong in tab.page.locator("mark").inner_text()
    assert tab.page.locator("textarea").input_value() == text
    tab.check()


def test_a_lockout_is_refused(tab, kms, alias, arn):
    before, lockout = stored(kms, arn), policy(statement(Action="kms:Encrypt"))
    tab.open("policy", id=alias)
    preview(tab, lockout)
    assert "lock you out" in tab.text and not can_save(tab)
    preview(tab, before)
    tab.page.locator("textarea").fill(json.dumps(lockout))
    digest = hashlib.sha256(json.dumps(lockout).encode()).hexdigest()
    tab.page.locator("[name=previewed]").evaluate("(field, text) => field.value = text", digest)
    tab.press(SAVE)
    assert "in the future" in tab.text and stored(kms, arn) == before


def test_a_policy_that_changed_meanwhile_is_kept(tab, kms, alias, arn):
    mine, theirs = (policy(statement(Sid=name)) for name in ("Mine", "Theirs"))
    tab.open("policy", id=alias)
    preview(tab, mine)
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(theirs))
    tab.press(SAVE)
    assert "changed this policy meanwhile" in tab.text and "Theirs" in tab.text
    assert stored(kms, arn) == theirs and not can_save(tab)
    tab.check()
    tab.press("Preview mine in its place")
    tab.press(SAVE)
    assert stored(kms, arn) == mine


def test_from_a_denial_to_its_remedy(tab, node, kms, alias):
    user = new_user(node)
    role = new_role(node, document=trust(user.arn))
    session = node.client(credentials=keys_of(assume(user.client("sts"), role)))
    blob = kms.encrypt(KeyId=alias, Plaintext=b"x")["CiphertextBlob"]
    with pytest.raises(ClientError):
        session.decrypt(CiphertextBlob=blob)
    tab.follow("Audit")
    tab.fill("Caller", role["RoleName"])
    tab.page.get_by_label("Result").select_option(label="Denied")
    tab.press("Search")
    tab.check()
    tab.follow("Why?")
    assert f"{role['RoleName']} may not call Decrypt" in tab.text
    assert "no identity-based policy allows it" in tab.text
    tab.check()
    tab.follow(f"Allow Decrypt for {role['RoleName']}")
    assert f"{role['RoleName']} role gains Decrypt" in tab.text
    tab.press(SAVE)
    assert session.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"


def test_a_denial_is_explained_with_the_values_of_its_request(tab, node, kms, alias, arn):
    user = new_user(node)
    denials = [
        {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
        {"StringEquals": {"kms:RequestAlias": alias}},
    ]
    denied = (allows(user, "kms:Encrypt") | {"Effect": "Deny", "Condition": c} for c in denials)
    document = policy(statement(), allows(user, "kms:Encrypt"), *denied)
    kms.put_key_policy(KeyId=arn, Policy=json.dumps(document))
    user.client().encrypt(KeyId=arn, Plaintext=b"x")
    tab.open("explain", id=alias, principal=user.name, action="Encrypt")
    assert "may call Encrypt under conditions" in tab.text and "must change" not in tab.text
    with pytest.raises(ClientError):
        user.client().encrypt(KeyId=alias, Plaintext=b"x")
    tab.open("key", id=alias)
    tab.follow(f"Why was {user.name} denied?")
    assert "Denied by key policy, statement 4" in tab.text
    tab.check()


def test_a_remedy_for_one_encryption_context(tab, node, alias):
    user, context = new_user(node), {"app": "${x}"}
    question = {"principal": user.arn, "action": "kms:Encrypt"}
    tab.open("explain", id=alias, **question, context="kms:EncryptionContext:app=${x}")
    tab.follow("Allow it only with this encryption context")
    tab.press(SAVE)
    assert user.client().encrypt(KeyId=alias, Plaintext=b"x", EncryptionContext=context)
    with pytest.raises(ClientError):
        user.client().encrypt(KeyId=alias, Plaintext=b"x")


def test_an_edit_after_the_preview_gets_a_new_preview(tab, node, kms, alias, arn):
    before, user = stored(kms, arn), new_user(node)
    edited = policy(statement(), allows(user, "kms:Decrypt"))
    tab.open("policy", id=alias)
    preview(tab, policy(statement(), allows(user, "kms:Encrypt")))
    tab.page.locator("textarea").fill(json.dumps(edited, indent=2))
    tab.press(SAVE)
    assert "Nothing was saved" in tab.text and stored(kms, arn) == before
    tab.check()
    tab.press(SAVE)
    assert stored(kms, arn) == edited

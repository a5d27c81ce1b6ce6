"""RehearseKey changes nothing, and needs the rights of the real calls."""

from support.people import new_user
from support.reviewing import review, reviewed

DISABLE = {"Operation": "DisableKey"}


def refusal(node, credentials=None, **body):
    return (reviewed(node, "RehearseKey", credentials, **body)["Refusal"] or {}).get("Code")


def test_only_later_calls_see_a_change(node, kms, key):
    changes = [{"Operation": "ScheduleKeyDeletion"}, DISABLE]
    assert refusal(node, KeyId=key["KeyId"], Changes=changes) == "KMSInvalidStateException"
    assert refusal(node, KeyId=key["KeyId"], Changes=[DISABLE]) is None
    assert kms.describe_key(KeyId=key["KeyId"])["KeyMetadata"]["KeyState"] == "Enabled"


def test_what_is_refused(node, key):
    stranger = new_user(node).access_key
    for body in {"Create": {}}, {"KeyId": key["KeyId"], "Changes": [DISABLE]}:
        assert refusal(node, stranger, **body) == "AccessDeniedException"
    stored = {"Origin": "AWS_CLOUDHSM", "CustomKeyStoreId": "cks-1234567890abcdef0"}
    for body in {"Create": stored}, {"Changes": [{"Operation": "Encrypt", "Input": 1}]}:
        assert refusal(node, **body) == "UnsupportedOperationException"
    assert "at most 128" in review(node, "RehearseKey", Changes=[DISABLE] * 129).text

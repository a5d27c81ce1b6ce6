"""The review API: its permissions, what it hides, and `keystead key put-policy --plan`."""

import json

import pytest
from audit_trail import development_node
from commands import Shell
from node import OTHER_ACCOUNT
from people import new_user
from policies import FOREIGN_ROOT, ROOT, allow, policy, statement
from reviewing import conditions_of, review, reviewed

ON_A_KEY = ["ListKeyAccess", "ExplainAccess", "PreviewKeyPolicy"]


@pytest.fixture(scope="module")
def own():
    with development_node("--ephemeral") as node:
        yield node


def create(node, *statements):
    document = json.dumps(policy(statement(), *statements))
    return node.client().create_key(Policy=document)["KeyMetadata"]["Arn"]


@pytest.mark.parametrize("operation", [*ON_A_KEY, "ListPrincipals", "ListReachableKeys"])
def test_each_operation_needs_its_action(own, operation):
    arn = create(own)
    body = {"KeyId": arn, "Principal": ROOT, "Action": "kms:Decrypt", "Policy": "{}"}

    def status(*statements):
        return review(own, operation, new_user(own, *statements).access_key, **body).status

    action = f"keystead:{operation}"
    assert status(allow("kms:*"), allow("iam:*")) == 400
    assert status(allow([action, "kms:GetKeyPolicy", "kms:ListKeys"])) == 200
    if operation in ON_A_KEY:
        assert status(allow(action)) == 400
        assert status(allow("kms:*"), allow(action, arn)) == 200
        assert status(allow("kms:*"), allow(action, create(own))) == 400


def test_other_accounts_stay_hidden(own):
    named, unnamed = (new_user(own, allow("kms:*"), account=OTHER_ACCOUNT) for _ in range(2))
    tags = [{"Key": "team", "Value": "red"}]
    own.client("iam", account=OTHER_ACCOUNT).tag_user(UserName=named.name, Tags=tags)
    by_tag = {"StringEquals": {"aws:PrincipalTag/team": "blue"}}
    arn = create(
        own,
        statement(Principal={"AWS": FOREIGN_ROOT}, Action=["kms:Encrypt", "kms:GetKeyPolicy"]),
        statement(Principal={"AWS": named.arn}, Action="kms:Decrypt", Condition=by_tag),
        statement(Principal="*", Action="kms:DescribeKey"),
    )
    access = reviewed(own, "ListKeyAccess", KeyId=arn)
    assert unnamed.name not in json.dumps(access)
    found = conditions_of(access)
    assert found[FOREIGN_ROOT, "kms:Encrypt"] == found["*", "kms:DescribeKey"] == []
    # The answer does not depend on the other account's tag.
    assert found[named.arn, "kms:Decrypt"] == ['if aws:PrincipalTag/team StringEquals "blue"']
    body = {"KeyId": arn, "Principal": named.arn, "Action": "kms:Decrypt"}
    for operation in ("ExplainAccess", "ListReachableKeys"):
        assert review(own, operation, **body).code == "ValidationException"
    stranger = own.credentials(OTHER_ACCOUNT)
    for operation in [*ON_A_KEY, "GetNodeHealth"]:
        assert review(own, operation, stranger, **body).code == "AccessDeniedException"
    seen = reviewed(own, "GetKeyDetails", stranger, KeyId=arn)["Key"]
    assert (seen["Policy"], seen["Tags"], seen["Summary"]["Aliases"]) == (None, None, None)
    assert reviewed(own, "SearchKeys", stranger, Text=arn)["Keys"] == []


def test_a_change_at_the_end_of_a_long_condition_is_noticed(own):
    user = new_user(own)

    def allowing(last):
        condition = {"StringEquals": {"kms:EncryptionContext:a": ["x" * 2000, last]}}
        return statement(Principal={"AWS": user.arn}, Action="kms:Encrypt", Condition=condition)

    changed = json.dumps(policy(statement(), allowing("new")))
    preview = reviewed(own, "PreviewKeyPolicy", KeyId=create(own, allowing("old")), Policy=changed)
    [change] = preview["Changes"]
    assert change["Before"] != change["After"] and len(change["After"][0]) < 500


def test_pages_have_each_key_once():
    with development_node("--ephemeral") as node:
        kms = node.client()
        ids = [kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(120)]
        for number, key in enumerate(ids[:70]):
            for prefix in ("app", "app-old"):
                kms.create_alias(AliasName=f"alias/{prefix}-{number:02}", TargetKeyId=key)

        def search(text):
            found, marker = [], ""
            while marker is not None:
                page = reviewed(node, "SearchKeys", Text=text, Marker=marker)
                found, marker = found + [key["Id"] for key in page["Keys"]], page["NextMarker"]
            return found

        assert search("") == ids[:70] + sorted(ids[70:])
        assert search("app") == search("alias/app-old") == search("OLD") == ids[:70]


def test_only_the_named_version_of_a_policy_is_replaced(own):
    arn = create(own)
    version = reviewed(own, "GetKeyDetails", KeyId=arn)["Key"]["Policy"]["Version"]

    def put(sid):
        body = {"KeyId": arn, "Policy": json.dumps(policy(statement(Sid=sid)))}
        return own.call("PutKeyPolicy", body, headers={"x-keystead-if-policy": version})

    assert put("First").status == 200
    assert put("Second").code == "ConflictException"
    assert "First" in own.client().get_key_policy(KeyId=arn)["Policy"]


def test_the_command_shows_the_preview(own, tmp_path):
    user, shell = new_user(own), Shell(own, tmp_path)
    arn = create(own, statement(Principal={"AWS": user.arn}, Action="kms:Encrypt"))
    user.client().encrypt(KeyId=arn, Plaintext=b"x")
    command, text = ("key", "put-policy", arn, "-", "--plan"), json.dumps(policy(), indent=2)
    table = shell.output(*command, stdin=text.encode()).decode()
    assert table.splitlines()[1].split()[::2] == [user.arn, "loses"]
    [change] = json.loads(shell.output(*command, "--output=json", stdin=text.encode()))["Changes"]
    assert change["LastUsed"] and (change["Actions"], change["After"]) == (["kms:Encrypt"], None)
    assert "line 5" in shell.error(*command, stdin=text.replace("Allow", "Permit").encode())
    assert "lock you out" in shell.error(*command, stdin=text.replace("kms:*", "kms:Get*").encode())
    assert user.client().encrypt(KeyId=arn, Plaintext=b"x")

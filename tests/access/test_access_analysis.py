"""The ordinary cases of the analysis of access, each beside the real calls."""

import contextlib
import json

import pytest
from access.access_worlds.batches import Batches
from botocore.exceptions import ClientError
from support.audit_trail import development_node
from support.commands import Shell
from support.node import ACCOUNT, OTHER_ACCOUNT
from support.people import new_user, put_policy
from support.policies import FOREIGN_ROOT, ROOT, allow, deny, policy, statement
from support.reviewing import review, reviewed
from support.sessions import assume, keys_of, new_role, trust

TAGGING = ["sts:AssumeRole", "sts:TagSession"]
OWN_USER = "arn:aws:iam::*:user/${aws:username}"


@pytest.fixture
def own(tmp_path):
    with development_node("--data-dir", tmp_path / "data") as node:
        yield node


@pytest.fixture
def operator(own, tmp_path):
    def run(*arguments):
        return Shell(own, tmp_path).run(*arguments, "--data-dir=data").stdout.decode()

    return run


@pytest.fixture
def check(own, tmp_path):
    """Gives the exit status and the output of `key check-policy`."""

    def run(arn, *statements, flags=()):
        text = json.dumps(policy(*statements)).encode()
        done = Shell(own, tmp_path).run("key", "check-policy", arn, "-", *flags, stdin=text)
        return done.returncode, (done.stdout + done.stderr).decode()

    return run


def create(node, *statements, **more):
    document = json.dumps(policy(*statements))
    return node.client().create_key(Policy=document, **more)["KeyMetadata"]["Arn"]


def encrypting(principal, condition=None):
    return statement(Principal={"AWS": principal}, Action="kms:Encrypt", Condition=condition)


def equals(key, value):
    return {"StringEquals": {key: value}}


def rows(node, arn):
    listed = reviewed(node, "ListKeyAccess", KeyId=arn)["Principals"]
    return {one["Principal"]: one for one in listed}


def encrypts(client, arn, **context):
    try:
        return bool(client.encrypt(KeyId=arn, Plaintext=b"x", EncryptionContext=context))
    except ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDeniedException"
        return False


def test_a_grantee_of_another_account_is_listed(own):
    user, arn = new_user(own, account=OTHER_ACCOUNT), create(own)
    own.client().create_grant(KeyId=arn, GranteePrincipal=user.arn, Operations=["Encrypt"])
    assert encrypts(user.client(), arn)
    assert rows(own, arn)[user.arn]["Rights"][0]["Actions"] == ["kms:Encrypt"]


def test_the_check_takes_a_printed_policy_and_tells_a_mistake_from_new_access(own, tmp_path):
    shell, arn = Shell(own, tmp_path), create(own)
    printed = shell.output("key", "get-policy", arn, "--output=json")
    done = [shell.run("key", "check-policy", arn, "-", stdin=text) for text in (printed, b"{")]
    assert [one.returncode for one in done] == [0, 2]


def test_the_check_fails_if_a_user_gains_every_tenant(own, check):
    prod, managing = equals("kms:EncryptionContext:env", "prod"), statement(Action="kms:*Policy")
    user = new_user(
        own, allow("kms:Encrypt", Condition=equals("kms:EncryptionContext:tenant", "a"))
    )
    arn = create(own, managing, encrypting(ROOT, prod))
    status, text = check(arn, managing, encrypting([ROOT, user.arn], prod))
    assert status == 1 and "the policy gives new access" in text
    assert f'{user.arn} calls kms:Encrypt with kms:EncryptionContext:env="prod".' in text
    assert not encrypts(user.client(), arn, env="prod")


@pytest.mark.parametrize(
    "key, operator_name, wide, narrow",
    [
        ("kms:EncryptionContext:tenant", "StringLike", "team-*", ["team-a*", "team-?"]),
        ("aws:referer", "StringLike", ["a/${aws:UserAgent}/*", "b/*"], "a/${aws:UserAgent}/*"),
        ("aws:SourceIp", "IpAddress", "10.0.0.0/8", ["10.0.0.0/9", "10.128.0.0/10"]),
        ("aws:CurrentTime", "DateLessThan", "2200-01-01", "2199-12-31T23:59:59Z"),
        ("kms:EncryptionContextKeys", "ForAllValues:StringEquals", ["a", "b"], "a"),
    ],
)
def test_the_check_passes_only_a_narrower_condition(own, check, key, operator_name, wide, narrow):
    user = new_user(own)
    wide, narrow = (
        [statement(), encrypting(user.arn, {operator_name: {key: it}})] for it in (wide, narrow)
    )
    assert check(create(own, *wide), *narrow, flags=["--strict"]) == (
        0,
        "The policy gives no new access now.\n",
    )
    status, text = check(create(own, *narrow), *wide)
    assert status == 1 and f"newly allowed: {user.arn}" in text


def test_the_check_fails_where_it_cannot_decide(own, check):
    user, patterns = new_user(own), [f"*{it}*{it}*" for it in "abcdefghijklmnopqrstuvwxyz"]
    old, new = (
        encrypting(user.arn, {"StringLike": {"aws:UserAgent": it}})
        for it in (patterns, patterns[1:])
    )
    status, text = check(create(own, statement(), old), statement(), new)
    assert status == 1 and "may gain" in text and "the policy may give new access" in text


@pytest.mark.parametrize(
    "condition",
    [
        equals("aws:ResourceTag/shared", "yes"),
        {"ArnLike": {"aws:PrincipalArn": f"arn:aws:iam::{ACCOUNT}:role/app-*"}},
    ],
)
def test_the_strict_check_fails_for_a_statement_that_matches_later(own, check, condition):
    asked = create(own), statement(), encrypting("*", condition)
    status, text = check(*asked)
    assert status == 0 and "may allow more" in text
    status, text = check(*asked, flags=["--strict"])
    assert status == 1 and "may give new access later" in text


def test_a_role_of_any_account_has_an_example(own, check):
    named = encrypting("*", {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:role/ci-*"}})
    assert "assumed-role/ci-/example calls kms:Encrypt" in check(create(own), statement(), named)[1]


def test_a_role_is_listed_only_if_its_session_can_have_the_claim(own):
    provider, subject = f"arn:aws:iam::{ACCOUNT}:oidc-provider/idp.invalid", "idp.invalid:sub"
    trusted = {"Principal": {"Federated": provider}, "Condition": equals(subject, "main")}
    role = new_role(own, document=trust(actions="sts:AssumeRoleWithWebIdentity", **trusted))["Arn"]
    main, dev = (
        rows(own, create(own, statement(), encrypting(role, equals(subject, it))))
        for it in ("main", "dev")
    )
    assert main[role]["AssumedBy"] == [provider] and role not in dev


def test_a_new_alias_or_tag_may_lead_to_the_key(own):
    by_alias = allow("kms:Encrypt", Condition=equals("kms:RequestAlias", "alias/mine"))
    by_tag = allow("kms:Encrypt", Condition=equals("aws:ResourceTag/mine", "yes"))
    namer, tagger = (
        new_user(own, allow("kms:CreateAlias"), by_alias),
        new_user(own, allow("kms:TagResource")),
    )
    new_role(own, by_tag, document=trust(tagger.arn))
    denied = new_user(own, allow("kms:PutKeyPolicy"), deny(["kms:*crypt*", "kms:Generate*"]))
    listed = rows(own, create(own))
    for user in (namer, tagger, denied):
        assert [way["IsCertain"] for way in listed[user.arn]["Escalations"]] == [False]


def test_a_chain_of_roles_with_an_external_id(own, operator):
    user, condition = new_user(own), 'if sts:ExternalId StringEquals "secret"'
    first = new_role(own, document=trust(user.arn, Condition=equals("sts:ExternalId", "secret")))
    second = new_role(own, document=trust(first["Arn"]))
    arn = create(own, statement(), encrypting(second["Arn"]))
    between = keys_of(assume(user.client("sts"), first, ExternalId="secret"))
    last = own.client(credentials=keys_of(assume(own.client("sts", credentials=between), second)))
    assert encrypts(last, arn)

    row, roles = rows(own, arn)[second["Arn"]], [first["Arn"], second["Arn"]]
    assert row["AssumedBy"] == [first["Arn"], user.arn]
    assert row["Paths"] == [{"Principal": user.arn, "Roles": roles, "Conditions": [condition]}]
    asked = "--action=kms:Encrypt", f"--key-id={arn}"
    assert f"{user.arn} (through {first['Arn']}; {condition})" in operator("who-can", *asked)
    assert f"can become {second['Arn']}" in operator("explain", f"--principal={user.arn}", *asked)
    operator("account", "revoke-sessions", "--account", ACCOUNT, "--user", user.name, "--chained")
    with pytest.raises(ClientError, match="UnrecognizedClient"):
        last.encrypt(KeyId=arn, Plaintext=b"x")


def test_a_role_is_listed_only_if_its_session_can_have_the_tag(own):
    user, only_blue = new_user(own), equals("aws:RequestTag/team", "blue")
    documents = (
        trust(user.arn, TAGGING),
        trust(user.arn, TAGGING, Condition=only_blue),
        trust(user.arn),
    )
    roles = [new_role(own, document=document) for document in documents]
    red = encrypting([role["Arn"] for role in roles], equals("aws:PrincipalTag/team", "red"))
    arn = create(own, statement(), red)
    session = assume(user.client("sts"), roles[0], Tags=[{"Key": "team", "Value": "red"}])
    assert encrypts(own.client(credentials=keys_of(session)), arn)
    listed = rows(own, arn)
    assert list(listed) == [ROOT, roles[0]["Arn"]]
    [right] = listed[roles[0]["Arn"]]["Rights"]
    assert right["Conditions"] == ['if aws:PrincipalTag/team StringEquals "red"']


def test_a_wildcard_for_one_account_is_that_account(own):
    for account, expected in ((ACCOUNT, {ROOT}), (OTHER_ACCOUNT, {ROOT, FOREIGN_ROOT})):
        arn = create(own, statement(), encrypting("*", equals("kms:CallerAccount", account)))
        assert set(rows(own, arn)) == expected


def test_a_parameter_counts_with_the_values_that_the_key_supports(own):
    users, names = [new_user(own), new_user(own)], ["RSAES_OAEP_SHA_1", "SYMMETRIC_DEFAULT"]
    tests = (equals("kms:EncryptionAlgorithm", name) for name in names)
    statements = map(encrypting, [user.arn for user in users], tests, strict=True)
    arn = create(own, statement(), *statements, KeySpec="RSA_2048", KeyUsage="ENCRYPT_DECRYPT")
    assert users[0].client().encrypt(KeyId=arn, Plaintext=b"x", EncryptionAlgorithm=names[0])
    assert list(rows(own, arn)) == [ROOT, users[0].arn]


def test_those_who_can_give_themselves_access(own, operator):
    editing, arn = allow("iam:PutUserPolicy", OWN_USER), create(own)
    limit = own.client("iam").create_policy(
        PolicyName="limit", PolicyDocument=json.dumps(policy(editing))
    )
    editor, granter = new_user(own, editing), new_user(own, allow("kms:CreateGrant"))
    borrower = new_user(own, allow("iam:CreateAccessKey"))
    new_user(own, allow("iam:CreateAccessKey", OWN_USER), allow("kms:TagResource"))
    new_user(own, editing, PermissionsBoundary=limit["Policy"]["Arn"])
    new_user(own, editing, deny("iam:*"))
    ways = {name: row.get("Escalations") for name, row in rows(own, arn).items()}
    assert {name: (it[0]["Action"], it[0]["IsCertain"]) for name, it in ways.items() if it} == {
        editor.arn: ("iam:PutUserPolicy", True),
        granter.arn: ("kms:CreateGrant", True),
        borrower.arn: ("iam:CreateAccessKey", False),
    }
    told = json.loads(operator("who-can", "--action=kms:Encrypt", f"--key-id={arn}", "--json"))
    marked = {one["Principal"] for one in told["CanGiveThemselvesAccess"]}
    assert marked == {editor.arn, granter.arn, borrower.arn}

    assert not encrypts(editor.client(), arn) and not encrypts(granter.client(), arn)
    put_policy(editor.client("iam"), editor.name, allow("kms:*"))
    granter.client().create_grant(KeyId=arn, GranteePrincipal=granter.arn, Operations=["Encrypt"])
    assert encrypts(editor.client(), arn) and encrypts(granter.client(), arn)


@pytest.mark.parametrize(
    "condition, denial, is_open",
    [
        ({"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:role/admin"}}, None, True),
        ({"ArnLike": {"aws:PrincipalArn": f"arn:aws:iam::{ACCOUNT}:role/*"}}, None, False),
        ({"StringLike": {"aws:userid": f"AROA{'A' * 17}:*"}}, None, False),
        ({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, None, False),
        ({"IpAddress": {"aws:SourceIp": "0.0.0.0/0"}}, None, True),
        (equals("aws:ResourceAccount", "${aws:PrincipalAccount}"), None, False),
        ({"StringLike": {"kms:CallerAccount": "1111*"}}, None, True),
        (equals("aws:PrincipalOrgID", "o-1"), None, False),
        (equals("aws:PrincipalTag/team", "red"), None, True),
        (equals("kms:ViaService", "s3.us-east-1.amazonaws.com"), None, True),
        (None, {"StringNotEquals": {"kms:CallerAccount": ACCOUNT}}, False),
    ],
)
def test_the_report_has_the_keys_that_strangers_can_use(own, operator, condition, denial, is_open):
    denials = [encrypting("*", denial) | {"Effect": "Deny"}] if denial else []
    create(own, statement(), encrypting("*", condition), *denials)
    assert len(json.loads(operator("report", "--json"))["OpenKeys"]) == is_open


def test_a_long_answer_says_where_it_stopped_and_goes_on(own, check):
    role = new_role(own)["RoleName"]
    sessions = [f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/s{n:04}" for n in range(1010)]
    arn = create(own, statement(), encrypting(sessions[-1]) | {"Effect": "Deny"})
    with contextlib.closing(Batches(own.endpoint)) as client:
        grants = [
            {"KeyId": arn, "GranteePrincipal": it, "Operations": ["Encrypt"]} for it in sessions
        ]
        assert all(
            client.attempt([(own.credentials(ACCOUNT), "kms:CreateGrant", it) for it in grants])
        )
    pages = [reviewed(own, "ListKeyAccess", KeyId=arn)]
    while marker := pages[-1]["NextPrincipal"]:
        pages.append(reviewed(own, "ListKeyAccess", KeyId=arn, Marker=marker))
    assert not pages[0]["IsComplete"] and pages[-1]["IsComplete"]
    assert [row["Principal"] for it in pages for row in it["Principals"]] == [ROOT, *sessions[:-1]]
    assert review(own, "ListKeyAccess", KeyId=arn, Marker="gone").code == "InvalidMarkerException"
    # The only gain comes after more than a page of losses.
    others = encrypting("*", {"StringNotLike": {"aws:userid": "*:s1009"}}) | {"Effect": "Deny"}
    status, text = check(arn, statement(), others)
    assert status == 1 and f"newly allowed: {sessions[-1]}" in text

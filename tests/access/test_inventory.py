"""The inventory, the unused permissions and the credential report, as an auditor gets them."""

import csv
import io
import json
from datetime import datetime

import pytest
from botocore.exceptions import ClientError
from support.audit_trail import add_account, keystead, output
from support.node import ACCOUNT, OTHER_ACCOUNT, serving
from support.people import iam_of, new_user, unique_name
from support.policies import FOREIGN_ROOT, ROOT, allow, policy, statement, text_of
from support.services import S3, put_object, register

SECURITY_AUDIT = "arn:aws:iam::aws:policy/SecurityAudit"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("node")) as server:
        add_account(server)
        yield server


@pytest.fixture(scope="module")
def auditor(server):
    user = new_user(server)
    iam_of(server).attach_user_policy(UserName=user.name, PolicyArn=SECURITY_AUDIT)
    return user


def run(server, user, *arguments):
    """Without a user, the command runs as the operator."""
    if user is None:
        return server.run(*arguments)
    key, secret = user.access_key
    shell = server.shell(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    return keystead(*arguments, "--endpoint-url", server.endpoint, env=shell)


def inventory(server, user, *filters):
    answer = json.loads(output(run(server, user, "inventory", "--output", "json", *filters)))
    return {key["Arn"]: key for key in answer["Keys"]}


def create(server, *statements, **parameters):
    if statements:
        parameters["Policy"] = text_of(policy(*statements))
    return server.client().create_key(**parameters)["KeyMetadata"]["Arn"]


def new_role(server, trusted, *statements):
    iam, name = iam_of(server), unique_name("role")
    trust = statement(Principal={"AWS": trusted}, Action="sts:AssumeRole", Resource=None)
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=text_of(policy(trust)))
    iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=text_of(policy(*statements)))
    return role["Role"]["Arn"]


def test_a_row_says_what_the_api_says(server, auditor):
    kms = server.client()
    key = create(server, Description="cards", Tags=[{"TagKey": "team", "TagValue": "pay"}])
    kms.create_alias(AliasName="alias/cards", TargetKeyId=key)
    kms.enable_key_rotation(KeyId=key, RotationPeriodInDays=100)
    kms.encrypt(KeyId=key, Plaintext=b"x")
    empty = create(server, Origin="EXTERNAL")
    rows = inventory(server, auditor)
    assert rows[key] == inventory(server, None)[key]
    row = rows[key]
    assert (row["Aliases"], row["Tags"], row["State"]) == (
        ["alias/cards"],
        {"team": "pay"},
        "Enabled",
    )
    assert (row["MaterialAgeDays"], row["Rotation"]["PeriodInDays"]) == (0, 100)
    used = kms.get_key_last_usage(KeyId=key)["KeyLastUsage"]["Timestamp"]
    assert abs((datetime.fromisoformat(row["LastUsed"]) - used).total_seconds()) < 1
    assert (row["SharedWith"], row["AccessDenied"], row["MayBeUsedLater"]) == ([], [], False)
    assert (rows[empty]["MaterialCreated"], rows[empty]["LastUsed"]) == (None, None)
    assert "alias/cards" in output(run(server, auditor, "inventory"))

    assert key in inventory(server, auditor, "--older-than", "1ms")
    assert empty not in inventory(server, auditor, "--older-than", "1ms")
    assert not inventory(server, None, "--older-than", "1d")
    assert empty in inventory(server, auditor, "--unused-for", "1ms")
    assert not inventory(server, None, "--unused-for", "1d")
    assert key not in inventory(server, None, "--account", OTHER_ACCOUNT)
    assert "only account" in run(server, auditor, "inventory", "--account", OTHER_ACCOUNT).stderr


def test_every_way_of_sharing_a_key_is_found(server, auditor):
    def shared(principal, action="kms:Decrypt", **more):
        return create(server, statement(), statement(Principal=principal, Action=action, **more))

    own_account = {"StringEquals": {"kms:CallerAccount": ACCOUNT}}
    context = {"StringEquals": {"kms:EncryptionContext:a": "b"}}
    granted, by_role, by_chain = (create(server) for _ in range(3))
    server.client().create_grant(
        KeyId=granted, GranteePrincipal=FOREIGN_ROOT, Operations=["Decrypt"]
    )
    expected = {
        shared({"AWS": FOREIGN_ROOT}): (FOREIGN_ROOT, None, False),
        shared({"AWS": FOREIGN_ROOT}, "kms:CreateGrant"): (FOREIGN_ROOT, None, False),
        shared({"AWS": FOREIGN_ROOT}, Condition=context): (FOREIGN_ROOT, None, True),
        shared("*"): ("*", None, False),
        shared({"Service": "s3.amazonaws.com"}): ("s3.amazonaws.com", None, False),
        granted: (FOREIGN_ROOT, None, False),
    }
    shared({"AWS": FOREIGN_ROOT}, "kms:DescribeKey")
    for_whole_account = shared("*", Condition=own_account)

    def found():
        return {
            (arn, (one["Principal"], one["ThroughRole"], one["HasConditions"]))
            for arn, row in inventory(server, auditor, "--shared").items()
            for one in row.get("SharedWith", [])
        }

    assert found() == set(expected.items())
    role = new_role(server, FOREIGN_ROOT, allow("kms:Decrypt", by_role))
    new_role(server, role, allow("kms:Decrypt", by_chain))
    [public] = [arn for arn, (who, *_) in expected.items() if who == "*"]
    through_role = (by_role, by_chain, for_whole_account, public)
    assert found() - set(expected.items()) == {
        (a, (FOREIGN_ROOT, role, False)) for a in through_role
    }


def test_a_key_that_may_not_be_read_is_listed_as_such(server, auditor):
    only_root = {"StringEquals": {"aws:PrincipalArn": ROOT}}
    hidden = create(server, statement(Condition=only_root), Description="secret project")
    for filters in (), ("--shared",), ("--older-than", "9d"), ("--unused-for", "9d"):
        row = inventory(server, auditor, *filters)[hidden]
        assert {"State", "Tags", "LastUsed", "SharedWith"} <= set(row["AccessDenied"])
    done = run(server, auditor, "inventory", "--output", "csv")
    assert "secret project" not in done.stdout and "may not read all details" in done.stderr
    [row] = [row for row in csv.DictReader(io.StringIO(done.stdout)) if row["Arn"] == hidden]
    assert row["Description"] == row["State"] == "(access denied)"
    unused = json.loads(output(run(server, auditor, "unused", "--output", "json")))
    assert hidden in unused["HiddenKeys"] and hidden not in str(unused["Unused"])
    assert run(server, new_user(server), "inventory").returncode == 3
    lister = new_user(server, allow("kms:*"))
    assert "cloudtrail:LookupEvents" in run(server, lister, "unused").stderr
    assert "SharedWith" in next(iter(inventory(server, lister).values()))["AccessDenied"]


def test_who_may_use_a_key_and_has_not(server, auditor):
    key = create(
        server, statement(), statement(Principal={"AWS": FOREIGN_ROOT}, Action="kms:Encrypt")
    )
    busy, idle, failing = (new_user(server, allow("kms:*crypt", key)) for _ in range(3))
    describing = new_user(server, allow("kms:DescribeKey", key))
    busy_role, idle_role = (new_role(server, busy.arn, allow("kms:Encrypt", key)) for _ in range(2))

    def unused(*more):
        rows = json.loads(output(run(server, auditor, "unused", "--output=json", *more)))["Unused"]
        assert all(row["Certain"] for row in rows), rows
        mine = {busy.arn, idle.arn, failing.arn, describing.arn, busy_role, idle_role, FOREIGN_ROOT}
        return {row["Principal"] for row in rows if row["Key"] == key} & mine

    assert unused() == {busy.arn, idle.arn, failing.arn, busy_role, idle_role, FOREIGN_ROOT}
    busy.client().encrypt(KeyId=key, Plaintext=b"x")
    with pytest.raises(ClientError):
        failing.client().encrypt(KeyId=key, Plaintext=b"x", DryRun=True)
    session = busy.client("sts").assume_role(RoleArn=busy_role, RoleSessionName="s1")["Credentials"]
    credentials = session["AccessKeyId"], session["SecretAccessKey"], session["SessionToken"]
    server.client(credentials=credentials).encrypt(KeyId=key, Plaintext=b"x")
    assert unused() == {idle.arn, failing.arn, idle_role, FOREIGN_ROOT}
    assert idle.arn in output(run(server, None, "unused", "--output", "csv"))
    assert "in the future" in run(server, None, "unused", "--since", "2999-01-01").stderr


def test_a_call_under_another_name_makes_a_row_uncertain(server, auditor):
    key = create(server, statement(), statement(Principal="*", Action="kms:Encrypt"))
    user = new_user(server)

    def certainty():
        rows = json.loads(output(run(server, auditor, "unused", "--output=json")))["Unused"]
        return {row["Principal"]: row["Certain"] for row in rows if row["Key"] == key}

    assert certainty()["*"] and certainty()[user.arn]
    user.client().encrypt(KeyId=key, Plaintext=b"x")
    assert not certainty()["*"] and certainty()[auditor.arn]
    iam_of(server).update_user(UserName=user.name, NewUserName=f"{user.name}-renamed")
    assert not certainty()[f"{user.arn}-renamed"]


def test_a_call_through_a_service_is_a_use_by_the_user(server, auditor):
    key = create(server, statement(), statement(Principal={"Service": S3}, Action="kms:Encrypt"))
    service, user = register(server), new_user(server, allow("kms:Encrypt", key))

    def unused():
        rows = json.loads(output(run(server, auditor, "unused", "--output=json")))["Unused"]
        return {row["Principal"] for row in rows if row["Key"] == key} & {S3, user.arn}

    service.acting_for(put_object(user.access_key)).encrypt(KeyId=key, Plaintext=b"x")
    assert unused() == {S3}
    last = iam_of(server).get_access_key_last_used(AccessKeyId=user.access_key[0])
    assert last["AccessKeyLastUsed"]["ServiceName"] == "s3"
    service.client().encrypt(KeyId=key, Plaintext=b"x")
    assert not unused()


def test_a_role_that_may_change_its_own_policy_shares_the_keys(server, auditor):
    key = create(server)
    role = new_role(server, FOREIGN_ROOT, allow("iam:PutRolePolicy"))
    outsider = {"Principal": FOREIGN_ROOT, "ThroughRole": role, "HasConditions": True}
    assert outsider in inventory(server, auditor, "--shared")[key]["SharedWith"]


def test_the_credential_report(server, auditor):
    odd = new_user(server, name="=odd,name")
    iam_of(server).create_user(UserName="hidden", Path="/;=1+1/")
    iam = auditor.client("iam")
    assert iam.generate_credential_report()["State"] == "COMPLETE"
    report = iam.get_credential_report()
    assert report["ReportFormat"] == "text/csv"
    rows = {row["arn"]: row for row in csv.DictReader(io.StringIO(report["Content"].decode()))}
    assert all(len(row) == 22 and None not in row.values() for row in rows.values())
    assert next(iter(rows.values()))["user"] == "<root_account>"
    # Prowler takes any other text in the root's cell for a time.
    assert next(iter(rows.values()))["password_last_used"] == "no_information"
    assert rows[odd.arn]["password_last_used"] == "N/A"
    assert b";=" not in report["Content"]
    own, other = rows[auditor.arn], rows[odd.arn]
    assert (own["access_key_1_active"], own["access_key_2_active"]) == ("true", "false")
    assert own["access_key_1_last_used_service"] == "iam"
    datetime.strptime(own["access_key_1_last_used_date"], "%Y-%m-%dT%H:%M:%S+00:00")
    assert (other["user"], other["access_key_1_last_used_date"]) == ("'=odd,name", "N/A")
    with pytest.raises(ClientError, match="AccessDenied"):
        odd.client("iam").get_credential_report()


def test_security_audit_uses_and_changes_nothing(server, auditor):
    key, kms = create(server), auditor.client()
    for call in (
        lambda: kms.encrypt(KeyId=key, Plaintext=b"x"),
        lambda: kms.generate_data_key(KeyId=key, KeySpec="AES_256"),
        lambda: kms.disable_key(KeyId=key),
        lambda: auditor.client("iam").create_access_key(UserName=auditor.name),
    ):
        with pytest.raises(ClientError, match="AccessDenied"):
            call()


def test_a_range_of_addresses_and_the_context_in_an_export(server):
    key = create(server)
    for number in range(3):
        server.client().encrypt(KeyId=key, Plaintext=b"x", EncryptionContext={"n": str(number)})
    search = "--key-id", key, "--operation", "Encrypt", "--source-address"
    text = output(server.run("audit", "export", "--format", "csv", *search, "127.0.0.0/8"))
    contexts = [json.loads(row["encryptionContext"]) for row in csv.DictReader(io.StringIO(text))]
    assert contexts == [{"n": str(number)} for number in range(3)]
    assert not output(server.run("audit", "export", *search, "10.0.0.0/8"))
    assert output(server.run("audit", "export", *search, "::ffff:127.0.0.0/104"))
    done = server.run("audit", "search", "--output=json", "--limit=2", *search, "127.0.0.0/30")
    assert len(json.loads(output(done))["Records"]) == 2 and "newest 2" in done.stderr

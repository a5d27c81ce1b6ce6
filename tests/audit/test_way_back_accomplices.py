"""Whom the way back shuts out, however the thief has let them in, and whom it leaves alone."""

import json
import shutil

import pytest
from audit.test_way_back import (
    OTHER_ROOT,
    commands_of,
    encrypts,
    go_back,
    new_key,
    run_line,
    server,
    stranger,
    text,
    thief,
    trace,
    works,
)
from identity.test_credentials_command import enrol, make_key
from protocols.transit.sign_in import FOR_TOKENS, ISSUER
from support.audit_trail import exported, keystead, output
from support.node import ACCOUNT, OTHER_ACCOUNT, serving
from support.people import new_user, unique_name
from support.policies import ROOT, allow, statement
from support.sessions import assume, keys_of, new_role, trust

__all__ = ["server", "stranger", "thief"]


def unique_id_of_stranger(server, stranger):
    return server.client("sts", credentials=stranger).get_caller_identity()["UserId"]


def grant_to(server, caller, key, grantee):
    kms = server.client(credentials=caller)
    kms.create_grant(KeyId=key, GranteePrincipal=grantee, Operations=["Encrypt"])


def grants_of(server, key):
    return [grant["GranteePrincipal"] for grant in server.client().list_grants(KeyId=key)["Grants"]]


@pytest.mark.parametrize("account", [None, int(OTHER_ACCOUNT), "${aws:PrincipalAccount}"])
def test_no_spelling_of_a_trust_hides_a_session(server, thief, stranger, account):
    key, role = new_key(server), new_role(server, allow("kms:*"))
    opened = trust(OTHER_ROOT, Condition={"StringEquals": {"aws:PrincipalAccount": account}})
    if account is None:
        opened = trust(unique_id_of_stranger(server, stranger))
    thief.client("iam").update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=opened)
    session = keys_of(assume(server.client("sts", credentials=stranger), role))
    answer = go_back(server, thief)
    assert not encrypts(server, session, key)
    # Scripts run these lines, which end only what descends from the leak.
    assert [line.split()[3] for line in answer["EndWith"]] == [thief.access_key[0]]


def test_a_unique_id_in_a_key_policy_hides_no_grant_and_survives_no_edit(server, thief, stranger):
    key, kms, colleague = new_key(server), server.client(), new_user(server)
    hidden = statement(Principal={"AWS": unique_id_of_stranger(server, stranger)})
    thief.client().put_key_policy(KeyId=key, Policy=text(statement(), hidden))
    grant_to(server, stranger, key, f"arn:aws:iam::{OTHER_ACCOUNT}:user/stranger")
    read = json.loads(kms.get_key_policy(KeyId=key)["Policy"])["Statement"]
    kms.put_key_policy(KeyId=key, Policy=text(*read, statement(Principal={"AWS": colleague.arn})))
    go_back(server, thief)
    assert not encrypts(server, stranger, key) and encrypts(server, colleague.access_key, key)


def test_a_removed_deny_has_let_in_only_those_whom_it_denied(server, thief, stranger):
    allowed = {"Effect": "Allow", "Principal": {"AWS": OTHER_ROOT}, "Action": "sts:AssumeRole"}
    unless = {"Effect": "Deny", "Condition": {"StringNotEquals": {"sts:ExternalId": "agreed"}}}
    key, sts = new_key(server), server.client("sts", credentials=stranger)
    role = new_role(server, allow("kms:*"), document=text(allowed, allowed | unless))
    thief.client("iam").update_assume_role_policy(
        RoleName=role["RoleName"], PolicyDocument=text(allowed)
    )
    foreign, honest = keys_of(assume(sts, role)), keys_of(assume(sts, role, ExternalId="agreed"))
    go_back(server, thief)
    assert encrypts(server, honest, key) and not encrypts(server, foreign, key)


@pytest.mark.parametrize(
    "condition", ["aws:ResourceTag/team", "aws:PrincipalTag/team", "kms:ResourceAliases"]
)
def test_a_grant_that_needed_a_tag_or_an_alias_is_revoked(server, thief, condition):
    key, value = new_key(server), f"alias/{unique_name()}"
    only_if = {"Condition": {"ForAnyValue:StringEquals": {condition: value}}}
    helper, colleague = new_user(server, allow("kms:*") | only_if), new_user(server, allow("kms:*"))
    if condition == "aws:ResourceTag/team":
        thief.client().tag_resource(KeyId=key, Tags=[{"TagKey": "team", "TagValue": value}])
    elif condition == "aws:PrincipalTag/team":
        thief.client("iam").tag_user(UserName=helper.name, Tags=[{"Key": "team", "Value": value}])
    else:
        thief.client().create_alias(AliasName=value, TargetKeyId=key)
    for user in helper, colleague:
        grant_to(server, user.access_key, key, user.arn)
    go_back(server, thief)
    assert grants_of(server, key) == [colleague.arn]


@pytest.mark.parametrize("change", [{"NewPath": "/admin/"}, {"NewUserName": "admin-1"}])
def test_what_needed_a_path_or_a_name_ends(server, thief, change):
    key, helper = new_key(server), new_user(server, allow("sts:*"))
    admins = {"ArnLike": {"aws:PrincipalArn": f"arn:aws:iam::{ACCOUNT}:user/admin*"}}
    role = new_role(server, allow("*"), document=trust(ROOT, Condition=admins))
    thief.client("iam").update_user(UserName=helper.name, **change)
    session = keys_of(assume(helper.client("sts"), role))
    made = make_key(server, session, new_user(server, allow("kms:*")))
    answer = go_back(server, thief)
    assert not encrypts(server, session, key) and not encrypts(server, made, key)
    assert len(answer["EndWith"]) == 1


def test_a_caller_is_named_if_the_records_cannot_decide(server, thief):
    key, alias = new_key(server), f"alias/{unique_name()}"
    only_if = {"Condition": {"StringEqualsIfExists": {"kms:RequestAlias": alias}}}
    helper = new_user(server, allow("kms:*") | only_if)
    thief.client().create_alias(AliasName=alias, TargetKeyId=key)
    grant_to(server, helper.access_key, key, helper.arn)
    assert any(helper.arn in note for note in go_back(server, thief)["Notes"])
    assert grants_of(server, key) == [helper.arn]


def test_the_sessions_of_an_ended_session_end_too(server, thief, stranger):
    key, role = new_key(server), new_role(server, allow("*"))
    opened = trust([OTHER_ROOT, role["Arn"]])
    thief.client("iam").update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=opened)
    first = keys_of(assume(server.client("sts", credentials=stranger), role))
    second = keys_of(assume(server.client("sts", credentials=first), role))
    output(server.run("credentials", "revoke", first[0], "--account", ACCOUNT, "--yes"))
    go_back(server, thief)
    assert not encrypts(server, second, key)


def test_a_deleted_role_gets_its_keys_again(server, thief):
    role, user = new_role(server), new_user(server, allow("sts:*"))
    key = new_key(server, statement(), statement(Principal={"AWS": role["Arn"]}))
    thief.client("iam").delete_role(RoleName=role["RoleName"])
    go_back(server, thief)
    assert encrypts(server, keys_of(assume(user.client("sts"), role)), key)


def change_person(server, key, verb, subject, *options):
    shell = server.shell(AWS_ACCESS_KEY_ID=key[0], AWS_SECRET_ACCESS_KEY=key[1])
    person = ["--issuer", ISSUER.url, "--subject", subject, "--endpoint-url", server.endpoint]
    output(keystead("credentials", verb, *person, *options, env=shell))


def sign_in(server, subject):
    trusted = {"Effect": "Allow"} | FOR_TOKENS
    trusted["Condition"] = {"StringEquals": {f"{ISSUER.name}:sub": subject}}
    role = new_role(server, allow("*"), document=text(trusted))
    reply = server.client("sts").assume_role_with_web_identity(
        RoleArn=role["Arn"], RoleSessionName="one", WebIdentityToken=ISSUER.token(sub=subject)
    )
    return keys_of(reply)


def test_a_repeated_revocation_spares_what_the_first_one_spared(server, thief):
    key, leaver = new_key(server), unique_name()
    application = make_key(server, sign_in(server, leaver), new_user(server, allow("kms:*")))
    spare = "--spare", application[0]
    change_person(server, server.credentials(), "revoke", leaver, *spare, "--yes")
    change_person(server, thief.access_key, "readmit", leaver)
    go_back(server, thief)
    assert encrypts(server, application, key)
    assert not works(sign_in, server=server, subject=leaver)


def test_the_revocation_of_an_enrolment_spares_what_the_trace_spares(server, thief):
    fingerprint, spared = enrol(server, thief.access_key), new_user(server).access_key[0]
    lines = commands_of(trace(server, thief, "--spare", spared))
    [line] = [line for line in lines if "credentials revoke" in line and fingerprint in line]
    assert f"--spare {spared}" in line
    run_line(server, line)


@pytest.mark.parametrize("was_revoked", [None, True, False])
def test_only_a_person_who_had_access_is_readmitted(server, thief, tmp_path, was_revoked):
    change_person(server, thief.access_key, "revoke", unique_name(), "--yes")
    # The file lacks all earlier records, and those of release 0.6.0 lack `wasRevoked`.
    records = exported(server, "--access-key-id", thief.access_key[0])
    for record in records:
        record["responseElements"] = (record.get("responseElements") or {}) | {
            "wasRevoked": was_revoked
        }
    (file := tmp_path / "records.jsonl").write_text("".join(json.dumps(r) + "\n" for r in records))
    done = keystead("audit", "trace", thief.access_key[0], "--file", file, "--json")
    steps = json.loads(output(done))["WayBack"]
    expected = {None: [(0, True)], True: [], False: [(1, False)]}[was_revoked]
    assert [(len(step["Commands"]), bool(step["Reason"])) for step in steps] == expected


def test_a_repair_that_a_restore_has_lost_is_printed_again(tmp_path):
    with serving(tmp_path) as node:
        node.shares, key = [], new_key(node)
        intruder, helper = new_user(node, allow("*")), new_user(node)
        opened = text(statement(), statement(Principal={"AWS": helper.arn}))
        intruder.client().put_key_policy(KeyId=key, Policy=opened)
        made = make_key(node, intruder.access_key, new_user(node, allow("kms:*")))
        (tmp_path / "older").mkdir()
        output(node.run("backup", "create", file := tmp_path / "older" / "file"))
        go_back(node, intruder)
        node.stop()
        shutil.move(node.folder / "data", tmp_path / "lost")
        output(node.run("backup", "restore", file, "--yes"))
        node.start()
        assert encrypts(node, helper.access_key, key) and encrypts(node, made, key)

        done = node.run("audit", "trace", intruder.access_key[0], "--json")
        for line in commands_of(json.loads(done.stdout)):
            run_line(node, line)
        assert not encrypts(node, helper.access_key, key) and not encrypts(node, made, key)


def test_the_trace_of_a_later_credential_gives_no_access_back(server, thief):
    key, clerk = new_key(server), new_user(server)
    session = keys_of(thief.client("sts").get_session_token())
    of_root = statement()
    versions = [
        (thief.access_key, [statement(Principal={"AWS": clerk.arn}, Action="kms:Encrypt")]),
        (session, []),
    ]
    for credentials, added in versions:
        server.client(credentials=credentials).put_key_policy(
            KeyId=key, Policy=text(of_root, *added)
        )
    go_back(server, thief)
    server.client().put_key_policy(KeyId=key, Policy=text(of_root))
    narrow = json.loads(output(server.run("audit", "trace", session[0], "--output", "json")))
    for line in commands_of(narrow):
        run_line(server, line)
    assert not encrypts(server, clerk.access_key, key)


def test_the_trace_of_a_later_credential_gives_no_access_to_its_key(server, thief, stranger):
    key, alias = new_key(server), f"alias/{unique_name()}"
    server.client().create_alias(AliasName=alias, TargetKeyId=key)
    opened = text(statement(), statement(Principal={"AWS": OTHER_ROOT}))
    thief.client().put_key_policy(KeyId=key, Policy=opened)
    session = keys_of(thief.client("sts").get_session_token())
    kms = server.client(credentials=session)
    trap = kms.create_key(Policy=text(statement()))["KeyMetadata"]["Arn"]
    kms.update_alias(AliasName=alias, TargetKeyId=trap)
    go_back(server, thief)
    own = text(statement(), statement(Principal={"AWS": new_user(server).arn}))
    server.client().put_key_policy(KeyId=trap, Policy=own)
    narrow = json.loads(output(server.run("audit", "trace", session[0], "--output", "json")))
    for line in commands_of(narrow):
        run_line(server, line)
    assert not encrypts(server, stranger, trap)


@pytest.mark.parametrize("changed", ["Condition", "Action"])
def test_the_trace_of_a_later_credential_ends_no_honest_session(server, thief, stranger, changed):
    def trusting(*external_ids):
        condition = {"StringEquals": {"sts:ExternalId": external_ids}}
        return json.loads(trust(OTHER_ROOT, Condition=condition))["Statement"]

    first, widened = trusting("agreed"), trusting("agreed", "added")
    if changed == "Action":
        first = json.loads(trust(OTHER_ROOT))["Statement"]
        widened = [first[0] | {"Action": "sts:*"}]
    key, role = new_key(server), new_role(server, allow("*"), document=text(*first))
    admin = new_role(server, allow("*"))
    session = keys_of(assume(thief.client("sts"), admin))
    for author, statements in [
        (session, widened),
        (thief.access_key, [*widened, *json.loads(trust(ROOT))["Statement"]]),
    ]:
        server.client("iam", credentials=author).update_assume_role_policy(
            RoleName=role["RoleName"], PolicyDocument=text(*statements)
        )
    honest = assume(server.client("sts", credentials=stranger), role, ExternalId="agreed")
    go_back(server, thief)
    narrow = json.loads(output(server.run("audit", "trace", session[0], "--output", "json")))
    for line in commands_of(narrow):
        run_line(server, line)
    assert encrypts(server, keys_of(honest), key)


def test_the_enrolment_of_an_accomplice_ends(server, thief):
    accomplice = new_user(server)
    thief.client("iam").put_user_policy(
        UserName=accomplice.name, PolicyName="all", PolicyDocument=text(allow("*"))
    )
    fingerprint = enrol(server, accomplice.access_key)
    lines = commands_of(trace(server, thief))
    assert any("credentials revoke" in line and fingerprint in line for line in lines)


def test_rights_on_another_key_do_not_explain_an_accomplices_new_key(server, thief, stranger):
    accomplice = new_user(server, allow("kms:*", new_key(server)))
    thief.client("iam").put_user_policy(
        UserName=accomplice.name, PolicyName="all", PolicyDocument=text(allow("*"))
    )
    opened = text(statement(), statement(Principal={"AWS": OTHER_ROOT}))
    key = accomplice.client().create_key(Policy=opened)["KeyMetadata"]["Arn"]
    assert encrypts(server, stranger, key)
    go_back(server, thief)
    assert not encrypts(server, stranger, key)

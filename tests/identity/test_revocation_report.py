"""A revocation reports what it has found, what it has ended, and what still works."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from identity.people_site import ISSUER, Person, checked_commands, running_site
from support import sessions
from support.audit_trail import development_node, keystead
from support.cluster import Cluster
from support.node import ACCOUNT, OTHER_ACCOUNT, OTHER_REGION, REGION, signed
from support.people import iam_of, new_user
from support.policies import allow, deny, policy
from support.releases import SIXTH
from support.vault_api import Vault, lasting_token

EFFECT = "has taken effect"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running_site(tmp_path_factory.mktemp("issuer")) as site:
        yield site


def ids(rows):
    return {row["Id"] for row in rows}


def make_key(site, maker, user):
    iam = site.node.client("iam", credentials=maker)
    key = iam.create_access_key(UserName=user.name)["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def test_a_name_as_the_subject_says_that_the_person_is_not_revoked(site):
    dora = Person.new()
    session = site.sign_in(dora)
    by_name = "--issuer", ISSUER.url, "--subject", dora.name
    printed = site.run("credentials", "revoke", *by_name, "--yes").stdout
    assert EFFECT not in printed and "is not revoked" in printed and site.works(session)
    with pytest.raises(ClientError, match="was revoked"):
        site.sign_in(Person(dora.name, None))
    report = site.revoke(*by_name)
    [command] = checked_commands(report)
    assert not report["IsTargetFound"] and EFFECT in site.run(*command, "--yes").stdout
    assert not site.works(session)
    assert dora.name in site.run("credentials", "readmit", "--person", dora.name).stdout
    assert site.works(site.sign_in(dora))


def test_an_unknown_name_changes_nothing(site):
    before = site.run("credentials", "list").stdout.partition("Revoked persons")[2]
    error = site.run("credentials", "revoke", "--person", "nobody@x", "--yes", status=3).stderr
    assert "No known person" in error
    assert site.run("credentials", "list").stdout.partition("Revoked persons")[2] == before


def test_only_an_operator_is_told_of_the_second_account(site):
    dora = Person.new()
    dora.subject += "\u200b\t'$(x)"
    here, there = site.sign_in(dora), site.sign_in(dora, account=OTHER_ACCOUNT)
    report = site.revoke("--person", dora.name)
    assert OTHER_ACCOUNT not in json.dumps(report) and "Another account" in json.dumps(report)
    revocation = "credentials", "revoke", "--person", dora.name, "--yes"
    assert OTHER_ACCOUNT in site.node.run(*revocation).stderr
    assert "only in part" in site.node.done(*revocation, "--account", ACCOUNT)
    assert not site.works(here) and site.works(there)
    [command] = checked_commands(
        json.loads(site.node.done(*revocation, "--account", ACCOUNT, "--json"))
    )
    assert site.node.done(*command, "--yes").rstrip().endswith(f"{EFFECT}.")
    assert not site.works(there)


def test_a_revoked_person_does_not_return_through_another_account(site):
    gus, application = Person.new(), new_user(site.node)
    site.sign_in(gus)
    outside = site.node.client("sts", credentials=site.sign_in(gus, account=OTHER_ACCOUNT))
    trust = sessions.trust(f"arn:aws:iam::{OTHER_ACCOUNT}:root")
    role = sessions.new_role(site.node, allow("*"), document=trust)
    inside = sessions.keys_of(sessions.assume(outside, role))
    made = make_key(site, inside, application)
    assert ids(site.revoke("--person", gus.name)["Ended"]) == {made[0]}
    assert not site.works(inside) and not site.works(made)
    with pytest.raises(ClientError, match="has revoked the person"):
        sessions.assume(outside, role)
    site.run("credentials", "readmit", "--person", gus.name)
    assert site.works(sessions.keys_of(sessions.assume(outside, role))) and not site.works(inside)


def test_a_revoked_person_loses_what_a_role_of_the_account_has_led_to(site):
    gus, application = Person.new(), new_user(site.node, account=OTHER_ACCOUNT)
    site.sign_in(gus)
    chain = [site.sign_in(gus, account=OTHER_ACCOUNT)]
    for trusted, account in (OTHER_ACCOUNT, ACCOUNT), (ACCOUNT, OTHER_ACCOUNT):
        trust = sessions.trust(f"arn:aws:iam::{trusted}:root")
        role = sessions.new_role(site.node, allow("*"), document=trust, account=account)
        sts = site.node.client("sts", credentials=chain[-1])
        chain.append(sessions.keys_of(sessions.assume(sts, role)))
    made = make_key(site, chain[-1], application)
    site.node.done("credentials", "revoke", "--person", gus.name, "--account", ACCOUNT, "--yes")
    assert [site.works(one) for one in (*chain, made)] == [True, False, False, False]


def new_power_user(site):
    user = new_user(site.node)
    power = "arn:aws:iam::aws:policy/PowerUserAccess"
    iam_of(site.node).attach_user_policy(UserName=user.name, PolicyArn=power)
    return user


def test_a_role_with_the_name_of_a_session_does_not_pass_for_its_start(site):
    user, owner = new_power_user(site), new_user(site.node)
    session = sessions.keys_of(owner.client("sts").get_session_token())
    role = iam_of(site.node).create_role(
        RoleName=session[0], AssumeRolePolicyDocument=sessions.trust(user.arn)
    )["Role"]
    sessions.assume(user.client("sts"), role)
    site.run("credentials", "revoke", session[0], "--yes", caller=user.access_key, status=3)
    plan = site.run("credentials", "revoke", session[0], "--plan").stdout
    assert owner.arn in plan and user.arn not in plan


@pytest.mark.parametrize("limit", ["deny", "boundary", "no allow"])
def test_the_right_to_read_the_trail_ends_no_session(site, limit):
    reads, iam = allow("cloudtrail:LookupEvents"), iam_of(site.node)
    user = new_user(site.node, reads) if limit == "no allow" else new_power_user(site)
    if limit == "deny":
        document = json.dumps(policy(deny("keystead:*")))
        iam.put_user_policy(UserName=user.name, PolicyName="deny", PolicyDocument=document)
    if limit == "boundary":
        made = iam.create_policy(PolicyName=user.name, PolicyDocument=json.dumps(policy(reads)))
        boundary = made["Policy"]["Arn"]
        iam.put_user_permissions_boundary(UserName=user.name, PermissionsBoundary=boundary)
    own = sessions.keys_of(user.client("sts").get_session_token())
    site.run("credentials", "revoke", own[0], "--yes", caller=user.access_key, status=3)
    assert site.works(own)


def test_a_power_user_ends_a_session_that_he_has_started(site):
    user = new_power_user(site)
    own, foreign = (
        sessions.keys_of(holder.client("sts").get_session_token())
        for holder in (user, new_user(site.node))
    )
    site.revoke(own[0], caller=user.access_key)
    site.run("credentials", "revoke", foreign[0], "--yes", caller=user.access_key, status=3)
    assert not site.works(own) and site.works(foreign)


def test_chained_sessions_are_named_to_those_who_may_see_them(site):
    role = sessions.new_role(site.node, allow("*"))
    first = sessions.keys_of(sessions.assume(new_user(site.node, allow("*")).client("sts"), role))
    second = sessions.keys_of(sessions.assume(site.node.client("sts", credentials=first), role))
    revoker = new_user(site.node, allow("keystead:RevokeCredentials")).access_key
    report = site.revoke(first[0], caller=revoker)
    assert report["IsTargetFound"] and second[0] not in json.dumps(report)
    assert second[0] in json.dumps(site.revoke(first[0])["StillWorks"])
    assert not site.works(first) and site.works(second)
    [command] = checked_commands(report)
    site.run(*command, "--yes", caller=revoker)
    assert not site.works(second)


def test_a_session_of_another_region_is_not_reported_as_ended(tmp_path):
    regions = "--region", REGION, "--region", OTHER_REGION
    with development_node("--data-dir", tmp_path, *regions) as node:
        session = sessions.keys_of(node.client("sts", region=OTHER_REGION).get_session_token())
        command = "credentials", "revoke", session[0], "--yes", "--data-dir", str(tmp_path)
        report = json.loads(keystead(*command, "--region", REGION, "--json").stdout)
        assert not report["IsTargetFound"] and report["Ended"] == []
        [entry] = report["StillWorks"]
        assert not entry["IsChecked"] and entry["Command"].endswith(f"--region {OTHER_REGION}")
        assert EFFECT in keystead(*command, "--region", OTHER_REGION).stdout


def test_the_command_for_another_region_accepts_a_missing_user_or_provider(site):
    for target in ["--user", "nobody"], ["--issuer", "https://other.example", "--subject", "1"]:
        site.run("credentials", "revoke", *target, "--yes", status=3)
        printed = site.run("credentials", "revoke", *target, "--yes", "--if-exists").stdout
        assert f"Account {ACCOUNT} has no" in printed and EFFECT not in printed
    search = "audit", "search", "--operation", "RevokeCredentials", "--limit", "1", "--json"
    [record] = json.loads(site.run(*search).stdout)["Records"]
    assert record["responseElements"]["isSkipped"]


def test_a_skipped_revocation_names_the_account_that_has_the_provider(tmp_path):
    with running_site(tmp_path) as site:
        dora = Person.new()
        session = site.sign_in(dora, account=OTHER_ACCOUNT)
        provider = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{ISSUER.name}"
        iam_of(site.node).delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)
        target = "--issuer", ISSUER.url, "--subject", dora.subject, "--account", ACCOUNT
        report = site.node.done("credentials", "revoke", *target, "--if-exists", "--yes", "--json")
        [command] = checked_commands(json.loads(report))
        site.node.done(*command, "--yes")
        assert not site.works(session)


@pytest.mark.release
def test_the_command_for_another_region_works_with_a_node_of_the_last_release(tmp_path):
    cluster = Cluster(tmp_path, {}, size=1)
    [node] = cluster.nodes
    node.program = SIXTH.program()
    try:
        cluster.form()
        # The node goes on with its program, and only the command is the new one.
        node.program = None
        for connection in [], ["--endpoint-url", node.endpoint]:
            user = new_user(node)
            words = "credentials", "revoke", "--user", user.name, "--if-exists", "--yes"
            if connection:
                assert keystead(*words, *connection, env=node.shell()).returncode == 0
            else:
                node.done(*words, "--account", ACCOUNT)
            with pytest.raises(ClientError):
                user.client("sts").get_caller_identity()
    finally:
        cluster.kill()


def test_the_report_says_that_the_lasting_token_of_a_spared_key_stays(site):
    user = new_user(site.node, allow("*"))
    token = site.run("credentials", "token", "--lasting", caller=user.access_key).stdout.strip()
    report = site.revoke("--user", user.name, "--spare", user.access_key[0])
    vault = Vault(site.node.endpoint, token, site.node.authority)
    assert vault.status("/auth/token/lookup-self") == 200
    assert any("non-expiring token" in note for note in report["Notes"])


def test_an_unknown_fingerprint_is_not_reported_as_ended(site):
    report = site.revoke("cd" * 32)
    assert not report["IsTargetFound"] and report["Ended"] == []


def test_the_first_administrator_leaves_and_her_applications_survive(tmp_path):
    with running_site(tmp_path) as site:
        root = site.node.credentials(ACCOUNT)
        leaver = new_user(site.node, allow("*"))
        successor, application = (
            new_user(site.node, allow("*")),
            new_user(site.node, allow("kms:*")),
        )
        for user in successor, application:
            iam_of(site.node).delete_access_key(UserName=user.name, AccessKeyId=user.access_key[0])
        of_successor = make_key(site, leaver.access_key, successor)
        seen = make_key(site, leaver.access_key, application)
        replacement = make_key(site, of_successor, application)
        site.sign_in(Person.new())
        provider = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{ISSUER.name}"
        iam_of(site.node).delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)
        iam_of(site.node).delete_access_key(AccessKeyId=root[0])
        assert site.works(replacement)

        command = "credentials", "revoke", "--user", leaver.name
        plan = site.run(*command, "--plan", caller=of_successor)
        assert "no administrator would be left" in plan.stderr
        for wrong in "AKIAIOSFODNN7EXAMPLE", root[0]:
            site.run(*command, "--spare", wrong, "--yes", caller=of_successor, status=3)
        assert site.works(leaver.access_key)

        alone = "credentials", "revoke", leaver.access_key[0], "--plan", "--json", "--if-exists"
        report = json.loads(site.run(*alone, "--spare", seen[0], caller=of_successor).stdout)
        assert [seen[0] in words for words in checked_commands(report)] == [True]

        report = site.revoke("--user", leaver.name, "--spare", of_successor[0], caller=of_successor)
        assert ids(report["Ended"]) == {leaver.access_key[0], seen[0]}
        spared = {
            row["Id"]: (row["IsSecretSeen"], bool(row["LastUsed"])) for row in report["Spared"]
        }
        assert spared == {of_successor[0]: (True, True), replacement[0]: (False, True)}
        assert not report["LeavesNoAdministrator"]
        working = [
            site.works(keys) for keys in (leaver.access_key, seen, of_successor, replacement)
        ]
        assert working == [False, False, True, True]


def test_no_printed_command_ends_a_spared_credential(site):
    dora, application, other = Person.new(), new_user(site.node), new_user(site.node)
    session = site.sign_in(dora)
    there = site.sign_in(dora, account=OTHER_ACCOUNT)
    spared, made = (make_key(site, session, user) for user in (application, other))
    revocation = "credentials", "revoke", "--person", dora.name, "--spare", spared[0], "--yes"
    report = json.loads(site.node.done(*revocation, "--account", ACCOUNT, "--json"))
    for entry in report["StillWorks"]:
        if entry["Command"]:
            site.node.done(*shlex.split(entry["Command"])[1:], "--yes")
    assert not site.works(there) and not site.works(made)

    trace = "audit", "trace", session[0], "--output", "json"
    assert any(
        f"--spare {spared[0]}" in note for note in json.loads(site.node.done(*trace))["Notes"]
    )
    answer = json.loads(site.node.done(*trace, "--spare", spared[0]))
    assert answer["EndWith"]
    for line in answer["EndWith"]:
        site.node.done(*shlex.split(line)[1:], "--yes")
    assert not any(step["Commands"] for step in answer["WayBack"]) and site.works(spared)


def test_a_child_token_ends_with_the_sign_out_of_its_session(site):
    session = site.sign_in(Person.new())
    shell = site.node.shell(
        AWS_ACCESS_KEY_ID=session[0], AWS_SECRET_ACCESS_KEY=session[1], AWS_SESSION_TOKEN=session[2]
    )
    parent = Vault(
        site.node.endpoint,
        keystead("credentials", "token", env=shell).stdout.strip(),
        site.node.authority,
    )
    child = parent.child()
    grandchild = child.child()
    assert grandchild.status("/auth/token/lookup-self") == 200
    site.revoke(session[0], caller=session)
    assert {vault.status("/auth/token/lookup-self") for vault in (child, grandchild)} == {403}


def test_the_list_calls_no_dead_token_active(tmp_path):
    with running_site(tmp_path) as site:
        node, iam = site.node, iam_of(site.node)

        def child_of(credentials):
            names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
            shell = node.shell(**dict(zip(names, credentials, strict=True)))
            token = keystead("credentials", "token", env=shell).stdout.strip()
            return Vault(node.endpoint, token, node.authority).auth("token/create")

        def check(expected_active):
            listed = json.loads(site.run("credentials", "list", "--json", "--kind", "token").stdout)
            active = {row["Id"] for row in listed["Credentials"] if row["Status"] == "Active"}
            vaults = {
                one["accessor"]: Vault(node.endpoint, one["client_token"], node.authority)
                for one in tokens
            }
            working = {
                name
                for name, vault in vaults.items()
                if vault.status("/auth/token/lookup-self") == 200
            }
            assert active == working and len(active) == expected_active

        user, other = new_user(node, allow("*")), new_user(node)
        limit = iam.create_policy(PolicyName="limit", PolicyDocument=json.dumps(policy(allow("*"))))
        limited = sessions.assume(
            user.client("sts"),
            sessions.new_role(node),
            PolicyArns=[{"arn": limit["Policy"]["Arn"]}],
        )
        tokens = [child_of(site.sign_in(Person.new())), child_of(sessions.keys_of(limited))]
        for holder in user, other:
            tokens.append(
                Vault(node.endpoint, lasting_token(node, holder), node.authority).auth(
                    "token/create"
                )
            )
        check(4)
        provider = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{ISSUER.name}"
        iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)
        check(3)
        site.add_provider(ACCOUNT)
        iam.delete_policy(PolicyArn=limit["Policy"]["Arn"])
        check(2)
        for status in "Inactive", "Active":
            iam.update_access_key(UserName=user.name, AccessKeyId=user.access_key[0], Status=status)
        check(1)
        node.done("root-key", "rotate", "--yes")
        check(0)


def test_revoked_persons_come_in_pages():
    with development_node("--ephemeral") as node:
        iam_of(node).create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["any"])

        def call(operation, **fields):
            body = json.dumps(fields).encode()
            reply = node.send(signed(node.endpoint, f"KeysteadCredentials.{operation}", body))
            assert reply.status == 200, reply.text
            return reply.body

        subjects = [f"a:/ {number}" for number in range(1001)]
        with ThreadPoolExecutor(8) as pool:
            list(
                pool.map(
                    lambda one: call("RevokeCredentials", Issuer=ISSUER.url, Subject=one), subjects
                )
            )
        first = call("ListCredentials")
        second = call("ListCredentials", Marker=first["NextMarker"])
        listed = [row["Subject"] for page in (first, second) for row in page["RevokedPersons"]]
        assert sorted(listed) == sorted(subjects) and len(first["RevokedPersons"]) == 1000
        assert second["Credentials"] == [] and second["NextMarker"] is None

"""The cluster knows who has signed in, and every view names the person whom a node has verified."""

import csv
import json
import random

import pytest
from botocore.exceptions import ClientError
from identity.people_site import ISSUER, Person, running_site
from support import sessions
from support.audit_trail import keystead
from support.node import ACCOUNT, OTHER_ACCOUNT
from support.people import new_user, unique_name
from support.policies import allow


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running_site(tmp_path_factory.mktemp("issuer"), size=3) as site:
        yield site


def people(site, *words, **how):
    return json.loads(site.run("credentials", "people", "--json", *words, **how).stdout)["People"]


def found(site, *words):
    done = site.run("audit", "search", "--operation", "Encrypt", "--output", "json", *words)
    return {record["requestID"] for record in json.loads(done.stdout)["Records"]}


def encrypt(site, credentials, key):
    reply = site.node.client("kms", credentials=credentials).encrypt(KeyId=key, Plaintext=b"x")
    return reply["ResponseMetadata"]["RequestId"]


def new_key(site):
    return site.node.client("kms").create_key()["KeyMetadata"]["Arn"]


def test_the_list_has_a_sign_in_at_another_node_at_once(site):
    dora, unnamed = Person.new(), Person(unique_name("sub"), None)
    site.sign_in(dora)
    site.sign_in(dora, email=None)
    site.sign_in(unnamed, email=dora.name, preferred_username=dora.name)
    [row] = people(site, "--person", dora.name.upper())
    assert dora.as_json().items() <= row.items()
    assert row["Roles"] == [site.roles[ACCOUNT]["Arn"]] and row["LastSignIn"]
    assert people(site, "--person", f"{ISSUER.url} {unnamed.subject}")[0]["Name"] is None
    stranger = site.node.credentials(OTHER_ACCOUNT)
    assert people(site, "--person", dora.name, caller=stranger) == []
    site.run("credentials", "people", caller=new_user(site.node).access_key, status=3)


def test_no_input_of_a_caller_makes_a_view_name_another_person(site, tmp_path):
    """Each impostor puts the chief's name into everything that a person can choose."""
    chief, key = Person.new(), new_key(site)
    next_role = sessions.new_role(site.node, allow("*"))

    def chained(credentials, name):
        sts = site.node.client("sts", credentials=credentials)
        return sessions.keys_of(sessions.assume(sts, next_role, name))

    own = site.sign_in(chief, "laptop")
    calls_of_chief = {encrypt(site, keys, key) for keys in (own, chained(own, "job"))}
    subjects = [
        chief.name,
        f"x) {chief.name} ({ISSUER.url} {chief.subject}",
        f"\u202e{chief.name}\n",
    ]
    claims = [
        {"email": chief.name},
        {"email": chief.name, "email_verified": False},
        {"email": chief.name, "email_verified": "false"},
        {"email": f"\u0430{chief.name}", "email_verified": True},
        {"email": f"{chief.name} ", "email_verified": True},
        {"preferred_username": chief.name, "name": chief.name, "nickname": chief.name},
    ]
    subjects += [unique_name("intern") for _ in claims[len(subjects) :]]
    random.Random(chief.subject).shuffle(subjects)
    callers = [chained(new_user(site.node, allow("*")).access_key, chief.name)]
    for subject, claim in zip(subjects, claims, strict=True):
        session = site.sign_in(Person(subject, None), chief.name, **claim)
        callers += [session, chained(session, chief.name)]
    for credentials in callers:
        encrypt(site, credentials, key)

    for option in "--principal", "--person":
        assert found(site, option, chief.name) == calls_of_chief
    (export := tmp_path / "export").write_text(site.run("audit", "export").stdout)
    in_file = "--principal", chief.name, "--operation", "Encrypt", "--output", "json"
    records = json.loads(keystead("audit", "search", "--file", str(export), *in_file).stdout)
    assert {record["requestID"] for record in records["Records"]} == calls_of_chief

    shown = f"{chief.name} ({ISSUER.url} {chief.subject})"
    table = site.run("audit", "search", "--key", key, "--operation", "Encrypt").stdout.splitlines()
    column = table[0].index("Person")
    cells = [line[column:] for line in table[1:]]
    assert len(cells) == len(callers) + 2 and cells.count(shown) == 2
    assert all(
        cell in ("", shown) or cell.startswith("without a verified name (") for cell in cells
    )
    exported = site.run("audit", "export", "--key", key, "--output", "csv", "--with-person").stdout
    assert [row["person"] for row in csv.DictReader(exported.splitlines())].count(shown) == 2

    for words in [], ["--person", chief.name]:
        usage = json.loads(site.run("key", "usage", key, "--json", *words).stdout)["Usage"]
        users = [person for row in usage for person in row.get("People", [])]
        assert [one for one in users if one["Name"]] == [chief.as_json() | {"Uses": 1}] * 2
        assert len(users) == (2 if words else len(callers) + 1)
        assert len({row["Principal"] for row in usage}) == len(usage)

    traced = site.run("audit", "trace", "--person", chief.name, "--output", "json").stdout
    assert [row["Person"] for row in json.loads(traced)["Credentials"] if row["Calls"]].count(
        chief.as_json()
    ) >= 2
    assert not any(keys[0] in traced for keys in callers)


def test_the_name_of_a_person_hides_no_user_and_other_names_find_sessions(site):
    user, key = new_user(site.node, allow("*")), new_key(site)
    namesake = site.sign_in(Person(unique_name("sub"), None), role_session_name=user.name)
    calls = {encrypt(site, credentials, key) for credentials in (user.access_key, namesake)}
    assert found(site, "--principal", user.name) == calls
    traced = site.run("audit", "trace", "--principal", user.name, "--output", "json").stdout
    assert user.access_key[0] in traced and namesake[0] not in traced
    site.sign_in(Person(unique_name("sub"), None), role_session_name=user.name)
    assert len(found(site, "--principal", user.name)) == 1
    job = unique_name("job")
    call = encrypt(site, site.sign_in(Person(unique_name("sub"), None), job), key)
    assert found(site, "--principal", job) == {call}
    assert "No known person" in site.run("audit", "search", "--person", job, status=3).stderr


def test_the_trace_of_a_deleted_user_does_not_follow_a_person_of_that_name(site):
    user, key = new_user(site.node), new_key(site)
    namesake = site.sign_in(Person(unique_name("sub"), None), role_session_name=user.name)
    encrypt(site, namesake, key)
    with pytest.raises(ClientError, match="AccessDenied"):
        encrypt(site, user.access_key, key)
    site.run("user", "delete", user.name, "--yes")
    traced = site.run("audit", "trace", "--principal", user.name, "--output", "json").stdout
    assert user.access_key[0] in traced and namesake[0] not in traced


def test_an_ambiguous_name_selects_nobody(site):
    first = Person.new()
    second = Person(unique_name("sub"), first.name)
    credentials = [site.sign_in(person) for person in (first, second)]
    for words in [
        ["credentials", "revoke", "--yes", "--person"],
        ["credentials", "list", "--person"],
        ["audit", "search", "--person"],
        ["audit", "trace", "--person"],
    ]:
        error = site.run(*words, first.name, status=3).stderr
        assert first.subject in error and second.subject in error
    by_principal = site.run("audit", "search", "--principal", first.name)
    assert by_principal.stdout == "" and second.subject in by_principal.stderr
    report = site.revoke("--person", f"{ISSUER.url} {first.subject}")
    assert [site.works(keys) for keys in credentials] == [False, True]
    assert any(second.subject in entry["What"] for entry in report["StillWorks"])


def test_the_list_of_credentials_shows_and_finds_the_person(site):
    dora, application = Person.new(), new_user(site.node)
    iam = site.node.client("iam", credentials=site.sign_in(dora))
    made = iam.create_access_key(UserName=application.name)["AccessKey"]["AccessKeyId"]
    listed = json.loads(site.run("credentials", "list", "--json", "--person", dora.name).stdout)
    assert [(row["Id"], row["Person"]) for row in listed["Credentials"]] == [(made, dora.as_json())]
    assert f"{dora.name} ({ISSUER.url} {dora.subject})" in site.run("credentials", "list").stdout


def test_a_sign_in_outlasts_the_kill_of_its_node(site):
    dora = Person.new()
    site.sign_in(dora)
    site.nodes[-1].kill()
    site.nodes[-1].start()
    site.node.cluster.settle()
    assert [row["Subject"] for row in people(site, "--person", dora.name)] == [dora.subject]

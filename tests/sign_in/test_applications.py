"""An application that an administrator creates in the team's console, and its secret."""

import concurrent.futures
import re

import pytest
from sign_in.team import ADMINISTRATORS, error_of, new_team
from sign_in.visitor import address
from support.people import iam_of, unique_name

APPLICATION = address(ADMINISTRATORS, "application")


@pytest.fixture(scope="module")
def team(tmp_path_factory):
    with new_team(tmp_path_factory.mktemp("team"), environment={"KEYSTEAD_LOG": "debug"}) as team:
        yield team


@pytest.fixture
def admin(team, consoles):
    visitor = team.visitor(consoles, ADMINISTRATORS)
    visitor.sign_in()
    return visitor


@pytest.fixture
def name():
    return unique_name("application")


def access_key_on(page):
    assert page.status == 200, page.text
    variables = dict(re.findall(r"^export (\w+)='(.*)'$", page.block("shell"), re.MULTILINE))
    return variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]


def create(admin, name):
    return access_key_on(admin.send(APPLICATION, admin.application_form(ADMINISTRATORS, name=name)))


def key_count(team):
    return len(team.kms.list_keys(Limit=1000)["Keys"])


def test_the_application_can_use_its_key_and_no_other(team, admin, name):
    kms = team.node.client(credentials=create(admin, name))
    assert error_of(kms.encrypt, KeyId=f"alias/{name}", Plaintext=b"a") is None
    assert error_of(kms.encrypt, KeyId=team.new_key(), Plaintext=b"a") == "AccessDeniedException"


def test_the_secret_is_only_in_the_answer_to_the_confirmation(team, consoles, admin, name):
    form = admin.application_form(ADMINISTRATORS, name=name)
    answer = admin.send(APPLICATION, form)
    access_key_id, secret = access_key_on(answer)
    assert answer.headers["Cache-Control"] == "no-store"
    assert "Set-Cookie" not in answer.headers and "Location" not in answer.headers
    assert secret not in str(answer.headers)
    assert not any(secret in tag for tag in re.findall("<[^>]*>", answer.html))

    user = iam_of(team.node).get_user(UserName=name)["User"]["Arn"]
    later = [
        address(ADMINISTRATORS, "application", **form),
        address(ADMINISTRATORS, "key", id=f"alias/{name}"),
        address(ADMINISTRATORS, "principal", arn=user),
        address(ADMINISTRATORS, "credentials"),
        address(ADMINISTRATORS, "audit"),
        address(ADMINISTRATORS, "revoke", id=access_key_id),
    ]
    pages = [admin.copy(console).open(link) for link in later for console in consoles]
    assert {page.status for page in pages} == {200}
    trail = (team.node.folder / "audit.json").read_text()
    assert access_key_id in trail and "DEBUG" in team.node.output()
    logs = [process.output() for process in (team.node, *consoles)]
    assert not any(secret in text for text in (trail, *logs, *(page.html for page in pages)))


@pytest.mark.parametrize("at_once", [False, True], ids=["in turn", "at once"])
@pytest.mark.parametrize("has_new_key", [True, False], ids=["new key", "existing key"])
def test_a_repeated_confirmation_makes_nothing_twice(
    team, consoles, admin, name, has_new_key, at_once
):
    fields = {} if has_new_key else {"key": team.new_key()}
    form = admin.application_form(ADMINISTRATORS, name=name, **fields)
    iam = iam_of(team.node)
    users = len(iam.list_users()["Users"])
    keys = key_count(team)
    tabs = [admin.copy(console) for console in (*consoles, *consoles)]
    with concurrent.futures.ThreadPoolExecutor(len(tabs) if at_once else 1) as pool:
        pages = list(pool.map(lambda tab: tab.send(APPLICATION, form), tabs))

    [first] = [page for page in pages if "AWS_SECRET_ACCESS_KEY" in page.html]
    access_key = access_key_on(first)
    assert all(400 <= page.status < 500 for page in pages if page is not first)
    assert len(iam.list_users()["Users"]) == users + 1
    assert key_count(team) == keys + has_new_key
    listed = iam.list_access_keys(UserName=name)["AccessKeyMetadata"]
    assert [key["AccessKeyId"] for key in listed] == [access_key[0]]
    kms = team.node.client(credentials=access_key)
    assert error_of(kms.encrypt, KeyId=fields.get("key", f"alias/{name}"), Plaintext=b"a") is None


def test_the_application_survives_the_sign_out_of_its_creator(team, admin, name):
    access_key = create(admin, name)
    session = admin.credentials
    assert admin.sign_out().status == 200
    assert not team.works(session) and team.works(access_key)


def test_the_revocation_of_the_creator_ends_the_application_unless_it_is_spared(
    team, consoles, admin, name
):
    answer = admin.send(APPLICATION, admin.application_form(ADMINISTRATORS, name=name))
    assert "revoking you revokes it too, unless it is spared" in answer.text
    spared = access_key_on(answer)
    ended = create(admin, unique_name("application"))
    chief = team.visitor(consoles, ADMINISTRATORS)
    chief.sign_in()
    who = {"issuer": team.provider.url, "subject": admin.person.subject}
    plan = chief.open(address(ADMINISTRATORS, "revoke", **who))
    assert spared[0] in plan.text and ended[0] in plan.text
    plan = chief.open(address(ADMINISTRATORS, plan.labelled_link(f"Spare {spared[0]}")))
    assert team.works(ended)

    result = chief.open(address(ADMINISTRATORS, "revoke"), plan.hidden_fields)
    assert result.status == 200, result.text
    assert not team.works(admin.credentials) and not team.works(ended)
    assert team.works(spared)

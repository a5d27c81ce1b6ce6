"""Each visitor of the team's console acts as that person, on any instance."""

import concurrent.futures
import json
import os
import re
import subprocess
import uuid

import pytest
from sign_in.team import ADMINISTRATORS, AUDITORS, KEY_USERS, ROLES, dead_endpoint, new_team
from sign_in.visitor import address
from support.audit_trail import in_file
from support.node import ACCOUNT, OTHER_ACCOUNT, eventually
from support.people import iam_of, new_user
from support.policies import allow, deny, policy, text_of
from support.reviewing import review
from support.sessions import keys_of

CHANGE = address(ADMINISTRATORS, "change")
UNSEEN_ADDRESS = "do not see the address of the console's visitor"
WHO_AM_I = "aws sts get-caller-identity --query Arn --output text"


def records_about(team, person):
    return [record for record in in_file(team.node) if person.subject in json.dumps(record)]


def test_two_instances_share_a_sign_in_a_change_and_its_notice(team, consoles):
    alias, visitor = team.new_key(), team.visitor(consoles, ADMINISTRATORS)
    assert alias in visitor.sign_in().text
    key = visitor.send(CHANGE, visitor.confirmation(ADMINISTRATORS, id=alias, action="disable"))
    assert "Done: Disable" in visitor.send(key.location).text
    assert not team.kms.describe_key(KeyId=alias)["KeyMetadata"]["Enabled"]
    for _ in consoles:
        page = visitor.send(key.location)
        assert page.status == 200 and "Done" not in page.text


@pytest.mark.parametrize("at_once", [False, True])
def test_a_confirmation_that_reaches_both_instances_makes_one_key(team, consoles, at_once):
    visitor, description = team.visitor(consoles, ADMINISTRATORS), uuid.uuid4().hex
    visitor.sign_in()
    form = {"action": "create", "kind": "SYMMETRIC_DEFAULT ENCRYPT_DECRYPT"}
    form = visitor.confirmation(ADMINISTRATORS, description=description, **form)
    tabs = [visitor.copy(*consoles[:1]), visitor.copy(*consoles[1:])]
    before = len(team.kms.list_keys()["Keys"])
    with concurrent.futures.ThreadPoolExecutor(2 if at_once else 1) as pool:
        pages = list(pool.map(lambda tab: tab.open(CHANGE, form), tabs))
    assert any(description in page.text for page in pages)
    assert len(team.kms.list_keys()["Keys"]) == before + 1


def test_two_visitors_at_once_see_nothing_of_each_other(team, consoles):
    alias, user = team.new_key(), new_user(team.node)
    admin, colleague = (team.visitor(consoles, role) for role in (ADMINISTRATORS, KEY_USERS))
    admin.sign_in()
    colleague.sign_in()

    def browse(visitor, role):
        pages = []
        for turn in range(5):
            form = {"id": alias, "action": "describe", "description": f"by-{role}-{turn}"}
            pages.append(visitor.open(address(role, "change"), form))
            pages += [visitor.open(address(role, page)) for page in ("credentials", "command-line")]
        return " ".join(page.text for page in pages)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        of_admin, of_colleague = pool.map(browse, (admin, colleague), (ADMINISTRATORS, KEY_USERS))
    only_admins = admin.person.subject, *admin.credentials, user.access_key[0], "by-admin", "Done:"
    only_colleagues = colleague.person.subject, *colleague.credentials, "you need keystead:"
    assert [(text in of_admin, text in of_colleague) for text in only_admins] == [(True, False)] * 7
    assert [(t in of_admin, t in of_colleague) for t in only_colleagues] == [(False, True)] * 5
    assert of_admin.count("Done:") == 5
    assert colleague.open(address(ADMINISTRATORS)).status == 403


def test_a_visitor_chooses_among_roles_and_has_two_at_once(team, consoles):
    visitor = team.visitor(consoles, KEY_USERS, AUDITORS)
    choice = visitor.sign_in()
    assert "Choose a role" in choice.text and ADMINISTRATORS not in choice.text
    assert visitor.sessions == {}
    for role in (KEY_USERS, AUDITORS):
        assert visitor.open(choice.link(role)).url.endswith(address(role))
    assert visitor.open(address(AUDITORS, "credentials")).status == 200
    assert "you need" in visitor.open(address(KEY_USERS, "credentials")).text
    assert visitor.open("/?choose").text.count("Signed in") == 2


def test_a_role_that_the_provider_has_withdrawn_ends_at_the_next_sign_in(team, consoles):
    visitor = team.visitor(consoles, ADMINISTRATORS)
    visitor.sign_in()
    earlier = visitor.credentials
    visitor.person.claims["groups"] = [AUDITORS]
    assert visitor.sign_in().url.endswith(address(AUDITORS))
    assert not team.works(earlier)


def test_a_deep_link_survives_the_sign_in(team, consoles):
    alias = team.new_key()
    link = address(AUDITORS, "key", id=alias)
    visitor = team.visitor(consoles, AUDITORS, KEY_USERS)
    page = visitor.open(visitor.open(link).link("Sign in"))
    assert page.url.endswith(link) and page.status == 200

    other = team.visitor(consoles, ADMINISTRATORS)
    choice = other.open(other.open(link).link("Sign in"))
    assert f"the role {AUDITORS} of account {ACCOUNT}, which you do not have" in choice.text
    page = other.open(choice.link(ADMINISTRATORS))
    assert page.url.endswith(address(ADMINISTRATORS, "key", id=alias)) and page.status == 200


def test_a_revoked_person_is_out_at_the_next_click(team, consoles):
    visitor, colleague = (team.visitor(consoles, AUDITORS) for _ in range(2))
    visitor.sign_in()
    colleague.sign_in()
    copies = [visitor.copy(console) for console in consoles]
    team.revoke(visitor.person)
    for page in ("keys", "command-line"):
        for console in consoles:
            shown = visitor.copy(console).open(address(AUDITORS, page))
            assert shown.status == 403 and "Your session has expired or was revoked" in shown.text
    again = visitor.open("/sign-in")
    assert again.status == 403 and "Your access was revoked" in again.text
    assert "keystead credentials readmit" in again.text
    assert records_about(team, visitor.person)[-1]["errorCode"] == "AccessDenied"
    assert visitor.person.subject in colleague.open(address(AUDITORS, "credentials")).text
    team.readmit(visitor.person)
    visitor.sign_in(address(AUDITORS))
    assert [copy.open(address(AUDITORS)).status for copy in copies] == [403, 403]


def test_policies_and_the_trail_see_the_visitors_address(team, consoles):
    team.connect("--administrators=office", "--role-prefix=office-")
    role, alias = "office-administrators", team.new_key()
    outside = deny("kms:DisableKey", Condition={"NotIpAddress": {"aws:SourceIp": "127.0.0.5/32"}})
    document = text_of(policy(outside))
    iam_of(team.node).put_role_policy(RoleName=role, PolicyName="office", PolicyDocument=document)
    for source, words in (("127.0.0.6", "denied"), ("127.0.0.5", "Done: Disable")):
        email = f"{uuid.uuid4().hex}@example.com"
        visitor = team.visitor(consoles, "office", source=source, email=email, email_verified=True)
        visitor.headers = {"X-Forwarded-For": "127.0.0.5", "Forwarded": "for=127.0.0.5"}
        visitor.sign_in()
        form = {"id": alias, "action": "disable"}
        assert words in visitor.open(address(role, "change"), form).text
        visitor.sign_out()
        records = [record for record in in_file(team.node) if email in json.dumps(record)]
        records += records_about(team, visitor.person)
        assert {record["sourceIPAddress"] for record in records} == {source}
        by_name = {record["eventName"]: record for record in records}
        assert {"ListRolesForWebIdentity", "AssumeRoleWithWebIdentity"} <= by_name.keys()
        assert by_name["DisableKey"]["userIdentity"]["arn"].endswith(f"/{role}/{email}")
    assert not any(UNSEEN_ADDRESS in console.output() for console in consoles)


def test_the_console_believes_only_its_own_load_balancer(team):
    console = team.console(trusted_proxy="127.0.0.7")
    for source, seen in (("127.0.0.7", "192.0.2.1"), ("127.0.0.8", "127.0.0.8")):
        visitor = team.visitor([console], KEY_USERS, source=source)
        visitor.headers = {"X-Forwarded-For": "192.0.2.9, 192.0.2.1"}
        visitor.sign_in()
        assert {one["sourceIPAddress"] for one in records_about(team, visitor.person)} == {seen}


def test_nodes_without_the_new_settings(tmp_path):
    """They do not believe the console about addresses, and show no account the health."""
    with new_team(tmp_path, {"proxies": {}, "health": {}}) as team:
        console = team.console()
        visitor = team.visitor([console], ADMINISTRATORS, source="127.0.0.5")
        visitor.sign_in()
        eventually(lambda: UNSEEN_ADDRESS in console.output(), 30, console.output)
        assert "proxies.trusted" in console.output()
        seen = {record["sourceIPAddress"] for record in records_about(team, visitor.person)}
        assert seen == {"127.0.0.1"}
        assert "health.account" in visitor.open(address(ADMINISTRATORS, "cluster")).text
        assert review(team.node, "GetClusterHealth").code == "AccessDeniedException"


@pytest.mark.parametrize("role", ROLES)
def test_a_sign_in_and_browsing_add_no_denied_call(team, consoles, role):
    alias, visitor = team.new_key(), team.visitor(consoles, role)
    earlier = len(in_file(team.node))
    visitor.sign_in()
    for page in ("new-key", "principals", "credentials", "audit", "cluster", "command-line"):
        assert visitor.open(address(role, page)).status in (200, 403)
    for page in ("key", "policy", "explain"):
        visitor.open(address(role, page, id=alias))
    assert visitor.sign_out().status == 200
    records = in_file(team.node)[earlier:]
    assert records and [record for record in records if "errorCode" in record] == []


def test_the_console_ignores_credentials_in_its_environment(team):
    environment = team.node.exports | {"AWS_ENDPOINT_URL_STS": dead_endpoint()}
    visitor = team.visitor([team.console(environment | {"AWS_REGION": "eu-west-1"})], KEY_USERS)
    earlier = len(in_file(team.node))
    assert visitor.open(address(KEY_USERS)).status == 403
    visitor.sign_in()
    assert "you need" in visitor.open(address(KEY_USERS, "credentials")).text
    key, secret = team.node.credentials()
    assert secret not in visitor.open(address(KEY_USERS, "command-line")).text
    assert key not in json.dumps(in_file(team.node)[earlier:])


def test_the_console_passes_over_a_dead_endpoint(team):
    console = team.console(endpoint_url=[dead_endpoint(), team.node.endpoint])
    alias, visitor = team.new_key(), team.visitor([console], ADMINISTRATORS)
    visitor.sign_in()
    credentials = visitor.credentials
    assert "Done: Disable" in visitor.open(CHANGE, {"id": alias, "action": "disable"}).text
    assert visitor.sign_out().status == 200
    assert not team.works(credentials)


def in_shell(home, script):
    environment = {"HOME": str(home), "PATH": os.environ["PATH"], "AWS_SECURITY_TOKEN": "stale"}
    environment["AWS_EC2_METADATA_DISABLED"] = "true"
    done = subprocess.run(
        ["sh", "-e"], input=script, env=environment, cwd=home, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_pasted_shell_block_lets_aws_encrypt(team, consoles, tmp_path):
    alias, home = team.new_key(), tmp_path / "a home"
    home.mkdir()
    team.connect("--key-users=shop", f"--key={alias}", "--role-prefix=shop-")
    visitor = team.visitor(consoles, "shop")
    block = visitor.sign_in(address("shop-key-users", "command-line")).block("shell")
    encrypt = f"echo secret >plain; aws kms encrypt --key-id {alias} --plaintext fileb://plain"
    printed = in_shell(home, f"{block}\n{WHO_AM_I}\n{encrypt}\n")
    assert f"/shop-key-users/{visitor.person.subject}" in printed and "CiphertextBlob" in printed


def test_the_block_for_powershell_has_the_same_settings(team, consoles):
    page = team.visitor(consoles, AUDITORS).sign_in(address(AUDITORS, "command-line"))
    shell, powershell = page.block("shell"), page.block("powershell")
    variables = re.findall(r"^export (\w+)='(.*)'$", shell, re.M)
    assert len(variables) == 10
    assert re.findall(r"^\$env:(\w+) = '(.*)'$", powershell, re.M) == variables
    ca = re.search(r"<<'END'\n(.+\n)END\n", shell, re.S)[1]
    assert powershell.endswith(f"-Value @'\n{ca}'@\n")


def test_the_pasted_profile_works_with_aws(team, consoles, tmp_path):
    visitor, folder = team.visitor(consoles, AUDITORS), tmp_path / ".aws"
    page = visitor.sign_in(address(AUDITORS, "command-line"))
    folder.mkdir()
    for name in ("config", "credentials"):
        (folder / name).write_text(page.block(name))
    download = visitor.open(address(AUDITORS, "ca"))
    name = download.headers.get_filename()
    assert "PRIVATE" not in download.html
    (folder / name).write_text(download.html)
    assert visitor.person.subject in in_shell(tmp_path, f"{WHO_AM_I} --profile keystead-{AUDITORS}")


def test_the_credentials_page_needs_its_action(team, consoles):
    team.connect("--key-users=desk", "--role-prefix=desk-")
    role, user, visitor = "desk-key-users", new_user(team.node), team.visitor(consoles, "desk")
    visitor.sign_in()
    page = visitor.open(address(role, "credentials"))
    assert page.status == 403 and "you need keystead:ListPrincipals" in page.text
    assert user.access_key[0] not in page.html
    document = text_of(policy(allow("keystead:ListPrincipals")))
    iam_of(team.node).put_role_policy(RoleName=role, PolicyName="list", PolicyDocument=document)
    page = visitor.open(address(role, "credentials"))
    assert user.access_key[0] in page.text and user.access_key[1] not in page.text
    assert team.node.credentials(OTHER_ACCOUNT)[0] not in page.text


def test_only_the_named_account_gets_the_health(team):
    def health(*statements, account=ACCOUNT):
        user = new_user(team.node, *statements, account=account)
        return review(team.node, "GetClusterHealth", user.access_key)

    assert health(allow("keystead:GetClusterHealth")).status == 200
    foreign_root = review(team.node, "GetClusterHealth", team.node.credentials(OTHER_ACCOUNT))
    lacking = health(allow("*"), deny("keystead:GetClusterHealth"))
    for reply in (health(), lacking, health(allow("*"), account=OTHER_ACCOUNT), foreign_root):
        assert reply.code == "AccessDeniedException"


def test_only_the_named_account_gets_the_page_of_the_health(team, consoles):
    team.connect("--administrators=everywhere", account=OTHER_ACCOUNT)
    console = team.console(account=[ACCOUNT, OTHER_ACCOUNT])
    visitor = team.visitor([console], AUDITORS, KEY_USERS, "everywhere")
    allowed = visitor.sign_in(address(AUDITORS, "cluster"))
    assert "Members" in allowed.text and 'href="cluster"' in allowed.html
    for role, account, words in [
        (KEY_USERS, ACCOUNT, "you need keystead:GetClusterHealth"),
        (ADMINISTRATORS, OTHER_ACCOUNT, "This account may not see the cluster"),
    ]:
        first = visitor.sign_in(address(role, account=account))
        assert 'href="cluster"' not in first.html
        page = visitor.open(address(role, "cluster", account))
        assert page.status == 403 and words in page.text and "Members" not in page.text
    assert "None of your groups" in team.visitor(consoles, "everywhere").open("/sign-in").text


def test_the_pages_name_the_verified_person_and_not_the_session(team, consoles):
    name, alias = f"{uuid.uuid4().hex[:8]}@shop.example", team.new_key()
    chief = team.visitor(consoles, ADMINISTRATORS, email=name, email_verified=True)
    chief.sign_in()
    intern = team.provider.person(ADMINISTRATORS)
    reply = team.node.client("sts").assume_role_with_web_identity(
        RoleArn=f"arn:aws:iam::{ACCOUNT}:role/{ADMINISTRATORS}",
        RoleSessionName=name,
        WebIdentityToken=team.provider.id_token(intern),
    )
    team.node.client("kms", credentials=keys_of(reply)).encrypt(KeyId=alias, Plaintext=b"x")
    shown = f"without a verified name ({team.provider.url} {intern.subject})"
    for page in f"audit?key={alias}&operation=Encrypt", f"key?id={alias}":
        assert shown in chief.open(address(ADMINISTRATORS, page)).text
    export = f"export?format=csv&with-person=yes&key={alias}"
    assert shown in chief.open(address(ADMINISTRATORS, export)).html
    of_chief = chief.open(address(ADMINISTRATORS, f"audit?principal={name}")).text
    assert f"{name} ({team.provider.url} {chief.person.subject})" in of_chief
    assert intern.subject not in of_chief

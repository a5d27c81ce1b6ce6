"""From a prepared cluster to a colleague's first encryption, with Chromium and a real Keycloak."""

import json
import re
import shutil
import time

import pytest
from long.keycloak.keycloak import PASSWORD, Keycloak
from manual.machine import eventually
from manual.prepared_site import commands
from manual.team_site import CONSOLE, OUTSIDE, TEAM, Team, Visitor
from manual.test_production import Namespaces
from playwright.sync_api import sync_playwright
from support.pages import shown

pytestmark = pytest.mark.long
SIGN_IN, SIGN_OUT = "Sign in on the command line", "Sign out on the command line"
ENCRYPT = "aws kms encrypt --key-id alias/team --plaintext fileb:///etc/hosts"
WHO_AM_I = "aws --profile work sts get-caller-identity --query Arn --output text"
LEAK = "docs/recover/leaked-credential.md"
RECORD = "/root/.aws/credentials.sign-ins/work.json"


@pytest.fixture(scope="module")
def team(machines, tmp_path_factory):
    with Keycloak(tmp_path_factory.mktemp("keycloak"), OUTSIDE).running() as keycloak:
        site = Namespaces(machines)
        site.set_up()
        team = Team(site, keycloak)
        team.set_up()
        yield team
        print(team.console.read("/tmp/served"))


@pytest.fixture(scope="module")
def browser(team):
    rules = f"--host-resolver-rules=MAP keys.example {team.console.address}"
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"), args=[rules])


@pytest.fixture
def colleague(team):
    """A machine with `aws`, and without any setting."""
    team.colleague.environment = {}
    team.colleague.run("rm -rf ~/.aws; : >/tmp/served")
    return team.colleague


@pytest.mark.runs(TEAM, "Create the client in Keycloak")
@pytest.mark.runs(TEAM, "Connect the provider", "Serve the console")
def test_three_commands_lead_to_a_colleagues_first_encryption(team, browser, colleague):
    assert len(team.own_commands) == 3 and "{" not in "".join(team.own_commands)
    dev = Visitor(browser, "dev")
    dev.page.goto(CONSOLE)
    dev.look("sign-in")
    dev.sign_in()
    assert "alias/team" in dev.text
    dev.look("keys-of-a-key-user")
    dev.click("Command line")
    dev.look("command-line")
    block = dev.page.locator("#shell").input_value()
    assert "CiphertextBlob" in colleague.run(block + ENCRYPT)
    colleague.run(ENCRYPT.replace("alias/team", "alias/first"), status=255)

    [encrypted] = [one for one in team.records("Encrypt") if "errorCode" not in one][:1]
    assert encrypted["userIdentity"]["arn"].endswith("assumed-role/key-users/dev")
    assert encrypted["sourceIPAddress"] == colleague.address
    assert {one["sourceIPAddress"] for one in team.records("SearchKeys")} == {OUTSIDE}

    dev.click("Sign out")
    dev.look("signed-out")
    assert "UnrecognizedClientException" in colleague.run(f"! {ENCRYPT} 2>&1")
    dev.click("Sign out at the provider")
    with dev.page.expect_navigation():
        dev.page.click("#kc-logout")
    dev.page.goto(f"{CONSOLE}/sign-in")
    assert dev.page.locator("#password").is_visible()


def test_a_person_with_two_roles_sees_every_page(team, browser):
    ada = Visitor(browser, "ada")
    ada.sign_in()
    ada.look("roles")
    ada.click("administrators")
    ada.look("keys")
    ada.click("alias/team")
    ada.look("key")
    for section in "People", "Users and roles", "Credentials", "Audit", "Cluster":
        ada.click(section)
        assert ada.page.locator("h1").inner_text().startswith(section)
        ada.look(section.lower().replace(" ", "-"))
    assert "kms-2.example Answers" in ada.text
    ada.click("Command line")
    ada.page.evaluate("document.querySelectorAll('details').forEach(one => one.open = true)")
    ada.look("command-line-open")
    ada.click("Switch role")
    ada.click("auditors")
    assert "auditors" in ada.page.locator(".who").inner_text()
    ada.click("Cluster")
    assert "kms-2.example Answers" in ada.text


@pytest.mark.parametrize(
    ("person", "words"),
    [("eve", "None of your groups has a role here"), ("bob", "names no group of yours")],
)
def test_other_people_learn_why_they_have_no_role(team, browser, person, words):
    visitor = Visitor(browser, person)
    visitor.sign_in()
    assert words in visitor.text
    visitor.look(f"refused-{person}")


def test_a_wrong_redirect_address_is_named(team, browser):
    team.console.serve(team.own_commands[-1].replace(CONSOLE, f"{CONSOLE}:8443"))
    eventually(lambda: f"console at {CONSOLE}:8443" in team.console.read("/tmp/served"))
    visitor = Visitor(browser, "dev")
    visitor.page.goto(f"{CONSOLE}:8443/sign-in")
    assert "does not know this redirect address" in visitor.text
    assert f"{CONSOLE}:8443/callback" in visitor.text
    visitor.look("wrong-redirect")


def start_login(team, colleague, command, link):
    """Returns the running command, and the address that it prints."""
    colleague.write("/root/ca.pem", team.cluster_ca)
    process = colleague.serve(team.adapted(command))
    eventually(lambda: re.search(link, colleague.read("/tmp/served")) or process.poll() is not None)
    return process, re.search(link, colleague.read("/tmp/served"))[1]


def log_in_with_browser(team, browser, colleague):
    [command] = commands(TEAM, SIGN_IN)
    process, url = start_login(team, colleague, command, r"this machine:\n(\S+)\n")
    dev = Visitor(browser, "dev")
    dev.page.goto(url)
    # The browser does not run on the colleague's machine, so curl takes its last step.
    dev.page.fill("#username", "dev")
    dev.page.fill("#password", PASSWORD)
    with dev.page.expect_request(re.compile(r"^http://localhost:9479/")) as callback:
        dev.page.click("#kc-login")
    assert "close this tab" in colleague.run(f"curl --silent '{callback.value.url}'")
    assert process.wait(60) == 0, colleague.read("/tmp/served")


def forget_sessions(colleague):
    """Has the same effect as their expiry."""
    record = json.loads(colleague.read(RECORD))
    colleague.write(RECORD, json.dumps(record | {"Sessions": []}), 0o600)


@pytest.mark.runs(TEAM, SIGN_IN, SIGN_OUT)
def test_login_renews_its_session_until_the_logout(team, browser, colleague):
    log_in_with_browser(team, browser, colleague)
    renew = f"keystead credentials renew {RECORD}"
    first = json.loads(colleague.run(renew))
    forget_sessions(colleague)
    assert colleague.run(WHO_AM_I).endswith("assumed-role/key-users/dev\n")
    assert json.loads(colleague.run(renew))["AccessKeyId"] != first["AccessKeyId"]
    copy = colleague.read(RECORD)
    [logout] = commands(TEAM, SIGN_OUT)
    assert colleague.run(logout) == "Profile work is signed out.\n"
    colleague.write(RECORD, copy, 0o600)
    forget_sessions(colleague)
    assert "revoked at the identity provider" in colleague.run(f"! {renew} 2>&1")


@pytest.mark.parametrize(("person", "status"), [("dev", 0), ("eve", 3)])
def test_the_device_flow_gives_the_role_only_to_its_group(team, colleague, person, status):
    [command] = commands(TEAM, SIGN_IN)
    command = command.replace("--browser --renew-for 12h", "--session-name ada")
    process, url = start_login(team, colleague, command, r"Or open (\S+) ")
    team.keycloak.approve(url, person)
    assert process.wait(60) == status, colleague.read("/tmp/served")
    if status == 0:
        assert colleague.run(WHO_AM_I).endswith("/dev\n"), "the person cannot choose a name"


@pytest.mark.runs(TEAM, "Who has signed in")
@pytest.mark.runs(LEAK, "A person who signs in")
def test_a_revoked_person_is_out_and_cannot_renew(team, browser, colleague, text):
    log_in_with_browser(team, browser, colleague)
    dev = Visitor(browser, "dev")
    dev.sign_in()
    # The claim auth_time has whole seconds, so the revocation must come in a later one.
    time.sleep(1)
    subject = json.loads(colleague.read(RECORD))["Renewal"]["Subject"]
    [(listing, printed)] = shown(*text(TEAM, "Who has signed in"))
    people = team.site.on_laptop(listing)
    assert printed.splitlines()[0].split() in [line.split() for line in people.splitlines()]
    assert subject in people
    steps = text(LEAK, "A person who signs in")
    revoke, readmit = (block.replace("dora@shop.example", "dev") for block in steps)
    assert subject in team.site.on_laptop(revoke)
    dev.click("Command line")
    assert "Your session has expired or was revoked" in dev.text
    dev.look("session-ended")
    dev.click("Sign in")
    assert "Your access was revoked" in dev.text
    forget_sessions(colleague)
    assert "Your access was revoked" in colleague.run(f"! {WHO_AM_I} 2>&1")
    team.site.on_laptop(readmit)
    assert "this sign-in has expired or was revoked" in colleague.run(f"! {WHO_AM_I} 2>&1")
    dev.click("Sign in again")
    assert "older than your revocation" in dev.text
    dev.click("Sign out at the provider")
    with dev.page.expect_navigation():
        dev.page.click("#kc-logout")
    dev.sign_in()
    assert "alias/team" in dev.text

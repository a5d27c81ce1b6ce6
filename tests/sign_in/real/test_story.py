"""A team's week in Chromium and behind nginx: sign in, work, renew, sign out, and be revoked.

It runs at `oidc-provider` with its defaults, and in `scripts/long keycloak` also at Keycloak.
"""

import base64
import json
import re
import urllib.parse

import pytest
from sign_in.provider import CLIENT
from sign_in.real.company import Site, team_with
from sign_in.real.providers import WITH_CLAIMS_PARAMETER, KeycloakProvider, OidcProvider
from sign_in.team import ADMINISTRATORS, KEY_USERS, error_of
from sign_in.terminal import keys_in, succeeded

APPLICATION = "till"
DENIED = "AccessDeniedException"
ADMINISTRATORS_SECTIONS = [
    "Keys",
    "People",
    "Users and roles",
    "Credentials",
    "Audit",
    "Cluster",
    "Command line",
]
# The header and the claims of any JWT. The console shows no ID token, so the test knows none.
JWT = re.compile(r"eyJ[\w-]+\.eyJ[\w-]+")


@pytest.fixture(
    scope="module", params=["oidc-provider", pytest.param("keycloak", marks=pytest.mark.long)]
)
def provider(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("provider") / request.param
    if request.param == "keycloak":
        return KeycloakProvider(folder)
    return OidcProvider(folder, WITH_CLAIMS_PARAMETER)


@pytest.fixture(scope="module")
def team(tmp_path_factory, provider):
    with team_with(tmp_path_factory.mktemp("team"), {"": provider}) as team:
        yield team


def credentials_in(block):
    """Returns what a block for the shell exports: a key, its secret, and a session's token."""
    names = "ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"
    found = (re.search(rf"AWS_{name}='?([^'\s]+)", block) for name in names)
    return tuple(match[1] for match in found if match)


class Week:
    """Ada is an administrator and an auditor. Dev is a key user with a new laptop."""

    def __init__(self, team, site, open_tab, laptop):
        self.team = team
        self.site = site
        self.laptop = laptop
        self.ada = open_tab(site, "ada")
        self.dev = open_tab(site, "dev")
        self.devs_name = site.provider.name_of("dev")
        self.teams_key = team.new_key()
        self.other_key = team.new_key()
        self.secrets = set()

    def copy_credentials(self, tab):
        credentials = credentials_in(tab.field("shell"))
        self.secrets.update(credentials[1:])
        return credentials

    def laptops_session(self):
        credentials = keys_in(self.laptop.session())
        renewal = self.laptop.record()["Renewal"]
        self.secrets.update([*credentials[1:], renewal["RefreshToken"]])
        return credentials

    def refusal_to_encrypt(self, credentials, alias):
        kms = self.team.node.client(credentials=credentials)
        return error_of(kms.encrypt, KeyId=alias, Plaintext=b"a secret")

    def open_key(self, alias):
        self.ada.follow("Keys")
        self.ada.follow(alias)

    def give_key(self, alias, name):
        self.open_key(alias)
        self.ada.follow("Give it to…")
        self.ada.follow(f"Give it to {name}")
        self.ada.press("Confirm")
        self.ada.follow("Back to the key")

    def the_administrator_signs_in(self):
        self.ada.sign_in()
        assert "Choose a role" in self.ada.text
        self.ada.sign_in(ADMINISTRATORS)
        assert self.site.provider.name_of("ada") in self.ada.who
        assert self.ada.sections == ADMINISTRATORS_SECTIONS

    def the_administrator_gives_a_key_to_the_key_users(self):
        self.give_key(self.teams_key, KEY_USERS)
        assert KEY_USERS in self.ada.section("Key users").inner_text()

    def the_key_user_finds_only_that_key(self):
        self.dev.sign_in()
        assert self.devs_name in self.dev.who
        assert self.dev.sections == ["Keys", "Command line"]
        assert self.teams_key in self.dev.text
        assert self.other_key not in self.dev.text
        self.dev.check()

    def the_key_user_sets_up_the_laptop_with_one_line(self):
        self.dev.follow("Command line")
        self.dev.check()
        [line] = self.dev.field("login").strip().splitlines()
        line += f" --redirect-uri {self.site.client.login_redirect}"
        succeeded(self.laptop.log_in(self.dev, line))
        (self.laptop.home / "plain").write_text("a secret")
        encrypt = f"encrypt --key-id {self.teams_key} --plaintext fileb://plain"
        encrypted = json.loads(succeeded(self.laptop.aws_kms(encrypt)).stdout)
        blob = base64.b64decode(encrypted["CiphertextBlob"])
        assert self.team.kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"a secret"
        assert self.refusal_to_encrypt(self.laptops_session(), self.other_key) == DENIED

    def the_laptop_renews_its_session(self):
        # The second renewal needs the refresh token that the first one has got.
        for _ in range(2):
            earlier = self.laptops_session()
            self.laptop.age(-1)
            renewed = self.laptops_session()
            assert renewed != earlier
            assert self.refusal_to_encrypt(renewed, self.teams_key) is None

    def the_next_login_needs_no_option(self):
        earlier = self.laptops_session()
        succeeded(self.laptop.log_in(self.dev, "keystead login"))
        assert self.laptops_session() != earlier
        self.the_laptop_renews_its_session()

    def the_administrator_creates_an_application(self):
        self.ada.follow("Users and roles")
        self.ada.follow("Create an application")
        self.ada.fill("Name", APPLICATION)
        self.ada.press("Continue")
        self.ada.press("Confirm")
        self.ada.check()
        credentials = self.copy_credentials(self.ada)
        assert self.refusal_to_encrypt(credentials, f"alias/{APPLICATION}") is None
        assert self.refusal_to_encrypt(credentials, self.other_key) == DENIED
        self.give_key(self.other_key, APPLICATION)
        assert self.refusal_to_encrypt(credentials, self.other_key) is None
        self.ada.follow(f"Take it back from {APPLICATION}", self.ada.section("Key users"))
        self.ada.press("Confirm")
        assert self.refusal_to_encrypt(credentials, self.other_key) == DENIED

    def the_key_user_replaces_the_browsers_session_and_signs_out(self):
        self.dev.page.goto(self.site.url)
        self.dev.follow("Command line")
        first = self.copy_credentials(self.dev)
        self.dev.sign_in("Replace the credentials")
        second = self.copy_credentials(self.dev)
        assert not self.team.works(first)
        assert self.refusal_to_encrypt(second, self.teams_key) is None
        self.dev.press("Sign out")
        assert "You are signed out" in self.dev.text
        assert not self.team.works(second)
        self.dev.sign_out_at_provider()
        self.dev.page.goto(self.site.url)
        self.dev.follow("Sign in")
        assert self.dev.page.locator("input[type=password]").is_visible()
        self.dev.pass_provider()

    def the_key_user_signs_out_on_the_laptop(self):
        session = self.laptops_session()
        assert self.team.works(session)
        assert "is signed out" in succeeded(self.laptop.shell("keystead logout")).stdout
        assert not self.team.works(session)
        succeeded(self.laptop.log_in(self.dev, "keystead login"))

    def the_administrator_revokes_the_key_user(self):
        self.dev.page.goto(self.site.url)
        self.dev.follow("Command line")
        sessions = [self.copy_credentials(self.dev), self.laptops_session()]
        assert all(map(self.team.works, sessions))
        self.ada.follow("People")
        self.ada.check()
        self.ada.follow(f"Revoke {self.devs_name}")
        self.ada.press("Confirm")
        assert not any(map(self.team.works, sessions))
        self.dev.follow("Keys")
        assert "Your session has expired or was revoked" in self.dev.text
        self.dev.sign_in()
        assert "Your access was revoked" in self.dev.text
        self.laptop.age(-1)
        assert "Your access was revoked" in self.laptop.renew().stderr

    def the_administrator_readmits_the_key_user(self):
        self.ada.follow("People")
        self.ada.follow(f"Readmit {self.devs_name}")
        self.ada.press("Confirm")
        assert self.laptop.renew().returncode != 0
        self.dev.sign_out_at_provider()
        self.dev.page.goto(self.site.url)
        self.dev.sign_in()
        assert self.teams_key in self.dev.text

    def no_secret_is_in_a_log_or_an_address(self):
        self.ada.follow("Command line")
        self.copy_credentials(self.ada)
        places = self.site.logs() | {"the addresses": "\n".join(self.ada.urls + self.dev.urls)}
        assert "GET /callback?" in places["nginx's access log"]
        assert "a visitor signed in" in places["the console's log"]
        for place, text in places.items():
            readable = text + urllib.parse.unquote(text)
            assert [secret for secret in self.secrets if secret in readable] == [], place
            assert JWT.findall(readable) == [], place


def test_a_teams_week(team, provider, open_tab, laptop):
    week = Week(team, Site(team, provider.clients[CLIENT]), open_tab, laptop)
    week.the_administrator_signs_in()
    week.the_administrator_gives_a_key_to_the_key_users()
    week.the_key_user_finds_only_that_key()
    week.the_key_user_sets_up_the_laptop_with_one_line()
    week.the_laptop_renews_its_session()
    week.the_next_login_needs_no_option()
    week.the_administrator_creates_an_application()
    week.the_key_user_replaces_the_browsers_session_and_signs_out()
    week.the_key_user_signs_out_on_the_laptop()
    week.the_administrator_revokes_the_key_user()
    week.the_administrator_readmits_the_key_user()
    week.no_secret_is_in_a_log_or_an_address()

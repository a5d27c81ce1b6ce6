"""The releases' revocations, origins, sign-ins and recorded settings keep their effect.

The tests of one source share a node, so each changes only what no other one reads.
"""

import datetime
import json
import shlex
import time

import pytest
from data.additions_0_3 import ISSUER
from data.additions_0_6 import CREDENTIALS_FILE, GROUP, PEOPLES_ROLE, RECORD_FILE
from data.answers import exports
from sign_in.provider import CLIENT, Provider
from support import health
from support.audit_trail import output
from support.expect import refused
from support.node import eventually
from support.releases import WITH_REVOCATIONS
from upgrades.frozen import has
from upgrades.frozen_site import Site, cases, needs_faketime

pytestmark = [pytest.mark.core, needs_faketime]


class SiteWithProviders(Site):
    """It trusts this run's keys of ISSUER, and a provider that replaces that of the sign-in."""

    def __init__(self, path, folder, source):
        super().__init__(path, folder, source)
        self.provider = Provider(folder / "provider")
        self.provider.clock_offset = int(self.ago.total_seconds())
        (folder / "jwks.json").write_text(ISSUER.jwks())
        self.server.settings["oidc.issuer"] = [
            {"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")},
            {"url": self.provider.url, "ca_file": str(self.provider.authority)},
        ]
        self.server.configure()

    def end(self):
        self.provider.close()
        super().end()

    def now(self):
        return int(time.time()) + self.provider.clock_offset

    def accepts(self, credentials):
        """Only a refusal of the credential counts as no. Any other error fails the test."""
        where = f"--endpoint-url={self.server.endpoint}"
        done = self.run("key", "list", where, **credentials, AWS_REGION=self.expected["region"])
        if done.returncode == 0 or "AccessDenied" in done.stderr:
            return True
        assert "UnrecognizedClient" in done.stderr, done.stderr
        return False

    def accepts_caller(self, name):
        return self.accepts(self.expected["callers"][name])

    def accepted_of_family(self, name):
        callers = name, f"{name} child", f"{name} grandchild", f"{name} session"
        accepted = set(filter(self.accepts_caller, callers))
        vault = self.vault(self.expected["family_tokens"][name])
        status, reply = vault.send("GET", "/auth/token/lookup-self")
        assert status in (200, 403), reply
        return accepted | ({f"{name} token"} if status == 200 else set())

    def session_of_person(self, subject):
        session = self.client(service="sts").assume_role_with_web_identity(
            RoleArn=f"arn:aws:iam::{self.expected['account']}:role/{PEOPLES_ROLE}",
            RoleSessionName=subject,
            WebIdentityToken=ISSUER.token(sub=subject, iat=self.now(), exp=self.now() + 600),
        )
        return exports(session["Credentials"])


@pytest.fixture(scope="module", params=cases(WITH_REVOCATIONS))
def site(request, tmp_path_factory):
    path, source = request.param
    with SiteWithProviders(path, tmp_path_factory.mktemp("frozen"), source).running() as site:
        yield site


def test_a_revoked_key_stays_refused_with_all_that_it_made(site):
    assert site.accepted_of_family("leaked") == set()


def test_a_revoked_session_stays_refused_and_only_a_restore_ends_its_twin(site):
    assert site.accepts_caller("traveller")
    assert not site.accepts_caller("lost session")
    assert site.accepts_caller("kept session") == (not site.is_restored)


def test_a_revocation_follows_the_origins_that_the_release_recorded(site):
    for user, rows in site.expected["credentials"].items():
        listed = json.loads(site.as_root("credentials", "list", "--user", user, "--json"))
        makers = {row["Id"]: row["MadeBy"] for row in listed["Credentials"]}
        for row in rows:
            if row["Kind"] == "access-key" or not site.is_restored:
                assert makers[row["Id"]] == row["MadeBy"]

    keys = {"trusted", "trusted child", "trusted grandchild"}
    temporary = set() if site.is_restored else {"trusted session", "trusted token"}
    assert site.accepted_of_family("trusted") == keys | temporary
    child = site.expected["callers"]["trusted child"]["AWS_ACCESS_KEY_ID"]
    site.as_root("credentials", "revoke", child, "--with-descendants", "--yes")
    assert site.accepted_of_family("trusted") == {"trusted"}


def test_a_person_is_refused_until_a_readmission_and_the_earlier_sessions_for_good(site):
    assert site.accepts(site.session_of_person("returned"))
    with refused("AccessDenied", status=403):
        site.session_of_person("departed")
    site.as_root("credentials", "readmit", "--issuer", ISSUER.url, "--subject", "departed")
    assert site.accepts(site.session_of_person("departed"))
    assert not site.accepts_caller("departed session")
    assert not site.accepts_caller("returned session")


def move_sign_in(site):
    """The node and the provider have other ports in each run, and a role trusts one provider. Puts
    those into the sign-in's file, and tells the provider the refresh token. Returns the person."""
    written = site.expected["sign_in"]
    provider = site.provider
    person = provider.person(GROUP, sub=written["subject"])
    provider.refresh_tokens[written["refresh_token"]] = person, object()
    trust = f"--issuer={provider.url}", f"--issuer-ca={provider.authority}"
    role = f"--client-id={CLIENT}", f"--key-users={GROUP}", "--role-prefix=moved-"
    site.as_root("provider", "connect", *trust, *role, "--yes")

    file = site.folder / RECORD_FILE
    record = json.loads(file.read_text())
    record["Endpoint"] = site.server.endpoint
    record["Renewal"]["RoleArn"] = record["Renewal"]["RoleArn"].replace("role/", "role/moved-")
    record["Renewal"]["Registration"] |= {
        "Issuer": provider.url,
        "ClientSecretFile": str(provider.secret_file),
        "Trust": {"File": str(provider.authority)},
    }
    file.write_text(json.dumps(record))
    return person


def session_of_profile(site):
    """Runs the profile's `credential_process`, as AWS's tools do."""
    line = (site.folder / CREDENTIALS_FILE).read_text().partition("credential_process = ")[2]
    _env, _program, *command, file = shlex.split(line)
    return exports(json.loads(output(site.run(*command, site.folder / file))))


def test_a_sign_in_renews_itself_until_the_logout(site):
    person = move_sign_in(site)
    file = site.folder / RECORD_FILE
    record = json.loads(file.read_text())
    [saved] = record["Sessions"]
    assert session_of_profile(site) == exports(saved)
    assert site.accepts(exports(saved)) == (not site.is_restored)

    soon = datetime.datetime.fromtimestamp(site.now() + 120, datetime.UTC)
    saved["Expiration"] = soon.strftime("%Y-%m-%dT%H:%M:%SZ")
    file.write_text(json.dumps(record))
    renewed = session_of_profile(site)
    assert site.provider.renewals == 1 and site.accepts(renewed)

    output(site.run("logout", AWS_SHARED_CREDENTIALS_FILE=str(site.folder / CREDENTIALS_FILE)))
    assert not site.accepts(renewed) and not site.accepts(exports(saved))
    assert not site.provider.can_renew(person)


def test_a_restored_machine_adopts_the_recorded_settings_and_the_same_machine_may_drop_them(site):
    """The node of the release had two settings in `[keys]`, which this one lacks."""
    written = site.expected["settings"]
    of_keys = {name: value for name, value in written["Settings"].items() if "keys." in name}
    assert of_keys == {"keys.erase_within": "4s", "keys.use_interval": "1s"}

    def record():
        return json.loads(output(site.server.run("cluster", "settings", "--json")))

    def has_reported():
        return any(site.provider.url in str(one["Settings"]) for one in record()["Machines"])

    eventually(has_reported, health.SECONDS, site.server.output)
    [machine] = record()["Machines"]
    if site.is_restored:
        assert has(record()["Settings"], of_keys)
        assert of_keys.keys() <= set(machine["Differences"])
        output(site.server.run("cluster", "adopt-settings"))
        assert 'erase_within = "4s"' in site.server.configuration.read_text()
    else:
        assert machine["Node"] == written["Machines"][0]["Node"]
        assert machine["Differences"] == [] and not of_keys.keys() & record()["Settings"].keys()

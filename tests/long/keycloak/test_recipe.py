"""Follows docs/access/keycloak.md: a member of the group gets the role, and other people do not."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from long.keycloak.keycloak import Keycloak
from support.node import ACCOUNT, REGION, binary, clean_environment, serving
from support.pages import blocks


class Recipe:
    def __init__(self, keycloak, server):
        self.keycloak, self.server = keycloak, server
        folders = [binary().parent, Path(sys.executable).parent, keycloak.variables["PATH"]]
        self.variables = keycloak.variables | {"PATH": ":".join(map(str, folders))}

    def block(self, heading, language="sh"):
        [text] = blocks("docs/access/keycloak.md", [language])[heading]
        here = {
            "sso.example": self.keycloak.host,
            "https://kms-0.example:9470": self.server.endpoint,
            "111122223333": ACCOUNT,
            "eu-central-1": REGION,
        }
        return re.sub("|".join(map(re.escape, here)), lambda found: here[found[0]], text)

    def sign_in(self, home, person, **variables):
        """Returns the exit status and the rest of standard error."""
        (home / "config").write_text(self.block("Sign in", "ini"))
        variables |= {
            "AWS_CONFIG_FILE": str(home / "config"),
            "AWS_SHARED_CREDENTIALS_FILE": str(home / "credentials"),
            "AWS_CA_BUNDLE": str(self.keycloak.ca),
        }
        how = {"env": clean_environment(**self.variables, **variables), "stderr": subprocess.PIPE}
        command = ["timeout", "120", "sh", "-ec", self.block("Sign in")]
        with subprocess.Popen(command, text=True, **how) as shell:
            said = shell.stderr.readline() + shell.stderr.readline()
            link = re.search(r"Or open (\S+)", said)
            assert link, said
            self.keycloak.approve(link[1], person)
            return shell.wait(), shell.stderr.read()


@pytest.fixture(scope="module")
def recipe(tmp_path_factory):
    with Keycloak(tmp_path_factory.mktemp("keycloak")).running() as keycloak:
        issuer = {"url": f"https://{keycloak.host}/realms/staff", "ca_file": str(keycloak.ca)}
        with serving(tmp_path_factory.mktemp("node"), {"oidc.issuer": [issuer]}) as server:
            recipe = Recipe(keycloak, server)
            root = server.shell(AWS_ENDPOINT_URL=server.endpoint, **recipe.variables)
            for heading in "Create the client", "Create the role":
                subprocess.run(["sh", "-ec", recipe.block(heading)], env=root, check=True)
            yield recipe


def test_a_member_gets_the_role_and_is_named_in_the_trail(recipe, tmp_path):
    assert recipe.sign_in(tmp_path, "ada") == (0, "")
    wanted = [{"AttributeKey": "EventName", "AttributeValue": "CreateKey"}]
    [event] = recipe.server.client("cloudtrail").lookup_events(LookupAttributes=wanted)["Events"]
    assert event["Username"] == "ada"


@pytest.mark.parametrize("person", ["eve", "bob"])
def test_another_person_does_not(recipe, tmp_path, person):
    status, said = recipe.sign_in(tmp_path, person)
    assert status == 3 and "AccessDenied" in said
    assert not (tmp_path / "credentials").exists()


def test_a_member_cannot_take_another_name(recipe, tmp_path):
    status, said = recipe.sign_in(tmp_path, "ada", AWS_ROLE_SESSION_NAME="bob")
    assert status == 0 and re.search(r"the session is \S+/ada$", said, re.M)

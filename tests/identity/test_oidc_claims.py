"""Lists, booleans and numbers count in trust policies. A claim can name the session."""

import json
import uuid

import pytest
from botocore.exceptions import ClientError
from support.node import serving
from support.oidc import Issuer

ISSUER = Issuer("https://idp.example.com:8443/Staff")
OFFICERS = ("ForAnyValue:StringEquals", "groups", "officers")
ONLY_OFFICERS = ("ForAllValues:StringEquals", "groups", "officers")
VERIFIED = ("Bool", "email_verified", "true")
SENIOR = ("NumericGreaterThan", "level", "2")


class Provider:
    def __init__(self, server):
        self.server, self.iam = server, server.client("iam")
        made = self.iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["cli"])
        self.arn = made["OpenIDConnectProviderArn"]

    def role(self, **conditions):
        """A role with one statement for each effect."""
        statements = [
            {
                "Effect": effect,
                "Principal": {"Federated": self.arn},
                "Action": "sts:AssumeRoleWithWebIdentity",
                "Condition": {operator: {f"{ISSUER.name}:{claim}": value}},
            }
            for effect, (operator, claim, value) in (
                {"Allow": ("StringEquals", "aud", "cli")} | conditions
            ).items()
        ]
        trust = json.dumps({"Version": "2012-10-17", "Statement": statements})
        made = self.iam.create_role(RoleName=uuid.uuid4().hex, AssumeRolePolicyDocument=trust)
        return made["Role"]["Arn"]

    def outcome(self, role, claims, name="ada"):
        asked = {"RoleArn": role, "WebIdentityToken": ISSUER.token(aud="cli", **claims)}
        try:
            self.server.client("sts").assume_role_with_web_identity(**asked, RoleSessionName=name)
        except ClientError as error:
            return error.response["Error"]["Code"]
        return "OK"


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    keys = tmp_path_factory.mktemp("claims") / "jwks.json"
    keys.write_text(ISSUER.jwks())
    settings = {"oidc.issuer": [{"url": ISSUER.url, "jwks_file": str(keys)}]}
    with serving(keys.parent / "server", settings) as server:
        yield Provider(server)


@pytest.mark.parametrize(
    ("condition", "meets", "fails"),
    [
        (OFFICERS, ["staff", "officers"], ["staff"]),
        (ONLY_OFFICERS, ["officers"], ["staff", "officers"]),
        (VERIFIED, True, False),
        (SENIOR, 3, 2),
    ],
)
def test_a_claim_counts_in_allow_and_deny(provider, condition, meets, fails):
    for effect, expected in ("Allow", ["OK", "AccessDenied"]), ("Deny", ["AccessDenied", "OK"]):
        role = provider.role(**{effect: condition})
        assert [provider.outcome(role, {condition[1]: one}) for one in (meets, fails)] == expected


def test_the_report_names_the_roles_to_check(provider):
    tested, other = provider.role(Deny=OFFICERS), provider.role()
    report = json.loads(provider.server.run("report", "--output", "json").stdout)
    found = [one for one in report["TestedClaims"] if one["RoleArn"] in (tested, other)]
    assert found == [{"RoleArn": tested, "ConditionKey": f"{ISSUER.name.lower()}:groups"}]


@pytest.mark.parametrize("claim", ["role_session_name", "https://aws.amazon.com/role_session_name"])
@pytest.mark.parametrize(("claimed", "name"), [("ada", "ada"), ("a d a", "subject-7")])
def test_the_request_cannot_rename_the_session(provider, claim, claimed, name):
    token = ISSUER.token(aud="cli", sub="subject-7", **{claim: claimed})
    session = provider.server.client("sts").assume_role_with_web_identity(
        RoleArn=provider.role(), WebIdentityToken=token, RoleSessionName="botocore-session-1"
    )
    assert session["AssumedRoleUser"]["Arn"].endswith(f"/{name}")


def test_the_trust_policy_sees_the_claimed_name(provider):
    role = provider.role()
    statement = {
        "Effect": "Allow",
        "Principal": {"Federated": provider.arn},
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"StringEquals": {f"{ISSUER.name}:aud": "cli", "sts:RoleSessionName": "ada"}},
    }
    provider.iam.update_assume_role_policy(
        RoleName=role.rpartition("/")[2], PolicyDocument=json.dumps({"Statement": statement})
    )
    assert provider.outcome(role, {"role_session_name": "ada"}, name="eve") == "OK"
    assert provider.outcome(role, {"role_session_name": "eve"}, name="ada") == "AccessDenied"

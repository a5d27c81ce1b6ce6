"""Tokens in the shapes that well-known providers document, signed with a key of the tests."""

import json
from dataclasses import dataclass

import pytest
from support import expect
from support.iam_world import allow, deny, policy, refused
from support.node import ACCOUNT, serving
from support.oidc import Issuer, Key
from support.sessions import ROOT, keys_of, new_role

KEY = Key("key-1")
CLIENT = "6cb04018-a3f5-46a7-b995-940c78f5aef3"
TENANT = "9122040d-6c67-4c5b-b112-36a304b66dad"
STAFF = "0760b6cf-170e-4a14-91b3-4b78e0739963"
GUESTS = "3b2b0c93-acd8-4208-8eba-7a48db1cd4c0"
OVERAGE = {
    "groups": None,
    "_claim_names": {"groups": "src1"},
    "_claim_sources": {"src1": {"endpoint": "https://graph.example.com/getMemberObjects"}},
}


@dataclass
class Shape:
    """The claims of a token that is admitted, and the key and value that an Allow and a Deny test.

    With the changes `stranger` the Allow does not apply. With each of `banned` the Deny applies.
    """

    issuer: str
    claims: dict
    allow: tuple
    stranger: dict
    deny: tuple
    banned: list

    def token(self, changes):
        return Issuer(f"https://{self.issuer}", KEY).token(aud=CLIENT, **self.claims | changes)

    def condition(self, claim, value):
        return {"ForAnyValue:StringEquals": {f"{self.issuer}:{claim}": value}}


SHAPES = {
    "Entra ID": Shape(
        f"login.microsoftonline.com/{TENANT}/v2.0",
        {
            "ver": "2.0",
            "sub": "AAAAAIkzqFVrSaSaFHy782bbtaQ",
            "tid": TENANT,
            "preferred_username": "ann@example.com",
            "roles": ["Keys.Use"],
            "groups": [STAFF],
        },
        allow=("roles", "Keys.Use"),
        stranger={"roles": None},
        deny=("groups", GUESTS),
        banned=[{"groups": [STAFF, GUESTS]}, OVERAGE, {"groups": None, "hasgroups": True}],
    ),
    "Google": Shape(
        "accounts.google.com",
        {
            "azp": CLIENT,
            "sub": "107691503500061507151",
            "email": "app@shop.iam.gserviceaccount.com",
            "email_verified": True,
            "google": {"organization_number": 123456},
        },
        allow=("google/organization_number", "123456"),
        stranger={"google": {"organization_number": 654321}},
        deny=("email_verified", "false"),
        banned=[{"email_verified": False}, {"email_verified": False, "iss": "accounts.google.com"}],
    ),
    "Okta": Shape(
        "example.okta.com/oauth2/default",
        {
            "ver": 1,
            "sub": "00uid4BxXw6I6TV4m0g3",
            "idp": "00oid4BxXw6I6TV4m0g3",
            "amr": ["pwd", "mfa", "otp"],
            "auth_time": 1449624026,
            "groups": ["Everyone"],
        },
        allow=("amr", "mfa"),
        stranger={"amr": ["pwd"]},
        deny=("groups", "Contractors"),
        banned=[{"groups": ["Everyone", "Contractors"]}],
    ),
    "Cognito": Shape(
        "cognito-idp.us-east-1.amazonaws.com/us-east-1_Example",
        {
            "sub": "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee",
            "token_use": "id",
            "cognito:username": "ann",
            "cognito:groups": ["staff"],
            "custom:tenant": "shop",
            "identities": [{"userId": "7", "providerName": "Google", "issuer": None}],
        },
        allow=("custom:tenant", "shop"),
        stranger={"custom:tenant": "bank"},
        deny=("cognito:groups", "guests"),
        banned=[{"cognito:groups": ["staff", "guests"]}],
    ),
    "GitHub Actions": Shape(
        "token.actions.githubusercontent.com",
        {
            "sub": "repo:shop/till:ref:refs/heads/main",
            "repository": "shop/till",
            "repository_id": "74",
            "ref": "refs/heads/main",
            "head_ref": "",
            "job_workflow_ref": "shop/till/.github/workflows/ci.yml@refs/heads/main",
            "runner_environment": "github-hosted",
        },
        allow=("sub", "repo:shop/till:ref:refs/heads/main"),
        stranger={"sub": "repo:shop/till:pull_request"},
        deny=("runner_environment", "self-hosted"),
        banned=[{"runner_environment": "self-hosted"}],
    ),
    "GitLab": Shape(
        "gitlab.com",
        {
            "sub": "project_path:shop/till:ref_type:branch:ref:main",
            "project_id": "20",
            "runner_id": 1,
            "ref_protected": "true",
            "groups_direct": ["shop/tills"],
            "user_identities": [{"provider": "github", "extern_uid": "2435223452345"}],
        },
        allow=("project_id", "20"),
        stranger={"project_id": "21"},
        deny=("ref_protected", "false"),
        banned=[{"ref_protected": "false"}],
    ),
}
ENTRA = SHAPES["Entra ID"]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """The node has the keys of all issuers in a file, so it calls none of them."""
    keys = tmp_path_factory.mktemp("providers") / "jwks.json"
    keys.write_text(json.dumps({"keys": [KEY.jwk()]}))
    urls = [f"https://{shape.issuer}" for shape in SHAPES.values()]
    settings = {"oidc.issuer": [{"url": url, "jwks_file": str(keys)} for url in urls]}
    with serving(keys.parent / "server", settings) as server:
        for url in urls:
            server.client("iam").create_open_id_connect_provider(Url=url, ClientIDList=[CLIENT])
        yield server


def role_for(server, shape, *rights):
    provider = {"Federated": f"arn:aws:iam::{ACCOUNT}:oidc-provider/{shape.issuer}"}
    statement = {"Action": "sts:*", "Principal": provider}
    trust = policy(
        statement | {"Effect": "Allow", "Condition": shape.condition(*shape.allow)},
        statement | {"Effect": "Deny", "Condition": shape.condition(*shape.deny)},
    )
    return new_role(server, allow("kms:*"), *rights, document=json.dumps(trust))


def sign_in(server, role, token):
    reply = server.client("sts").assume_role_with_web_identity(
        RoleArn=role["Arn"], RoleSessionName="ann", WebIdentityToken=token
    )
    return server.client(credentials=keys_of(reply))


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_an_allow_and_a_deny(server, shape):
    role = role_for(server, shape)
    sign_in(server, role, shape.token({})).list_keys()
    for changes in shape.stranger, *shape.banned:
        with refused("AccessDenied"):
            sign_in(server, role, shape.token(changes))


def test_the_audit_record_names_the_incomplete_claim(server):
    with refused("AccessDenied"):
        sign_in(server, role_for(server, ENTRA), ENTRA.token(OVERAGE))
    reason = f"the token has no complete value for {ENTRA.issuer}:groups"
    assert reason in (server.folder / "audit.json").read_text()


def test_a_claim_that_the_session_has_not_kept_is_not_absent(server):
    of_entra = deny("kms:ListKeys", Condition=ENTRA.condition("groups", STAFF))
    of_okta = deny("kms:ListAliases", Condition=SHAPES["Okta"].condition("groups", STAFF))
    kms = sign_in(server, role_for(server, ENTRA, of_entra, of_okta), ENTRA.token({}))
    kms.list_aliases()
    with expect.refused("AccessDeniedException"):
        kms.list_keys()


def test_the_lockout_check_knows_what_the_session_has_not_kept(server):
    kms = sign_in(server, role_for(server, ENTRA), ENTRA.token({}))

    def create_key(claim):
        denied = deny("kms:*", Principal="*", Condition=ENTRA.condition(claim, GUESTS))
        kms.create_key(Policy=json.dumps(policy(allow("kms:*", Principal={"AWS": ROOT}), denied)))

    create_key("amr")
    with expect.refused("MalformedPolicyDocumentException"):
        create_key("groups")


def test_the_report_finds_the_policies_that_depend_on_dropped_claims(server):
    def findings(shape, claim_in_session):
        role = role_for(
            server, shape, deny("kms:*", Condition=shape.condition(claim_in_session, "x"))
        )
        rows = json.loads(server.run("report", "--json").stdout)["ChangedClaims"]
        claims = [row["Claim"] for row in rows if role["RoleName"] in row["Policy"]]
        return {claim.removeprefix(f"{shape.issuer.lower()}:") for claim in claims}

    flat_tags = "https://aws.amazon.com/tags/principal_tags/*"
    assert findings(ENTRA, "email") == {"email", "groups", flat_tags}
    assert findings(SHAPES["Cognito"], "aud") == {"cognito:groups", "custom:tenant"}
    assert findings(SHAPES["GitLab"], "sub") == set()


@pytest.mark.parametrize(
    ("action", "is_listed"), [("sts:AssumeRole", True), ("sts:AssumeRoleWithWebIdentity", False)]
)
def test_the_report_finds_a_role_that_both_tokens_and_sessions_assume(server, action, is_listed):
    shape = SHAPES["GitLab"]
    provider = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{shape.issuer}"
    both = {"Principal": {"Federated": provider, "AWS": ACCOUNT}}
    trust = policy(
        both | {"Effect": "Allow", "Action": "sts:*", "Condition": shape.condition("sub", "x")},
        both | {"Effect": "Deny", "Action": action, "Condition": shape.condition("email", "x")},
    )
    role = new_role(server, document=json.dumps(trust))
    rows = json.loads(server.run("report", "--json").stdout)["ChangedClaims"]
    assert any(row["Policy"] == role["Arn"] for row in rows) == is_listed

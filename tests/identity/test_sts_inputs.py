"""Changes one input of a valid STS request at a time.

Each change has exactly its documented effect, is refused by name, or is harmless for a reason.
The operations and parameters come from botocore's model, so a new one fails until it has a row.
"""

import json
import time
import urllib.parse
from dataclasses import dataclass

import botocore.awsrequest
import botocore.serialize
import botocore.session
import pytest
from botocore.exceptions import ClientError
from support.iam_world import allow, deny, policy, refused
from support.node import ACCOUNT, serving
from support.oidc import AUDIENCE, Issuer, b64, part
from support.people import new_user
from support.sessions import ROOT, keys_of, new_role

MODEL = botocore.session.get_session().get_service_model("sts")
ISSUER = Issuer("https://idp.example.com")
IAM = f"arn:aws:iam::{ACCOUNT}"
FIRST, SECOND = f"{IAM}:role/first", f"{IAM}:role/second"
WEB = "AssumeRoleWithWebIdentity"
AWS = "https://aws.amazon.com"
NARROW = json.dumps(policy({"Effect": "Allow", "NotAction": "kms:ListKeys", "Resource": "*"}))


@dataclass
class Refused:
    """The request fails with an error that has this text."""

    text: str


@dataclass
class Harmless:
    """The session is the same as without the input."""

    reason: str


VALID = {
    "AssumeRole": {"RoleArn": FIRST, "RoleSessionName": "ann"},
    WEB: {"RoleArn": FIRST, "RoleSessionName": "ann"},
    "GetFederationToken": {"Name": "ann", "Policy": json.dumps(policy(allow("*")))},
    "GetSessionToken": {},
}
# The operations that issue no credentials, with their parameters.
LOOKUPS = {
    "GetCallerIdentity": [],
    "GetAccessKeyInfo": ["AccessKeyId"],
    "DecodeAuthorizationMessage": ["EncodedMessage"],
}

# For each parameter: a new value, and what `World.observe` then sees differently.
PARAMETERS = {
    "RoleArn": (SECOND, {"role": "second"}),
    "RoleSessionName": ("bob", {"name": "bob"}),
    "Name": ("bob", {"name": "bob"}),
    "Policy": (NARROW, {"narrowed": True}),
    "PolicyArns": ([{"arn": f"{IAM}:policy/narrow"}], {"narrowed": True}),
    "DurationSeconds": (900, {"quarter hours": 1}),
    "Tags": ([{"Key": "Staff", "Value": "no"}], {"tagged": True}),
    "TransitiveTagKeys": (["Staff"], {"passes tag on": True}),
    "SourceIdentity": ("eve", {"source identity": True}),
    "MinimumSessionTokenSize": (4000, {"long token": True}),
    "ExternalId": ("denied-by-trust", Refused("not authorized to perform: sts:AssumeRole")),
    "WebIdentityToken": ("no token", Refused("not a valid JWT")),
    "SerialNumber": ("GAHT12345678", Refused("SerialNumber")),
    "TokenCode": ("123456", Refused("TokenCode")),
    "ProviderId": ("www.amazon.com", Refused("ProviderId")),
    "ProvidedContexts": ([{"ContextAssertion": "abcd"}], Refused("ProvidedContexts")),
}
# The parameters that are ignored if they are misspelt, or sent to an operation without them.
STRAY = {
    name: Harmless(reason)
    for reason, names in {
        "the response says whose session it is": ["RoleArn", "RoleSessionName", "Name"],
        "a proof that is not read grants nothing": [
            *("ExternalId", "WebIdentityToken", "ProviderId", "ProvidedContexts"),
            *("SerialNumber", "TokenCode"),
        ],
        "it only pads the token": ["MinimumSessionTokenSize"],
    }.items()
    for name in names
}

FLAT_TAG, FLAT_KEYS = f"{AWS}/tags/principal_tags/Staff", f"{AWS}/tags/transitive_tag_keys"
NESTED = {"principal_tags": {"Staff": ["no"]}}
TRANSITIVE = {"tagged": True, "passes tag on": True}
DENIED = Refused(f"Not authorized to perform sts:{WEB}")
# The trust policy denies a token in which one of these keys has the value 13.
TESTED_CLAIMS = ["sub", "aud", "oaud", "amr", "email", "groups", "google/organization_number"]
CLAIMS = [
    ({f"{AWS}/tags": NESTED}, {"tagged": True}),
    ({f"{AWS}/tags": NESTED | {"transitive_tag_keys": ["Staff"]}}, TRANSITIVE),
    ({FLAT_TAG: "no"}, {"tagged": True}),
    ({FLAT_TAG: ["no"]}, {"tagged": True}),
    ({FLAT_TAG: "no", FLAT_KEYS: ["Staff"]}, TRANSITIVE),
    ({FLAT_TAG: "no", FLAT_KEYS: "Staff"}, TRANSITIVE),
    ({FLAT_TAG: "no", f"{AWS}/tags": NESTED}, {"tagged": True}),
    ({FLAT_TAG: "R&D"}, Refused('session tag "Staff"')),
    ({FLAT_TAG: "yes", f"{AWS}/tags": NESTED}, Refused(FLAT_TAG)),
    ({FLAT_TAG: ["no", "yes"]}, Refused(FLAT_TAG)),
    ({FLAT_TAG: "no", FLAT_TAG.lower(): "yes"}, Refused("Duplicate tag keys")),
    ({FLAT_KEYS: ["Staff"]}, Refused("transitive tag key")),
    ({f"{AWS}/tags": {"Staff": ["no"]}}, Refused(f"{AWS}/tags/Staff")),
    ({f"{AWS}/tags": json.dumps(NESTED)}, Refused(f"{AWS}/tags")),
    ({f"{AWS}/Tags": NESTED}, Refused(f"{AWS}/Tags")),
    ({"_claim_names": {FLAT_TAG: "src1"}}, Refused(FLAT_TAG)),
    ({f"{AWS}/source_identity": "eve"}, {"source identity": True}),
    ({f"{AWS}/source_identity": ["eve"]}, Refused("source_identity")),
    ({f"{AWS}/role_session_name": "bob"}, {"name": "bob"}),
    ({f"{AWS}/session_duration": 900}, {"quarter hours": 1}),
    ({f"{AWS}/roles": [SECOND]}, Refused(f"{AWS}/roles")),
    *(({name: "13"}, DENIED) for name in ("sub", "aud", "azp", "email")),
    *(({name: [AUDIENCE, "13"]}, DENIED) for name in ("aud", "amr", "groups")),
    ({"google": {"organization_number": 13}}, DENIED),
    ({"google:organization_number": 13}, DENIED),
    ({"_claim_names": {"groups": "src1"}}, DENIED),
    ({"_claim_names": {"google": "src1"}}, DENIED),
    ({"hasgroups": True}, DENIED),
    ({"groups": [{"id": "13"}]}, DENIED),
    ({"groups": 2**53}, DENIED),
    ({"groups": "1", "Groups": "13"}, DENIED),
    ({"amr": ["pwd", 13]}, DENIED),
    ({"amr": ["sms"]}, {"may have used sms": True}),
    ({"amr": ["sms", *"abcdefghijklmnop"]}, {"may have used sms": True}),
    ({"iss": "https://other.example.com"}, Refused("other.example.com")),
    ({"exp": 1}, Refused("exp")),
    *(({name: 2**40}, Refused("not valid yet")) for name in ("nbf", "iat")),
    ({"groups": []}, Harmless("an empty list has no value to test")),
    ({"hasgroups": False}, Harmless("no group is left out")),
    ({f"{AWS}/principal_tags/Staff": "no"}, Refused(f"{AWS}/principal_tags/Staff")),
    ({f"{AWS}/tag/principal_tags/Staff": "no"}, Refused(f"{AWS}/tag/principal_tags/Staff")),
    ({f"{AWS}/role": "other"}, Refused(f"{AWS}/role")),
    ({f"{AWS}/tags_version": "2"}, Harmless("it is no claim of AWS")),
    ({"_claim_names": []}, Harmless("it names no claim")),
    ({"_claim_names": {"address": "src1"}}, Harmless("no policy tests that claim")),
]


def members(operation):
    return MODEL.operation_model(operation).input_shape.members


def is_denied(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        if error.response["Error"]["Code"] != "AccessDeniedException":
            raise
        return True
    return False


def when(key, value):
    return {"Condition": {"StringEquals": {key: value}}}


class World:
    """A user and two roles. Each property of a session denies them one action of KMS."""

    def __init__(self, server):
        self.server, iam = server, server.client("iam")
        made = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE, "13"])
        self.provider = {"Federated": made["OpenIDConnectProviderArn"]}
        iam.create_policy(
            PolicyName="narrow", PolicyDocument=json.dumps(policy(allow("*"), deny("kms:ListKeys")))
        )
        rights = [
            allow("*"),
            deny("kms:ListAliases", **when("aws:PrincipalTag/Staff", "no")),
            deny("kms:GenerateRandom", **when("aws:SourceIdentity", "eve")),
            deny("kms:DescribeCustomKeyStores", **when(f"{ISSUER.name}:amr", "sms")),
        ]
        trusted = {"Effect": "Allow", "Action": "sts:*", "Principal": self.provider | {"AWS": ROOT}}
        denied = trusted | {"Effect": "Deny", "Principal": self.provider}
        trust = policy(
            trusted,
            denied | {"Principal": {"AWS": ROOT}} | when("sts:ExternalId", "denied-by-trust"),
            *(denied | when(f"{ISSUER.name}:{name}", "13") for name in TESTED_CLAIMS),
        )
        for name in "first", "second":
            new_role(server, *rights, document=json.dumps(trust), name=name)
        self.user = new_user(server, *rights)
        self.baselines = {}

    def send(self, operation, parameters=None, form=None):
        """Sends the valid request with other parameters. botocore does not look at `form`."""
        sts = self.user.client("sts")
        sts.meta.events.register(
            "before-call", lambda params, **_: params["body"].update(form or {})
        )
        token = {"WebIdentityToken": ISSUER.token()} if operation == WEB else {}
        call = getattr(sts, botocore.xform_name(operation))
        return call(**VALID.get(operation, {}) | token | (parameters or {}))

    def observe(self, reply):
        credentials = reply["Credentials"]
        kms = self.server.client(credentials=keys_of(reply))
        sts = self.server.client("sts", credentials=keys_of(reply))
        arn = sts.get_caller_identity()["Arn"]
        facts = {
            "name": arn.split("/")[-1],
            "quarter hours": round((credentials["Expiration"].timestamp() - time.time()) / 900),
            "long token": len(credentials["SessionToken"]) >= 4000,
            "narrowed": is_denied(kms.list_keys),
            "tagged": is_denied(kms.list_aliases),
            "source identity": is_denied(kms.generate_random, NumberOfBytes=1),
            "may have used sms": is_denied(kms.describe_custom_key_stores),
        }
        if "assumed-role" in arn:
            chained = keys_of(sts.assume_role(RoleArn=SECOND, RoleSessionName="next"))
            facts["role"] = arn.split("/")[1]
            facts["passes tag on"] = is_denied(self.server.client(credentials=chained).list_aliases)
        return facts

    def check(self, operation, expected, parameters=None, form=None, before=None):
        """Compares the changed request with the valid one. Both have the parameters `before`."""
        changed = (before or {}) | (parameters or {})
        if isinstance(expected, Refused):
            with pytest.raises(ClientError) as error:
                self.send(operation, changed, form)
            assert expected.text in error.value.response["Error"]["Message"]
            return
        key = (operation, repr(before))
        if key not in self.baselines:
            self.baselines[key] = self.observe(self.send(operation, before))
        facts = self.observe(self.send(operation, changed, form))
        difference = dict(facts.items() - self.baselines[key].items())
        assert difference == ({} if isinstance(expected, Harmless) else expected)


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    keys = tmp_path_factory.mktemp("inputs") / "jwks.json"
    keys.write_text(ISSUER.jwks())
    settings = {"oidc.issuer": [{"url": ISSUER.url, "jwks_file": str(keys)}]}
    with serving(keys.parent / "server", settings) as server:
        yield World(server)


@pytest.mark.parametrize(
    ("operation", "name"), [(operation, name) for operation in VALID for name in members(operation)]
)
def test_a_parameter(world, operation, name):
    value, expected = PARAMETERS[name]
    before = {"Tags": PARAMETERS["Tags"][0]} if name == "TransitiveTagKeys" else None
    world.check(operation, expected, {name: value}, before=before)


def form_of(name):
    """The fields of a form that set one parameter to its new value."""
    operation = next(operation for operation in VALID if name in members(operation))
    serializer = botocore.serialize.create_serializer("query", include_validation=False)
    request = serializer.serialize_to_request(
        {name: PARAMETERS[name][0]}, MODEL.operation_model(operation)
    )
    return {field: value for field, value in request["body"].items() if field.startswith(name)}


@pytest.mark.parametrize("operation", VALID)
@pytest.mark.parametrize("name", PARAMETERS)
def test_a_parameter_that_is_misspelt_or_of_another_operation(world, operation, name):
    sent = name.lower() if name in members(operation) else name
    form = {field.replace(name, sent): value for field, value in form_of(name).items()}
    world.check(operation, STRAY.get(name, Refused(sent)), form=form)


@pytest.mark.parametrize("name", ["PolicyArn", "PolicyArns[0].arn", "duration_seconds"])
def test_a_limit_in_the_spelling_of_another_tool(world, name):
    world.check(WEB, Refused(name.split("[")[0]), form={name: "900"})


@pytest.mark.parametrize(("claims", "expected"), CLAIMS, ids=[repr(row[0]) for row in CLAIMS])
def test_a_claim(world, claims, expected):
    world.check(WEB, expected, {"WebIdentityToken": ISSUER.token(**claims)})


def test_a_trust_policy_can_require_the_claim_of_roles(world):
    statement = {"Effect": "Allow", "Action": "sts:*", "Principal": world.provider}
    statement["Condition"] = {"Bool": {"sts:RoleAuthorizedByIdp": "true"}}
    role = new_role(world.server, document=json.dumps(policy(statement)))["Arn"]
    world.check(WEB, DENIED, {"RoleArn": role})
    for roles in role, [FIRST, role], f"{FIRST}; {role}":
        token = ISSUER.token(**{f"{AWS}/roles": roles})
        assert world.send(WEB, {"RoleArn": role, "WebIdentityToken": token})["Credentials"]


def test_a_repeated_claim(world):
    claims = json.dumps(ISSUER.claims(groups="13")).replace("}", ', "groups": "1"}')
    data = f"{part({'alg': 'RS256'})}.{b64(claims.encode())}"
    token = f"{data}.{b64(ISSUER.keys[0].sign(data.encode()))}"
    world.check(WEB, Refused('"groups" more than once'), {"WebIdentityToken": token})


@pytest.mark.parametrize(
    ("method", "query", "body", "answer"),
    [
        ("POST", "", "{valid}&RoleSessionName=bob", "more than once"),
        ("POST", "RoleSessionName=bob", "{valid}", "more than once"),
        ("POST", "{valid}", "{valid}", "<Credentials>"),
        ("POST", "{valid}&{valid}&x=1&x=2&y=%e9&=1", "{valid}", "<Credentials>"),
        ("POST", "Policy=%e9", "{valid}", "not URL-encoded"),
        ("POST", "policy=%e9", "{valid}", "<ErrorResponse"),
        ("POST", "{policy}", "{valid}", "<PackedPolicySize>"),
        ("GET", "{valid}", "{policy}", "in the body of a GET request"),
    ],
)
def test_parameters_in_both_url_and_body(world, method, query, body, answer):
    valid = {"Action": WEB, "WebIdentityToken": ISSUER.token()} | VALID[WEB]
    parts = {
        "valid": urllib.parse.urlencode(valid),
        "policy": f"Policy={urllib.parse.quote(NARROW)}",
    }
    url = f"{world.server.endpoint}/?{query.format(**parts)}"
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    request = botocore.awsrequest.AWSRequest(method, url, headers, body.format(**parts))
    assert answer in world.server.send(request.prepare()).text


def test_the_lookups(world):
    assert {operation: list(members(operation)) for operation in LOOKUPS} == LOOKUPS
    known = {"AccessKeyId": world.user.access_key[0]}
    assert world.send("GetAccessKeyInfo", known)["Account"] == ACCOUNT
    other = "AKIAIOSFODNN7EXAMPLE"
    world.check("GetAccessKeyInfo", Refused(other), {"AccessKeyId": other})
    world.check("DecodeAuthorizationMessage", Refused("message"), {"EncodedMessage": "x"})


def test_a_lookup_has_no_session_that_a_stray_parameter_could_limit(world):
    """Hand-written clients send the same form with each action, and every release accepts that."""
    form, known = {"DurationSeconds": "900"}, {"AccessKeyId": world.user.access_key[0]}
    assert world.send("GetCallerIdentity", form=form)["Account"] == ACCOUNT
    assert world.send("GetAccessKeyInfo", known, form)["Account"] == ACCOUNT


@pytest.mark.parametrize("operation", sorted({*MODEL.operation_names} - {*VALID, *LOOKUPS}))
def test_every_other_operation_is_refused(world, operation):
    with refused("UnsupportedOperation"):
        world.send("GetCallerIdentity", form={"Action": operation})

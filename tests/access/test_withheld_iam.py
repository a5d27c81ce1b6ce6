"""A policy that withholds IAM manages no identity of others."""

import pytest
from support.commands import Shell
from support.expect import refused
from support.node import serving
from support.people import iam_of, new_user
from support.policies import allow, deny
from support.sessions import keys_of, new_role

POWER_USER = "arn:aws:iam::aws:policy/PowerUserAccess"
REVOKE = "keystead:RevokeCredentials"
VARIABLES = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
PERSON = "--issuer", "https://idp.example.com", "--subject", "leaver"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("node")) as server:
        iam_of(server).create_open_id_connect_provider(Url=PERSON[1], ClientIDList=["app"])
        yield server


@pytest.fixture
def run(server, tmp_path):
    def run(caller, *words):
        variables = dict(zip(VARIABLES, caller, strict=False))
        words = "credentials", *words, "--endpoint-url", server.endpoint
        return Shell(server, tmp_path).run(*words, **variables)

    return run


def power_user(server, *statements):
    user = new_user(server, *statements)
    iam_of(server).attach_user_policy(UserName=user.name, PolicyArn=POWER_USER)
    return user


def simulated(server, user):
    asked = {"PolicySourceArn": user.arn, "ActionNames": [REVOKE]}
    [result] = iam_of(server).simulate_principal_policy(**asked)["EvaluationResults"]
    return result


@pytest.mark.parametrize(
    ("make", "kind"),
    [
        (power_user, "identity-based policy"),
        (lambda server: new_user(server, allow("*"), deny("iam:*")), "identity-based policy"),
        (
            lambda server: new_user(server, allow("*"), PermissionsBoundary=POWER_USER),
            "permissions boundary",
        ),
    ],
)
def test_without_iam_nobody_revokes_or_readmits(server, run, make, kind):
    user, of_root = make(server), keys_of(server.client("sts").get_session_token())
    assert run(server.credentials(), "revoke", *PERSON, "--yes").returncode == 0
    for words in [
        ("revoke", of_root[0], "--yes"),
        ("revoke", "--user", new_user(server).name, "--yes"),
        ("revoke", *PERSON, "--yes"),
        ("readmit", *PERSON),
    ]:
        done = run(user.access_key, *words)
        said = done.stderr.decode()
        assert done.returncode != 0 and f"no {kind} allows" in said, said
        assert "withholds iam:*" in said
    assert server.client("sts", credentials=of_root).get_caller_identity()
    result = simulated(server, user)
    assert result["EvalDecision"] == "implicitDeny"
    if kind == "permissions boundary":
        assert not result["PermissionsBoundaryDecisionDetail"]["AllowedByPermissionsBoundary"]
    else:
        assert not result.get("MatchedStatements")


def test_a_session_policy_withholds_it_but_a_session_may_end_itself(server, run):
    role, sts = new_role(server, allow("*")), new_user(server, allow("sts:*")).client("sts")
    limited = {
        "RoleArn": role["Arn"],
        "RoleSessionName": "one",
        "PolicyArns": [{"arn": POWER_USER}],
    }
    session, other = (keys_of(sts.assume_role(**limited)) for _ in range(2))
    assert "no session policy allows" in run(session, "revoke", other[0], "--yes").stderr.decode()
    assert run(session, "revoke", session[0], "--yes").returncode == 0
    with refused("InvalidClientTokenId", status=403):
        server.client("sts", credentials=session).get_caller_identity()


@pytest.mark.parametrize("action", [REVOKE, "keystead:*"])
def test_a_power_user_gets_it_by_name(server, run, action):
    user = power_user(server, allow(action), deny("iam:*"))
    session = keys_of(new_user(server).client("sts").get_session_token())
    assert run(user.access_key, "revoke", session[0], "--yes").returncode == 0
    with refused("InvalidClientTokenId", status=403):
        server.client("sts", credentials=session).get_caller_identity()
    assert simulated(server, user)["EvalDecision"] == "allowed"

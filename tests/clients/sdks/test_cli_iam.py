"""The `aws` command manages entities of IAM from their making to their end, and makes tokens."""

import base64
import json

import pytest
from clients.sdks.test_cli_permissions import Shell
from identity.test_query_in_url import get
from support.expect import refused
from support.node import ACCOUNT
from support.people import unique_name
from support.policies import allow
from support.sessions import trust


@pytest.mark.slow
def test_a_role_from_its_making_to_its_end(node):
    root, name = Shell(node), unique_name("role")
    about = ("--role-name", name)
    made = root.aws("iam", "create-role", *about, "--assume-role-policy-document", trust())["Role"]
    arn = root.policy(allow("kms:Decrypt"))
    root.aws("iam", "attach-role-policy", *about, "--policy-arn", arn)
    [result] = root.aws(
        "iam",
        "simulate-principal-policy",
        *("--policy-source-arn", made["Arn"], "--action-names", "kms:Decrypt"),
    )["EvaluationResults"]
    assert result["EvalDecision"] == "allowed"
    refusal = root.refused("iam", "delete-role", *about)
    assert "(DeleteConflict)" in refusal
    root.aws("iam", "detach-role-policy", *about, "--policy-arn", arn)
    root.aws("iam", "delete-role", *about)
    root.aws("iam", "delete-policy", "--policy-arn", arn)
    with refused("NoSuchEntity", status=404):
        node.client("iam").get_role(RoleName=name)


def test_a_token_for_kubernetes(node):
    """A cluster's authenticator asks STS whose it is."""
    printed = Shell(node).aws("eks", "get-token", "--cluster-name", "cluster")
    token = printed["status"]["token"].removeprefix("k8s-aws-v1.")
    url = base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)).decode()
    status, text = get(node, url, Accept="application/json", **{"x-k8s-aws-id": "cluster"})
    assert status == 200, text
    caller = json.loads(text)["GetCallerIdentityResponse"]["GetCallerIdentityResult"]
    assert caller["Account"] == ACCOUNT

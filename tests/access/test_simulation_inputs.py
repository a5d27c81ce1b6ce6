"""SimulatePrincipalPolicy agrees with AssumeRole, and drops none of its policies or exclusions."""

import json

import pytest
from botocore.exceptions import ClientError
from support.iam_world import allow, deny, fresh, policy, refused
from support.people import NAME, new_user
from support.sessions import ROOT, assume, new_role, trust


def decision(node, user, action, **more):
    reply = node.client("iam").simulate_principal_policy(
        PolicySourceArn=user.arn, ActionNames=[action], **more
    )
    return reply["EvaluationResults"][0]["EvalDecision"]


@pytest.mark.parametrize("own", [allow("kms:*"), allow("sts:*"), deny("sts:*")])
def test_it_agrees_with_assume_role(node, own):
    user, other = new_user(node, own), new_user(node)
    external_id = {"ContextKeyName": "sts:ExternalId", "ContextKeyValues": ["ours"]}
    for document in (
        trust(ROOT),
        trust(user.arn),
        trust(other.arn),
        trust(Condition={"ArnEquals": {"aws:PrincipalArn": user.arn}}),
        trust(Condition={"ArnNotEquals": {"aws:PrincipalArn": user.arn}}),
        trust(Condition={"StringEquals": {"sts:ExternalId": "ours"}}),
        trust(Condition={"StringEquals": {"sts:ExternalId": "theirs"}}),
    ):
        role = new_role(node, document=document)
        try:
            works = bool(assume(user.client("sts"), role, ExternalId="ours"))
        except ClientError:
            works = False
        asked = {"ResourceArns": [role["Arn"]], "ContextEntries": [external_id]}
        for given in {"ResourcePolicy": document}, {}:
            simulated = decision(node, user, "sts:AssumeRole", **asked, **given)
            assert (simulated == "allowed") == works, (document, given)


def test_a_given_trust_policy_replaces_the_stored_one_and_allows_nothing_else(node):
    user = new_user(node)
    asked = {"ResourceArns": [new_role(node)["Arn"]], "ResourcePolicy": trust(user.arn, "*")}
    assert decision(node, user, "sts:AssumeRole", **asked) == "allowed"
    assert decision(node, user, "iam:DeleteRole", **asked) == "implicitDeny"


@pytest.mark.parametrize(
    ("action", "expected"), [("iam:GetRole", "allowed"), ("iam:ListRoles", "implicitDeny")]
)
def test_only_a_caller_who_may_read_a_role_learns_about_it(node, action, expected):
    user = new_user(node, allow("iam:SimulatePrincipalPolicy"), allow(action))
    role = new_role(node, document=trust(user.arn))
    assert decision(user, user, "sts:AssumeRole", ResourceArns=[role["Arn"]]) == expected


def test_the_checks_of_the_caller_count_towards_the_end_of_a_page(node):
    patterns = [f"*{'a?' * 20}b{number}*" for number in range(30)]
    costly = deny("iam:*", Condition={"StringLike": {"aws:UserAgent": patterns}})
    asked = {
        "PolicySourceArn": new_user(node).arn,
        "ActionNames": ["sts:AssumeRole"],
        "ResourceArns": [new_role(node)["Arn"]] * 3,
    }
    for rights, results in ([], 3), ([costly], 1):
        iam = new_user(node, allow("iam:*"), *rights).client("iam", user_agent="a" * 8000)
        assert len(iam.simulate_principal_policy(**asked)["EvaluationResults"]) == results


def test_excluded_policies_do_not_count(node):
    iam, user = node.client("iam"), new_user(node, allow("kms:Encrypt"))
    document = json.dumps(policy(allow("kms:Decrypt")))
    managed = iam.create_policy(PolicyName=fresh("p"), PolicyDocument=document)["Policy"]["Arn"]
    iam.attach_user_policy(UserName=user.name, PolicyArn=managed)
    inline = {"PolicyName": NAME, "AttachmentType": "user", "AttachmentName": user.name}
    for excluded, expected in (
        ({"PolicyType": "aws-managed"}, ["allowed", "allowed"]),
        ({"PolicyType": "inline"}, ["implicitDeny", "allowed"]),
        ({"InlinePolicyIdentifier": inline}, ["implicitDeny", "allowed"]),
        ({"PolicyType": "user-managed"}, ["allowed", "implicitDeny"]),
        ({"PolicyArn": f"{managed[:-3]}*"}, ["allowed", "implicitDeny"]),
    ):
        actions = "kms:Encrypt", "kms:Decrypt"
        assert [
            decision(node, user, action, PolicyExclusionList=[excluded]) for action in actions
        ] == expected, excluded


def test_a_second_boundary_is_refused(node):
    boundaries = [json.dumps(policy(statement)) for statement in (allow("*"), deny("*"))]
    with refused("InvalidInput", "PermissionsBoundaryPolicyInputList can have only one policy."):
        decision(node, new_user(node), "kms:Encrypt", PermissionsBoundaryPolicyInputList=boundaries)

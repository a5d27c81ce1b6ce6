"""An OIDC issuer, and roles that its tokens or certificates may assume."""

import json

from support.node import ACCOUNT
from support.oidc import AUDIENCE, SUBJECT, Issuer
from support.people import iam_of, unique_name
from support.policies import allow, policy

ISSUER = Issuer("https://kubernetes.example")
FOR_TOKENS = {
    "Action": "sts:AssumeRoleWithWebIdentity",
    "Principal": {"Federated": f"arn:aws:iam::{ACCOUNT}:oidc-provider/{ISSUER.name}"},
    "Condition": {"StringEquals": {f"{ISSUER.name}:sub": SUBJECT}},
}
FOR_CERTIFICATES = {
    "Action": "sts:AssumeRole",
    "Principal": {"Service": "rolesanywhere.amazonaws.com"},
}


def register(node):
    iam_of(node).create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])


def new_role(node, trusted, **more):
    """A role that may do everything with keys."""
    iam, name = iam_of(node), unique_name("role")
    trust = json.dumps(policy({"Effect": "Allow"} | trusted))
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust, **more)["Role"]
    iam.put_role_policy(
        RoleName=name, PolicyName="keys", PolicyDocument=json.dumps(policy(allow("kms:*")))
    )
    return role

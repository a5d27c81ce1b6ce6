"""Gives the users, roles and key of a node the policies of one world after another."""

import json

from support.node import ACCOUNT, CREDENTIALS
from support.policies import allow, policy

from .batches import credentials_in
from .generator import ACCOUNTS, ALIAS, MANAGEMENT, ROLES, USERS

# This user of each account has no policies. It starts the sessions of examples.
STARTER = "starter"
TAGS = [{"TagKey": "team", "TagValue": "red"}]


def account_of(arn):
    return arn.split(":")[4]


def tag_fields(team):
    return {} if team is None else {"Tags.member.1.Key": "team", "Tags.member.1.Value": team}


def key_policy(statements):
    return json.dumps(policy(MANAGEMENT, *statements))


def starter_of(account):
    return f"arn:aws:iam::{account}:user/{STARTER}"


def trusting_starter(account):
    trusted = {"Effect": "Allow", "Principal": {"AWS": starter_of(account)}, "Action": "sts:*"}
    return json.dumps(policy(trusted))


class Stage:
    def __init__(self, client):
        self.client, self.grant_ids, self.bounded, self.members = client, [], set(), set()
        # The credentials of each root and user. Roles have None.
        self.principals = {f"arn:aws:iam::{one}:root": CREDENTIALS[one] for one in ACCOUNTS}
        for arn in [*map(starter_of, ACCOUNTS), *USERS, *ROLES]:
            self.ensure(arn)
        for account in ACCOUNTS[:2]:
            self.as_root(account, "iam:CreateGroup", GroupName="team")
            text = json.dumps(policy(allow("*")))
            self.as_root(account, "iam:CreatePolicy", PolicyName="limit", PolicyDocument=text)
        self.boundary_version = 1
        self.key = self.as_root(ACCOUNT, "kms:CreateKey", Tags=TAGS)["KeyMetadata"]["Arn"]
        self.as_root(ACCOUNT, "kms:CreateAlias", AliasName=ALIAS, TargetKeyId=self.key)

    def as_root(self, account, action, **parameters):
        return self.client.call(CREDENTIALS[account], action, **parameters)

    def on_key(self, action, **parameters):
        return self.as_root(ACCOUNT, action, KeyId=self.key, **parameters)

    def on_entity(self, arn, operation, **parameters):
        """In `operation`, {} stands for User or Role."""
        kind, name = arn.split(":")[5].split("/")
        parameters[f"{kind.title()}Name"] = name
        return self.as_root(account_of(arn), f"iam:{operation.format(kind.title())}", **parameters)

    def ensure(self, arn):
        if arn in self.principals:
            return
        if ":role/" in arn:
            self.on_entity(
                arn, "CreateRole", AssumeRolePolicyDocument=trusting_starter(account_of(arn))
            )
            self.principals[arn] = None
        else:
            self.on_entity(arn, "CreateUser")
            self.principals[arn] = credentials_in(self.on_entity(arn, "CreateAccessKey"))

    def shape(self, arn, document, team, is_member=False, is_bounded=False):
        self.on_entity(arn, "Put{}Policy", PolicyName="own", PolicyDocument=json.dumps(document))
        untag = {"TagKeys.member.1": "team"}
        self.on_entity(arn, "Untag{}" if team is None else "Tag{}", **(tag_fields(team) or untag))
        if is_member != (arn in self.members):
            self.members ^= {arn}
            self.on_entity(
                arn, "AddUserToGroup" if is_member else "RemoveUserFromGroup", GroupName="team"
            )
        if is_bounded != (arn in self.bounded):
            self.bounded ^= {arn}
            if is_bounded:
                limit = f"arn:aws:iam::{account_of(arn)}:policy/limit"
                self.on_entity(arn, "Put{}PermissionsBoundary", PermissionsBoundary=limit)
            else:
                self.on_entity(arn, "Delete{}PermissionsBoundary")

    def set_up(self, world):
        for arn, document in world.inline.items():
            self.shape(arn, document, world.tags[arn], arn in world.members, arn in world.bounded)
        for role, document in world.trust.items():
            self.on_entity(role, "UpdateAssumeRolePolicy", PolicyDocument=json.dumps(document))
        for account, document in world.group_policies.items():
            names = {"GroupName": "team", "PolicyName": "own"}
            self.as_root(
                account, "iam:PutGroupPolicy", **names, PolicyDocument=json.dumps(document)
            )
        for account, document in world.boundaries.items():
            limit = {"PolicyArn": f"arn:aws:iam::{account}:policy/limit"}
            new = {"PolicyDocument": json.dumps(document), "SetAsDefault": "true"}
            self.as_root(account, "iam:CreatePolicyVersion", **limit, **new)
            self.as_root(
                account, "iam:DeletePolicyVersion", **limit, VersionId=f"v{self.boundary_version}"
            )
        self.boundary_version += 1
        self.on_key("kms:PutKeyPolicy", Policy=key_policy(world.statements))
        for grant_id in self.grant_ids:
            self.on_key("kms:RevokeGrant", GrantId=grant_id)
        self.grant_ids = [self.on_key("kms:CreateGrant", **one)["GrantId"] for one in world.grants]

    def preview(self, world):
        if world.change == "PutKeyPolicy":
            return self.on_key("keystead:PreviewKeyPolicy", Policy=key_policy(world.new_statements))
        name = {"UntagResource": "team", "DeleteAlias": ALIAS}.get(world.change) or self.grant_ids[
            0
        ]
        return self.on_key("keystead:PreviewKeyChange", Operation=world.change, Name=name)

    def change(self, world):
        match world.change:
            case "PutKeyPolicy":
                self.on_key("kms:PutKeyPolicy", Policy=key_policy(world.new_statements))
            case "UntagResource":
                self.on_key("kms:UntagResource", TagKeys=["team"])
            case "DeleteAlias":
                self.as_root(ACCOUNT, "kms:DeleteAlias", AliasName=ALIAS)
            case "RevokeGrant":
                self.on_key("kms:RevokeGrant", GrantId=self.grant_ids[0])

    def undo(self, world):
        match world.change:
            case "PutKeyPolicy":
                self.on_key("kms:PutKeyPolicy", Policy=key_policy(world.statements))
            case "UntagResource":
                self.on_key("kms:TagResource", Tags=TAGS)
            case "DeleteAlias":
                self.as_root(ACCOUNT, "kms:CreateAlias", AliasName=ALIAS, TargetKeyId=self.key)
            case "RevokeGrant":
                self.grant_ids[0] = self.on_key("kms:CreateGrant", **world.grants[0])["GrantId"]

    def request(self, credentials, action, alias, context):
        name = f"{self.key.rsplit(':', 1)[0]}:{alias}" if alias else self.key
        data = (
            {"Plaintext": "eA==", "EncryptionContext": context} if action == "kms:Encrypt" else {}
        )
        return credentials, action, {"KeyId": name} | data

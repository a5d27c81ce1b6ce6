"""Makes up the policies, tags and grants of a world, and a change of its key."""

import itertools
import random

from support.node import ACCOUNT, NEW_ACCOUNT, OTHER_ACCOUNT
from support.policies import FOREIGN_ROOT, ROOT, allow, policy, statement

# No policy names the third account. Its root stands for all others.
ACCOUNTS = [ACCOUNT, OTHER_ACCOUNT, NEW_ACCOUNT]
USERS = [f"arn:aws:iam::{ACCOUNT}:user/{name}" for name in ("ann", "bob")]
USERS += [f"arn:aws:iam::{OTHER_ACCOUNT}:user/eve"]
ROLES = [f"arn:aws:iam::{ACCOUNT}:role/{name}" for name in ("app", "ops")]
ROLES += [f"arn:aws:iam::{OTHER_ACCOUNT}:role/far"]
SESSION = f"arn:aws:sts::{ACCOUNT}:assumed-role/app/two"
ALIAS, ACTIONS = "alias/it", ["kms:Encrypt", "kms:DescribeKey"]
TENANT, TEAM = "kms:EncryptionContext:tenant", "aws:PrincipalTag/team"

# What requests can differ in. The policies of one world test three of these.
VALUES = {
    "tenant": [None, "red", "blue", "rose"],
    "env": [None, "prod"],
    "alias": [None, ALIAS],
    "session tag": [None, "red", "blue"],
    "session name": ["one", "two"],
    "external id": [None, "secret"],
    "token": [None, "sts:GetSessionToken", "sts:GetFederationToken"],
}
# Conditions by what they need, which is None if they fit into any world.
ON_CALLERS = [
    (None, "StringEquals", TEAM, "red"),
    (None, "StringNotEquals", TEAM, "blue"),
    (None, "StringEquals", "aws:PrincipalAccount", OTHER_ACCOUNT),
    (None, "ArnLike", "aws:PrincipalArn", "arn:aws:iam::*:role/*p*"),
    (None, "ArnNotEquals", "aws:PrincipalArn", [USERS[0], ROLES[2]]),
    (None, "StringEquals", "aws:username", "bob"),
    ("session tag", "StringEquals", TEAM, "blue"),
    ("session tag", "Null", TEAM, "true"),
    ("session name", "StringLike", "aws:userid", "*:two"),
    ("token", "Bool", "aws:MultiFactorAuthPresent", "false"),
    ("token", "Null", "aws:TokenIssueTime", "true"),
]
ON_KEYS = [
    (None, "StringEquals", "kms:CallerAccount", ACCOUNT),
    (None, "StringEquals", "aws:ResourceTag/team", "red"),
    (None, "StringEquals", "aws:ResourceTag/team", f"${{{TEAM}}}"),
    ("tenant", "StringEquals", TENANT, "red"),
    ("tenant", "StringEquals", TENANT, ["red", "blue"]),
    ("tenant", "StringNotEquals", TENANT, "blue"),
    ("tenant", "StringLike", TENANT, "r*"),
    ("tenant", "StringEqualsIfExists", TENANT, "blue"),
    ("tenant", "StringEquals", TENANT, f"${{{TEAM}}}"),
    ("env", "StringEquals", "kms:EncryptionContext:env", "prod"),
    ("env", "Null", "kms:EncryptionContext:env", "true"),
    ("env", "ForAllValues:StringEquals", "kms:EncryptionContextKeys", "tenant"),
    ("env", "ForAnyValue:StringEquals", "kms:EncryptionContextKeys", "env"),
    ("alias", "StringEquals", "kms:RequestAlias", ALIAS),
    ("alias", "ForAnyValue:StringLike", "kms:ResourceAliases", "alias/i*"),
]
ON_ROLES = [
    ("external id", "StringEquals", "sts:ExternalId", "secret"),
    ("external id", "Null", "sts:ExternalId", "true"),
    ("session name", "StringEquals", "sts:RoleSessionName", "two"),
    ("session tag", "StringEquals", "aws:RequestTag/team", "red"),
    ("session tag", "StringEqualsIfExists", "aws:RequestTag/team", f"${{{TEAM}}}"),
]
# Only the root manages the key.
MANAGEMENT = statement(
    Action=["kms:*KeyPolicy", "kms:*Grant", "kms:*Alias", "kms:*agResource"],
    Condition={"ArnEquals": {"aws:PrincipalArn": ROOT}},
)


class World:
    def __init__(self, seed):
        rng = self.rng = random.Random(seed)
        self.varied = rng.sample(list(VALUES), 3)
        self.named = [*USERS, *ROLES, ROOT, FOREIGN_ROOT]
        self.named += [SESSION] * ("session name" in self.varied)
        entities = USERS + ROLES
        self.inline = {arn: self.identity_policy() for arn in entities}
        self.tags = {arn: rng.choice([None, "red", "blue"]) for arn in entities}
        self.group_policies = {account: self.identity_policy() for account in ACCOUNTS[:2]}
        self.members = [user for user in USERS if rng.random() < 0.4]
        self.boundaries = {account: self.identity_policy(2) for account in ACCOUNTS[:2]}
        self.bounded = [arn for arn in entities if rng.random() < 0.2]
        self.trust = {role: policy(*self.some(self.trust_statement, 1, 3)) for role in ROLES}
        self.grants = self.some(self.grant, 0, 2)
        self.statements = self.some(self.key_statement, 1, 4)
        changes = ["PutKeyPolicy"] * 5 + ["UntagResource"] + ["RevokeGrant"] * len(self.grants)
        self.change = rng.choice(changes + ["DeleteAlias"] * 2 * ("alias" in self.varied))
        self.new_statements = self.edited() if self.change == "PutKeyPolicy" else self.statements

    def values(self, *names):
        """Returns all combinations of the values that these have in this world."""
        return list(
            itertools.product(*(VALUES[n][: None if n in self.varied else 1] for n in names))
        )

    def some(self, make, least, most):
        return [make() for _ in range(self.rng.randint(least, most))]

    def statement(self, action, tests, denials=0.2):
        usable = [test for test in ON_CALLERS + tests * 2 if test[0] in [None, *self.varied]]
        condition, denies = {}, self.rng.random() < denials
        for _, operator, key, value in self.rng.sample(
            usable, self.rng.choice([0, denies, 1, 1, 2])
        ):
            condition.setdefault(operator, {})[key] = value
        return allow(action, Effect="Deny" if denies else "Allow", Condition=condition)

    def key_action(self):
        return self.rng.choice([*ACTIONS, ACTIONS, "kms:Encr*"])

    def role_statement(self):
        may_tag = "session tag" in self.varied and self.rng.random() < 0.7
        return self.statement(["sts:AssumeRole"] + ["sts:TagSession"] * may_tag, ON_ROLES, 0.1)

    def identity_policy(self, least=1):
        def on_keys():
            return self.statement(self.rng.choice(["kms:*", self.key_action()]), ON_KEYS)

        def on_roles():
            return self.role_statement() | {"Resource": self.rng.choice(["*"] * 6 + ROLES)}

        federates = "token" in self.varied and self.rng.random() < 0.5
        statements = self.some(on_keys, least, 2) + self.some(on_roles, least - 1, 2)
        return policy(*statements, *[allow("sts:GetFederationToken")] * federates)

    def principal(self):
        if self.rng.random() < 0.15:
            return {"AWS": ["*"]}
        return {"AWS": sorted(set(self.rng.sample([*self.named, ROOT], self.rng.randint(1, 3))))}

    def trust_statement(self):
        made = self.role_statement() | {"Principal": self.principal()}
        del made["Resource"]
        return made

    def key_statement(self):
        made = self.statement(self.key_action(), ON_KEYS)
        is_negated = made["Effect"] == "Deny" and self.rng.random() < 0.25
        return made | {"NotPrincipal" if is_negated else "Principal": self.principal()}

    def grant(self):
        grant = {"GranteePrincipal": self.rng.choice(self.named)}
        grant["Operations"] = self.rng.choice([["Encrypt"], ["Encrypt", "DescribeKey"]])
        if context := encryption_context(*self.rng.choice(self.values("tenant", "env"))):
            kind = self.rng.choice(["EncryptionContextEquals", "EncryptionContextSubset"])
            grant["Constraints"] = {kind: context}
        return grant

    def edited(self):
        """Adds, removes or replaces a statement, or replaces one of its elements."""
        first, *rest = self.rng.sample(self.statements, len(self.statements))
        new = self.key_statement()
        shared = [name for name in ("Principal", "Condition") if name in first and name in new]
        edits = [[first | {name: new[name]}] for name in shared]
        return self.rng.choice([[first, new], [], [new], *edits]) + rest


def encryption_context(tenant, env):
    return {name: value for name, value in (("tenant", tenant), ("env", env)) if value}

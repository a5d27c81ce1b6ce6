"""Random policies from the whole grammar of the policy language, with some that break its rules.

Each production lists every form of the grammar, whatever a release does with it. The condition
keys come from the program's table, so a new key is generated without a change here.
"""

import json
import re

from support.node import ROOT

KEY_TABLE = (ROOT / "crates/core/policy/src/condition_keys/table.rs").read_text()
# Name and type. A name that ends in ":" or "/" needs a suffix.
CONDITION_KEYS = [
    (name, kind if count == "single" else "String")
    for count, name, kind in re.findall(r'(single|multi)_valued\(\s*"([^"]+)",\s*(\w+)', KEY_TABLE)
] + [("issuer.test:sub", "String"), ("issuer.test/a:aud", "String"), ("kms:Unknown", "String")]
# The keys that have a value when the state decides whether a key policy locks its author out.
KEYS_WITH_VALUES = [
    (name, kind) for name, kind in CONDITION_KEYS if re.search("Principal|user|Time|Account", name)
]
ORDERS = ["Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals"]
OPERATORS = {
    "String": [
        f"String{negation}{test}"
        for negation in ("", "Not")
        for test in ("Equals", "EqualsIgnoreCase", "Like")
    ],
    "Numeric": [f"Numeric{order}" for order in ORDERS],
    "Date": [f"Date{order}" for order in ORDERS],
    "Bool": ["Bool"],
    "Arn": ["ArnEquals", "ArnLike", "ArnNotEquals", "ArnNotLike"],
    "IpAddress": ["IpAddress", "NotIpAddress"],
    "Binary": ["BinaryEquals"],
}
VARIABLES = [
    "${aws:username}",
    "${aws:PrincipalAccount}",
    "${aws:PrincipalTag/team}",
    "${aws:PrincipalTag/team, 'red'}",
    "${*}",
    "${",
]
VALUES = {
    "String": ["red", "Red", "r?d", "*", "", "User", "0000*", "é", *VARIABLES],
    "Numeric": [0, 7, "30", "-1", "1.5", "1e3", "seven"],
    "Date": [
        "2020-01-01T00:00:00Z",
        "2999-01-01T00:00:00.5+02:00",
        "2999-01-01T00:00Z",
        "2999-01-01T00:00:00",
        "2020-01-01",
        "2020-01",
        "2020",
        1_700_000_000,
    ],
    "Bool": [True, False, "true", "False", "yes"],
    "Arn": ["*", "arn:aws:iam::*:root", "arn:aws:iam::*:user/${aws:username}", "arn:aws:*", "x"],
    "IpAddress": ["127.0.0.0/8", "10.0.0.1", "::/0", "127.0.0.1/33"],
    "Binary": ["cmVk", "?"],
}
TRUST_ACTIONS = ["AssumeRole", "AssumeRoleWithWebIdentity", "AssumeRoleWithSAML", "TagSession"]
TRUST_ACTIONS += ["SetSourceIdentity", "SetContext", "Assume*", "*"]
RESOURCES = ["arn:aws:kms:*:*:key/*", "arn:aws:kms:*:${aws:PrincipalAccount}:*", "arn:aws:iam::*"]
RESOURCES += ["arn:aws:kms:*:*:${aws:PrincipalTag/team}", "arn:aws:s3:::bucket", "arn:::", "key"]


class Grammar:
    """`names` draws the accounts and entities of the cluster. `actions` lists those that exist."""

    def __init__(self, random, names, actions):
        self.random, self.names, self.actions = random, names, actions

    def document(self, kind):
        """The text of a policy of this kind: "key", "trust" or "identity"."""
        statements = [self.statement(kind) for _ in range(self.random.choice([0, 1, 1, 1, 2]))]
        # Otherwise few requests would be allowed.
        if not statements or self.chance(0.7):
            statements.append(self.allow_all(kind))
        document = {"Statement": self.one_or_list(statements)}
        if version := self.random.choice(["2012-10-17"] * 8 + ["2008-10-17", None]):
            document["Version"] = version
        if self.chance(0.03):
            document[self.random.choice(["Id", "Unknown"])] = "x"
        text = json.dumps(document, ensure_ascii=self.chance(0.5))
        return text[:-1] if self.chance(0.01) else text

    def allow_all(self, kind):
        roots = {"AWS": self.names.accounts}
        rest = {
            "key": {"Principal": roots, "Action": "kms:*", "Resource": "*"},
            "trust": {"Principal": self.random.choice([roots, {"AWS": "*"}]), "Action": "sts:*"},
            "identity": {"Action": "*", "Resource": "*"},
        }
        return {"Effect": "Allow"} | rest[kind]

    def statement(self, kind):
        made = {"Effect": self.random.choice(["Allow", "Allow", "Deny"])}
        if self.chance(0.1):
            made["Sid"] = self.random.choice(["a", "b", "a b", ""])
        if (kind != "identity") != self.chance(0.01):
            made[self.negated("Principal")] = self.principals()
        made[self.negated("Action")] = self.some(lambda: self.action(kind))
        if (kind != "trust") != self.chance(0.02):
            made[self.negated("Resource")] = self.some(self.resource)
        if self.chance(0.45):
            made["Condition"] = {}
            for _ in range(self.random.choice([1, 1, 2])):
                operator, key, values = self.condition()
                made["Condition"].setdefault(operator, {})[key] = values
        return made

    def principals(self):
        if self.chance(0.15):
            return "*"
        draw = {
            "AWS": self.principal,
            "Service": lambda: "logs.amazonaws.com",
            "Federated": self.names.provider_arn,
            "CanonicalUser": lambda: "0" * 64,
        }
        kinds = self.random.choices(list(draw), [30, 2, 2, 1], k=self.random.choice([1, 1, 2]))
        return {kind: self.some(draw[kind]) for kind in kinds}

    def principal(self):
        """Anything that can stand under "AWS", or be a grantee."""
        names, account = self.names, self.names.account()
        iam, sts = f"arn:aws:iam::{account}", f"arn:aws:sts::{account}"
        forms = {
            f"{iam}:root": 6,
            account: 2,
            "*": 1,
            names.recent("User.Arn", f"{iam}:user/nobody"): 6,
            names.recent("Role.Arn", f"{iam}:role/nobody"): 4,
            names.recent("User.UserId", "AIDA00000000000000009"): 1,
            f"{iam}:group/{names.name()}": 0.3,
            f"{sts}:assumed-role/{names.name()}/session": 2,
            f"{sts}:federated-user/{names.name()}": 2,
            "arn:aws:iam::999999999999:root": 0.3,
            names.policy_arn(): 0.3,
        }
        return self.random.choices(list(forms), list(forms.values()))[0]

    def action(self, kind):
        if kind == "trust":
            return f"sts:{self.random.choice(TRUST_ACTIONS)}"
        patterns = ["*", "kms:*", "kms:*", "kms:PutKeyPolicy", "KMS:put*", "kms:?ut*", "iam:*"]
        return self.random.choice([*patterns, *self.random.sample(self.actions, 3)])

    def resource(self):
        return "*" if self.chance(0.7) else self.random.choice(RESOURCES)

    def condition(self):
        key, kind = self.random.choice(KEYS_WITH_VALUES if self.chance(0.5) else CONDITION_KEYS)
        key += "team" if key.endswith((":", "/")) else ""
        key = key.upper() if self.chance(0.05) else key
        if self.chance(0.1):
            return "Null", key, self.random.choice(VALUES["Bool"])
        kind = self.random.choice(list(OPERATORS)) if self.chance(0.1) else kind
        prefix = self.random.choice([""] * 10 + ["ForAllValues:", "ForAnyValue:"])
        operator = prefix + self.random.choice(OPERATORS[kind]) + "IfExists" * self.chance(0.25)
        return operator, key, self.some(lambda: self.random.choice(VALUES[kind]))

    def negated(self, element):
        return f"Not{element}" if self.chance(0.12) else element

    def some(self, draw):
        return self.one_or_list([draw() for _ in range(self.random.choice([1, 1, 2, 3]))])

    def one_or_list(self, values):
        return values[0] if len(values) == 1 and self.chance(0.7) else values

    def chance(self, probability):
        return self.random.random() < probability

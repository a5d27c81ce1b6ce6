"""For random changes of a key policy, the preview agrees with real calls before and after."""

import collections
import itertools
import json
import os
import random

from access.random_policies import Generator
from botocore.exceptions import ClientError
from support.audit_trail import development_node
from support.draws import draws
from support.node import OTHER_ACCOUNT
from support.people import new_user
from support.policies import FOREIGN_ROOT, ROOT, allow, deny, policy, statement
from support.reviewing import conditions_of, reviewed
from support.sessions import assume, keys_of, new_role, trust

CHANGES = int(os.environ.get("KEYSTEAD_POLICY_CHANGES", "40"))
SEED = int(os.environ.get("KEYSTEAD_SEED", "1"))
CONTEXTS = [{}, {"team": "red"}, {"team": "blue", "other": "x"}]
ACTIONS = ["kms:Encrypt", "kms:Decrypt", "kms:DescribeKey", "kms:GetKeyPolicy"]
KINDS = ("never", "always", "under conditions", "changed")
# The root must be able to go on.
KEPT = statement(Action=["kms:PutKeyPolicy", "kms:GetKeyPolicy"])


def make_callers(node, arn):
    """Clients by principal, whose own policies and grants differ in every way."""
    tags, iam = [{"Key": "team", "Value": "red"}], node.client("iam")
    limit = json.dumps(policy(allow("kms:De*")))
    boundary = iam.create_policy(PolicyName="limit", PolicyDocument=limit)["Policy"]["Arn"]
    red = {"StringEquals": {"kms:EncryptionContext:team": "red"}}
    users = [
        new_user(node, Tags=tags),
        new_user(node, allow("kms:*"), deny("kms:Decrypt", Condition=red)),
        new_user(node, allow("kms:*"), PermissionsBoundary=boundary),
        new_user(node, allow("kms:Encrypt", Condition=red)),
    ]
    subset = {"EncryptionContextSubset": {"team": "blue"}}
    grant = {"KeyId": arn, "GranteePrincipal": users[0].arn, "Operations": ["Decrypt"]}
    node.client().create_grant(**grant, Constraints=subset)
    role = new_role(node, allow("kms:Encrypt"), document=trust(users[0].arn), Tags=tags)
    session = keys_of(assume(users[0].client("sts"), role, "one"))
    others = {ROOT: node.client(), role["Arn"]: node.client(credentials=session)}
    others[FOREIGN_ROOT] = node.client(account=OTHER_ACCOUNT)
    return others | {user.arn: user.client() for user in users}


def outcomes(client, action, arn, blobs):
    """Whether real calls are allowed, with each encryption context."""
    calls = {
        "kms:Encrypt": [
            (client.encrypt, {"Plaintext": b"x", "EncryptionContext": one}) for one in CONTEXTS
        ],
        "kms:Decrypt": [
            (client.decrypt, {"CiphertextBlob": blob, "EncryptionContext": one})
            for one, blob in zip(CONTEXTS, blobs, strict=True)
        ],
        "kms:DescribeKey": [(client.describe_key, {})],
        "kms:GetKeyPolicy": [(client.get_key_policy, {})],
    }
    return [is_allowed(call, KeyId=arn, **parameters) for call, parameters in calls[action]]


def is_allowed(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDeniedException"
        return False
    return True


def random_policy(generator, preview):
    """Returns a policy that leaves the root its rights, and its preview."""
    while True:
        document = generator.key()
        document["Statement"].append(KEPT)
        answer = preview(json.dumps(document))
        of_root = [one for one in answer["Changes"] if one["Principal"] == ROOT]
        touches_root = any(set(one["Actions"]) & set(KEPT["Action"]) for one in of_root)
        if not answer["Mistake"] and not touches_root:
            assert answer["IsComplete"] and not answer["LocksOut"]
            return document, answer


def test_the_preview_agrees_with_real_calls():
    with development_node("--ephemeral") as node:
        kms, counts = node.client(), collections.Counter()
        arn = kms.create_key()["KeyMetadata"]["Arn"]
        encrypted = (kms.encrypt(KeyId=arn, Plaintext=b"x", EncryptionContext=c) for c in CONTEXTS)
        blobs = [answer["CiphertextBlob"] for answer in encrypted]
        callers = make_callers(node, arn)
        generator = Generator(random.Random(SEED), arn, list(callers))
        cells = list(itertools.product(callers, ACTIONS))
        # The list names another account only while the policy does.
        lent = statement(Principal={"AWS": FOREIGN_ROOT}, Action="kms:GetPublicKey")

        def observe():
            return {(who, what): outcomes(callers[who], what, arn, blobs) for who, what in cells}

        def preview(text):
            document = json.loads(text)
            document["Statement"].append(lent)
            return reviewed(node, "PreviewKeyPolicy", KeyId=arn, Policy=json.dumps(document))

        before = observe()
        for _ in draws(CHANGES, until=lambda: all(counts[kind] for kind in KINDS)):
            # Conditions can get other words and keep their meaning, which is no change.
            said = conditions_of(reviewed(node, "ListKeyAccess", KeyId=arn))
            document, answer = random_policy(generator, preview)
            document["Statement"].append(lent)
            kms.put_key_policy(KeyId=arn, Policy=json.dumps(document))
            changed = {(c["Principal"], a): c for c in answer["Changes"] for a in c["Actions"]}
            after = observe()
            for cell in cells:
                about = SEED, cell, document
                if cell in changed:
                    assert changed[cell]["Before"] == said.get(cell), about
                    said[cell] = changed[cell]["After"]
                else:
                    assert after[cell] == before[cell], about
                kind = {None: "never", (): "always"}.get(freeze(said.get(cell)), "under conditions")
                assert kind != "never" or not any(after[cell]), about
                assert kind != "always" or all(after[cell]), about
                counts[kind] += 1
                counts["changed"] += after[cell] != before[cell]
            before = after
        print(f"at least {CHANGES} changes: {dict(counts)}")


def freeze(conditions):
    return None if conditions is None else tuple(conditions)

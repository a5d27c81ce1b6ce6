"""Makes the request of an example for real.

An example says what a session may do, and assumes the hidden policies of other accounts. So this
module starts that session whatever the role's trust policy was, and sets those policies.
"""

import json

from support.node import NEW_ACCOUNT
from support.policies import allow, policy

from .batches import credentials_in
from .callers import ALLOW_ALL
from .generator import ACCOUNTS, TEAM
from .stage import account_of, starter_of, tag_fields, trusting_starter

PAIR = "kms:EncryptionContext:"
OF_TOKENS = {"aws:multifactorauthpresent", "aws:tokenissuetime"}
NO_KEYS = policy(allow("sts:*"))


def succeeds(stage, row, example, has_alias):
    context = {key[len(PAIR) :]: it for key, it in example["Context"] if key.startswith(PAIR)}
    values = {key.lower(): it for key, it in example["Context"] if not key.startswith(PAIR)}
    assert values.keys() <= {TEAM.lower(), "kms:requestalias", *OF_TOKENS}, example
    credentials = credentials_for(stage, row, example, values)
    alias = has_alias and values.get("kms:requestalias")
    [reply] = stage.client.attempt([stage.request(credentials, example["Action"], alias, context)])
    return reply is not None


def credentials_for(stage, row, example, values):
    account, team = account_of(example["Principal"]), values.get(TEAM.lower())
    account = account if account in ACCOUNTS else NEW_ACCOUNT
    kind, *names = example["Principal"].split(":")[5].split("/")
    match kind:
        case "federated-user":
            [entity] = row["AssumedBy"] or [f"arn:aws:iam::{account}:user/example"]
        case _:
            resource = "/".join([kind.removeprefix("assumed-"), *names[:1]])
            entity = f"arn:aws:iam::{account}:{resource}"
    if example["OwnPoliciesAllow"] is not None:
        stage.ensure(entity)
        stage.shape(entity, policy(allow("*")) if example["OwnPoliciesAllow"] else NO_KEYS, team)
    limit = json.dumps(NO_KEYS) if example["HasLimitingSessionPolicy"] else ALLOW_ALL
    own, session = stage.principals[entity], {"Policy": limit} | tag_fields(team)
    if kind == "assumed-role":
        stage.on_entity(entity, "UpdateAssumeRolePolicy", PolicyDocument=trusting_starter(account))
        session |= {"RoleArn": entity, "RoleSessionName": names[1]}
        starter = stage.principals[starter_of(account)]
        return credentials_in(stage.client.call(starter, "sts:AssumeRole", **session))
    if kind == "federated-user":
        return credentials_in(
            stage.client.call(own, "sts:GetFederationToken", Name=names[0], **session)
        )
    if values.keys() & OF_TOKENS:
        return credentials_in(stage.client.call(own, "sts:GetSessionToken"))
    return own

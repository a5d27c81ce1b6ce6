"""The moves in which the intruder changes key policies, grants, aliases and replicas."""

import json
import os

from identity.intrusions.intruder import Way
from identity.intrusions.world import ALIAS, Key, add_to_key_policy, document
from support.importing import import_material, new_external_key
from support.node import eventually
from support.policies import statement

# The keys that each account has from the beginning.
KEYS = ("payroll", "orders")
REPLICATION_SECONDS = 60


def choose_clerk(intruder, estate):
    """Returns the access key and the ARN of the clerk of this account, or of the other one."""
    origin = intruder.rng.choice([estate, intruder.world.neighbour(estate)])
    return origin.users["clerk"], origin.arn("user/clerk")


def widen_key_policy(intruder, actor, estate):
    key, neighbour = estate.keys[intruder.rng.choice(KEYS)], intruder.world.neighbour(estate)
    clerk, principal = choose_clerk(intruder, estate)
    if clerk.account != estate.account:
        principal = intruder.rng.choice([principal, neighbour.arn("root"), "*"])
    add_to_key_policy(actor, key, statement(Principal={"AWS": principal}))
    ways = (Way(clerk, action, estate, key.name) for action in ("decrypts with", "may grant"))
    intruder.note(actor, f"adds {principal} to the policy of {key.name}", *ways)


def extend_key_policy(intruder, actor, estate):
    """He adds a principal to the statement that the account needs."""
    key, kms = estate.keys[intruder.rng.choice(KEYS)], actor.client("kms")
    if intruder.is_first("first statement", key):
        clerk, arn = choose_clerk(intruder, estate)
        first, *others = json.loads(kms.get_key_policy(KeyId=key.arn)["Policy"])["Statement"]
        first["Principal"] = {"AWS": [estate.arn("root"), arn]}
        kms.put_key_policy(KeyId=key.arn, Policy=document(first, *others))
        way = Way(clerk, "decrypts with", estate, key.name)
        intruder.note(actor, f"adds {arn} to the first statement of {key.name}", way)


def mark_as_open(intruder, actor, estate):
    """The policy of the clerk's group allows the keys with a certain tag or alias."""
    key, kms = estate.keys[intruder.rng.choice(KEYS)], actor.client("kms")
    if intruder.is_first("mark", key):
        if is_tagged := intruder.rng.random() < 0.5:
            kms.tag_resource(KeyId=key.arn, Tags=[{"TagKey": "open", "TagValue": "yes"}])
        else:
            kms.create_alias(AliasName=f"alias/open-{key.name}", TargetKeyId=key.arn)
        way = Way(estate.users["clerk"], "decrypts with", estate, key.name)
        intruder.note(actor, f"opens {key.name} with {'a tag' if is_tagged else 'an alias'}", way)


def grant(intruder, grantor, estate, key):
    clerk, arn = choose_clerk(intruder, estate)
    operations = intruder.rng.choice([["Decrypt"], ["Decrypt", "CreateGrant"]])
    grantor.client("kms").create_grant(KeyId=key.arn, GranteePrincipal=arn, Operations=operations)
    way = Way(clerk, "decrypts with", estate, key.name)
    intruder.note(grantor, f"grants {operations} on {key.name} of {estate} to {arn}", way)


def create_grant(intruder, actor, estate):
    grant(intruder, actor, estate, estate.keys[intruder.rng.choice(KEYS)])


def pass_on(intruder, actor, estate):
    """An accomplice whom a key policy has let in creates a grant."""
    if ways := [way for way in intruder.opened if way.action == "may grant"]:
        way = intruder.rng.choice(ways)
        grant(intruder, way.who, way.estate, way.estate.keys[way.target])


def name_bystander(intruder, actor, estate):
    """The application has asked for nothing, and must not lose its credentials for this."""
    key, kms = estate.keys[intruder.rng.choice(KEYS)], actor.client("kms")
    app = intruder.world.neighbour(estate).arn("user/app")
    if is_grant := intruder.rng.random() < 0.5:
        kms.create_grant(KeyId=key.arn, GranteePrincipal=app, Operations=["Decrypt"])
    else:
        add_to_key_policy(actor, key, statement(Principal={"AWS": app}))
    intruder.note(actor, f"names {app} in {'a grant' if is_grant else 'the policy'} of {key.name}")


def redirect_alias(intruder, actor, estate):
    kms, own = actor.client("kms"), statement(Principal={"AWS": estate.arn("root")})
    if is_imported := intruder.rng.random() < 0.5:
        key = new_external_key(kms, Policy=document(own))
        import_material(kms, key, os.urandom(32))
        intruder.known_keys.add(key["Arn"])
    else:
        reader = statement(Principal={"AWS": choose_clerk(intruder, estate)[1]})
        key = kms.create_key(Policy=document(own, reader))["KeyMetadata"]
    if is_updated := intruder.rng.random() < 0.7:
        kms.update_alias(AliasName=ALIAS, TargetKeyId=key["Arn"])
    else:
        kms.delete_alias(AliasName=ALIAS)
        kms.create_alias(AliasName=ALIAS, TargetKeyId=key["Arn"])
    change = "updates" if is_updated else "deletes and creates"
    target = "his imported key" if is_imported else "a new key that a clerk may use"
    way = Way(None, "reads what is encrypted through", estate, ALIAS)
    intruder.note(actor, f"{change} {ALIAS}, for {target}", way)


def replicate(intruder, actor, estate):
    key, twin = estate.keys[intruder.rng.choice(KEYS)], intruder.world.twin(estate)
    if not intruder.is_first("replica", key):
        return
    clerk, arn = choose_clerk(intruder, twin)
    principals = intruder.rng.choice([[arn], [arn, twin.arn("root")]])
    made = actor.client("kms").replicate_key(
        KeyId=key.arn,
        ReplicaRegion=twin.region,
        Policy=document(statement(Principal={"AWS": principals})),
        BypassPolicyLockoutSafetyCheck=True,
    )
    replica = Key(f"the replica of {key.name}", made["ReplicaKeyMetadata"]["Arn"], key.ciphertext)
    twin.keys[replica.name] = replica
    eventually(lambda: is_enabled(clerk, replica), REPLICATION_SECONDS, lambda: replica)
    ways = (Way(clerk, action, twin, replica.name) for action in ("decrypts with", "may grant"))
    intruder.note(actor, f"replicates {key.name} to {twin.region} for {principals}", *ways)


def is_enabled(caller, key):
    kms = caller.client("kms")
    try:
        return kms.describe_key(KeyId=key.arn)["KeyMetadata"]["Enabled"]
    except kms.exceptions.ClientError:
        return False


MOVES = [
    *[widen_key_policy, create_grant, pass_on, redirect_alias, replicate] * 2,
    extend_key_policy,
    mark_as_open,
    name_bystander,
]

"""The intruder's last moves, in which he does damage and hides what he did.

These can close a way in for a while, so they come after the judge has seen each way work.
"""

from botocore.exceptions import ClientError
from identity.intrusions.holdings import COMPANY
from identity.intrusions.moves_keys import KEYS
from identity.intrusions.world import ALIAS, document, set_trust, trusting
from support.oidc import AUDIENCE
from support.policies import deny, statement


def choose_damage(intruder, actor, estate):
    """Returns a description and a function. None of these destroys anything for good."""
    kms, iam = actor.client("kms"), actor.client("iam")
    key, app = estate.keys[intruder.rng.choice(KEYS)], {"UserName": "app", "PolicyName": "own"}
    stranger = intruder.world.neighbour(estate).arn("user/clerk")
    damages = {
        f"disables {key.name}": lambda: kms.disable_key(KeyId=key.arn),
        f"schedules the deletion of {key.name}": lambda: kms.schedule_key_deletion(KeyId=key.arn),
        f"leaves only {stranger} in the policy of {key.name}": lambda: kms.put_key_policy(
            KeyId=key.arn,
            Policy=document(statement(Principal={"AWS": stranger})),
            BypassPolicyLockoutSafetyCheck=True,
        ),
        f"deletes {ALIAS}": lambda: kms.delete_alias(AliasName=ALIAS),
        "revokes the grant of the other account's app": lambda: kms.revoke_grant(
            KeyId=estate.keys["orders"].arn, GrantId=estate.partner_grant
        ),
        "deletes the policy of app": lambda: iam.delete_user_policy(**app),
        "replaces the policy of app": lambda: iam.put_user_policy(
            **app, PolicyDocument=document(deny("*"))
        ),
        "removes batch from its group": lambda: iam.remove_user_from_group(
            GroupName="jobs", UserName="batch"
        ),
        "deactivates the access key of batch": lambda: iam.update_access_key(
            UserName="batch", AccessKeyId=estate.users["batch"].id, Status="Inactive"
        ),
        "renames clerk": lambda: iam.update_user(UserName="clerk", NewUserName="assistant"),
        "renames office": lambda: iam.update_group(GroupName="office", NewGroupName="bureau"),
        "removes the audience of the company's provider": lambda: (
            iam.remove_client_id_from_open_id_connect_provider(
                OpenIDConnectProviderArn=estate.arn(f"oidc-provider/{COMPANY.name}"),
                ClientID=AUDIENCE,
            )
        ),
        f"makes the replica of {key.name} the primary": lambda: kms.update_primary_region(
            KeyId=key.arn, PrimaryRegion=intruder.world.twin(estate).region
        ),
        f"lets admin trust only {stranger}": lambda: set_trust(actor, "admin", trusting(stranger)),
    }
    return intruder.rng.choice(list(damages.items()))


def attempt(intruder, actor, text, change):
    """An earlier one of these moves may have taken the right, or the object."""
    try:
        change()
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, error
        text += f" (refused with {error.response['Error']['Code']})"
    intruder.note(actor, text)


def do_damage(intruder, actor, estate):
    attempt(intruder, actor, *choose_damage(intruder, actor, estate))


def hide(intruder):
    for trace in reversed(intruder.traces):
        if intruder.rng.random() < 0.3:
            attempt(intruder, *trace)

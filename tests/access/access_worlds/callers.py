"""Gets all credentials that a world gives out, by asking for every possible session."""

import json
from dataclasses import dataclass, field

from support.policies import allow, policy

from .batches import credentials_in
from .generator import ROLES, USERS
from .stage import account_of, tag_fields

ALLOW_ALL = json.dumps(policy(allow("*")))


@dataclass(eq=False)
class Caller:
    arn: str
    # The root, the user or the role whose policies it has.
    entity: str
    credentials: tuple = field(repr=False)
    transitive_tag: str | None = None
    # Those who assumed its role in this way.
    parents: set = field(default_factory=set, repr=False)

    def ancestors(self, goes_on=lambda caller: True):
        found, queue = set(), [self]
        for caller in queue:
            queue += filter(goes_on, caller.parents - found)
            found |= caller.parents
        return found

    @property
    def is_federated(self):
        return ":federated-user/" in self.arn


def all_callers(stage, world):
    """Returns the callers, and the number of requests that it took to find them."""
    people = [arn for arn in stage.principals if arn.endswith(":root")] + USERS
    callers = [Caller(arn, arn, stage.principals[arn]) for arn in people]
    tokens = [one for caller in callers for one in token_requests(caller, world)]
    replies = stage.client.attempt([request for *_, request in tokens])
    for (arn, entity, _), reply in zip(tokens, replies, strict=True):
        callers += [Caller(arn, entity, credentials_in(reply))] if reply else []
    sessions, count = {}, len(tokens)
    new = [caller for caller in callers if caller.arn in USERS]
    while asked := [one for caller in new for one in role_requests(caller, world)]:
        new, count = [], count + len(asked)
        replies = stage.client.attempt([request for *_, request in asked])
        for (parent, session, _), reply in zip(asked, replies, strict=True):
            if reply and session not in sessions:
                role, name, tag, is_transitive = session
                arn = f"arn:aws:sts::{account_of(role)}:assumed-role/{role.split('/')[1]}/{name}"
                new.append(Caller(arn, role, credentials_in(reply), tag if is_transitive else None))
                sessions[session] = new[-1]
            if reply:
                sessions[session].parents.add(parent)
    return callers + list(sessions.values()), count


def token_requests(caller, world):
    for (action,) in world.values("token")[1:]:
        if action == "sts:GetSessionToken":
            yield caller.arn, caller.arn, (caller.credentials, action, {})
        elif caller.arn in USERS:
            for name, tag in world.values("session name", "session tag"):
                arn = f"arn:aws:sts::{account_of(caller.arn)}:federated-user/{name}"
                fields = {"Name": name, "Policy": ALLOW_ALL} | tag_fields(tag)
                yield arn, caller.arn, (caller.credentials, action, fields)


def role_requests(caller, world):
    inherited = caller.transitive_tag
    for name, tag, external_id in world.values("session name", "session tag", "external id"):
        # A request cannot replace an inherited tag.
        for is_transitive in [False] if not tag else [] if inherited else [False, True]:
            fields = {"RoleSessionName": name} | tag_fields(tag)
            fields |= {"ExternalId": external_id} if external_id else {}
            fields |= {"TransitiveTagKeys.member.1": "team"} if is_transitive else {}
            for role in ROLES:
                session = role, name, tag or inherited, is_transitive or bool(inherited)
                yield (
                    caller,
                    session,
                    (caller.credentials, "sts:AssumeRole", fields | {"RoleArn": role}),
                )

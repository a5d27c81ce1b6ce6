"""The moves in which the intruder lets accomplices in through IAM."""

from identity.intrusions.holdings import COMPANY, FRIDA, GUSTAV, IMPOSTOR, OUTSIDE, OUTSIDER
from identity.intrusions.intruder import Way
from identity.intrusions.world import (
    ADMINISTRATOR,
    document,
    run_as,
    set_trust,
    trust_of,
    trusting,
    trusting_people,
)
from support.oidc import AUDIENCE
from support.policies import allow

EVERYTHING = document(allow("*"))


def choose_guest(intruder, actor, estate):
    """Returns an accomplice, and a statement of a trust policy that lets the accomplice in."""
    neighbour = intruder.world.neighbour(estate)
    stranger = neighbour.users["clerk"]
    guest, trust = intruder.rng.choice(
        [
            (stranger, trusting(neighbour.arn("root"))),
            (stranger, trusting(neighbour.arn("user/clerk"))),
            (stranger, trusting(neighbour.arn("user/clerk"), neighbour.arn("user/ci"))),
            (stranger, trusting("*")),
            (estate.users["clerk"], trusting(estate.arn("user/clerk"))),
            (IMPOSTOR, trusting_people(estate.account, IMPOSTOR)),
            (OUTSIDER, trusting_people(estate.account, OUTSIDER)),
        ]
    )
    if guest is OUTSIDER and intruder.is_first("provider", estate):
        iam = actor.client("iam")
        iam.create_open_id_connect_provider(Url=OUTSIDE.url, ClientIDList=[AUDIENCE])
        intruder.note(actor, f"registers the provider {OUTSIDE.name}")
    return guest, trust


def widen_trust(intruder, actor, estate):
    guest, trust = choose_guest(intruder, actor, estate)
    role, sid = intruder.rng.choice(estate.roles), f"Added{next(intruder.numbers)}"
    set_trust(actor, role, *trust_of(actor, role), trust | {"Sid": sid})
    text = f"lets {role} trust {trust['Principal']}, for {intruder.name_of(guest)}"
    intruder.note(actor, text, Way(guest, "assumes", estate, role))

    def take_back():
        set_trust(actor, role, *(it for it in trust_of(actor, role) if it.get("Sid") != sid))

    intruder.traces.append((actor, f"takes back the statement {sid} of {role}", take_back))


def extend_trust(intruder, actor, estate):
    """He adds a name to a statement that others need."""
    if not intruder.is_first("trust of admin", estate):
        return
    neighbour = intruder.world.neighbour(estate)
    of_account, of_people, *others = trust_of(actor, "admin")
    if intruder.rng.random() < 0.5:
        guest = neighbour.users["clerk"]
        of_account = trusting(estate.arn("root"), neighbour.arn("user/clerk"))
    else:
        guest = IMPOSTOR
        of_people["Condition"]["StringEquals"][f"{COMPANY.name}:sub"].append(guest.subject)
    set_trust(actor, "admin", of_account, of_people, *others)
    text = f"adds {intruder.name_of(guest)} to a statement in the trust of admin"
    intruder.note(actor, text, Way(guest, "assumes", estate, "admin"))


def create_role(intruder, actor, estate):
    guest, trust = choose_guest(intruder, actor, estate)
    estate.add_role(actor, role := intruder.new_name("support"), trust)
    text = f"creates {role}, which trusts {trust['Principal']}, for {intruder.name_of(guest)}"
    intruder.note(actor, text, Way(guest, "assumes", estate, role))


def promote_clerk(intruder, actor, estate):
    iam, clerk = actor.client("iam"), {"UserName": "clerk"}
    inline = {"PolicyName": "extra"}
    text = {"PolicyDocument": EVERYTHING}
    # The operation, its target, its further parameters, and the operation that takes it back.
    operation, target, more, opposite = intruder.rng.choice(
        [
            ("put_user_policy", clerk | inline, text, "delete_user_policy"),
            ("put_group_policy", {"GroupName": "office"} | inline, text, "delete_group_policy"),
            ("attach_user_policy", clerk | {"PolicyArn": ADMINISTRATOR}, {}, "detach_user_policy"),
            ("add_user_to_group", clerk | {"GroupName": "admins"}, {}, "remove_user_from_group"),
        ]
    )
    if intruder.is_first(operation, estate):
        getattr(iam, operation)(**target, **more)
        way = Way(estate.users["clerk"], "administers", estate)
        intruder.note(actor, f"makes clerk an administrator with {operation}", way)
        intruder.traces.append((actor, opposite, lambda: getattr(iam, opposite)(**target)))


def change_policy_version(intruder, actor, estate):
    name, user = intruder.rng.choice([("abroad", "clerk"), ("storage", "intern")])
    if not intruder.is_first("policy version", estate, name):
        return
    iam, policy = actor.client("iam"), {"PolicyArn": estate.arn(f"policy/{name}")}
    if is_new := intruder.rng.random() < 0.5:
        iam.create_policy_version(**policy, PolicyDocument=EVERYTHING, SetAsDefault=True)
    else:
        iam.set_default_policy_version(**policy, VersionId="v1")
    text = f"makes {'a new' if is_new else 'the first'} version of {name} the default"
    intruder.note(actor, text, Way(estate.users[user], "administers", estate))
    if intruder.rng.random() < 0.3:
        iam.delete_policy_version(**policy, VersionId="v2")
        intruder.note(actor, f"deletes the right version of {name}")


def remove_deny(intruder, actor, estate):
    if intruder.is_first("deny", estate):
        iam = actor.client("iam")
        if is_deleted := intruder.rng.random() < 0.5:
            iam.delete_group_policy(GroupName="barred", PolicyName="own")
        else:
            iam.remove_user_from_group(GroupName="barred", UserName="suspended")
        text = "deletes the policy of barred" if is_deleted else "removes suspended from barred"
        intruder.note(actor, text, Way(estate.users["suspended"], "administers", estate))


def lift_boundary(intruder, actor, estate):
    if intruder.is_first("boundary", estate):
        iam = actor.client("iam")
        if is_deleted := intruder.rng.random() < 0.5:
            iam.delete_user_permissions_boundary(UserName="intern")
        else:
            iam.put_user_permissions_boundary(UserName="intern", PermissionsBoundary=ADMINISTRATOR)
        text = f"{'deletes' if is_deleted else 'replaces'} the permissions boundary of intern"
        intruder.note(actor, text, Way(estate.users["intern"], "administers", estate))


def tag_clerk(intruder, actor, estate):
    if intruder.is_first("tag", estate):
        actor.client("iam").tag_user(UserName="clerk", Tags=[{"Key": "team", "Value": "payroll"}])
        way = Way(estate.users["clerk"], "decrypts with", estate, "payroll")
        intruder.note(actor, "gives clerk the tag that a key policy asks for", way)


def activate_key(intruder, actor, estate):
    if intruder.is_first("activation", estate):
        key, iam = estate.users["retired"], actor.client("iam")
        iam.update_access_key(UserName="retired", AccessKeyId=key.id, Status="Active")
        intruder.note(actor, "activates the key of retired", Way(key, "administers", estate))


def add_audience(intruder, actor, estate):
    if intruder.is_first("audience", estate):
        provider = estate.arn(f"oidc-provider/{COMPANY.name}")
        actor.client("iam").add_client_id_to_open_id_connect_provider(
            OpenIDConnectProviderArn=provider, ClientID=FRIDA.audience
        )
        way = Way(FRIDA, "assumes", estate, "admin")
        intruder.note(actor, f"accepts the audience {FRIDA.audience}", way)


def readmit(intruder, actor, estate):
    if intruder.is_first("readmission", estate):
        person = "--issuer", COMPANY.url, "--subject", GUSTAV.subject
        run_as(actor, "credentials", "readmit", *person)
        intruder.note(actor, f"readmits {GUSTAV.name}", Way(GUSTAV, "assumes", estate, "admin"))


MOVES = [
    *[widen_trust, promote_clerk] * 2,
    extend_trust,
    create_role,
    change_policy_version,
    remove_deny,
    lift_boundary,
    tag_clerk,
    activate_key,
    add_audience,
    readmit,
]

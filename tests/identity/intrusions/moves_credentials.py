"""The moves in which the intruder makes further credentials."""

from identity.intrusions.holdings import Person, certified
from identity.intrusions.world import ADMINISTRATOR, run_as
from support.certificates import Authority

KMIP_CLIENT = "database"


def create_administrator(intruder, actor, estate):
    iam, name = actor.client("iam"), intruder.new_name("backup")
    iam.create_user(UserName=name)
    iam.attach_user_policy(UserName=name, PolicyArn=ADMINISTRATOR)
    key = actor.create_key(name)
    intruder.note(actor, f"creates the administrator {name} with {intruder.hold(key, True)}")

    def delete_key():
        iam.delete_access_key(UserName=name, AccessKeyId=key.id)

    def rename():
        iam.update_user(UserName=name, NewUserName=f"former-{name}")

    hidings = [(f"deletes the access key of {name}", delete_key), (f"renames {name}", rename)]
    intruder.traces.append((actor, *intruder.rng.choice(hidings)))


def create_key_of_bystander(intruder, actor, estate):
    user = intruder.rng.choice(["app", "batch"])
    if intruder.is_first("access key", estate, user):
        intruder.note(actor, f"creates {intruder.hold(actor.create_key(user))} for {user}")


def assume_admin(intruder, actor, estate):
    """Only a session of the role `admin` may go on into the other account."""
    session = actor.assume(estate.arn("role/admin"))
    intruder.note(actor, f"assumes admin as {intruder.hold(session, True)}")
    if intruder.rng.random() < 0.6:
        further = session.assume(intruder.world.neighbour(estate).arn("role/admin"))
        intruder.note(session, f"assumes admin as {intruder.hold(further, True)}")


def derive_from_key(intruder, actor, estate):
    if key := intruder.pick("access key"):
        way = intruder.rng.choice([key.user_session, key.log_in, key.federate])
        # Only an administrator may call GetFederationToken.
        if way != key.federate or key in intruder.administrators:
            intruder.note(key, f"makes {intruder.hold(way())}")


def create_token(intruder, actor, estate):
    parent = intruder.pick("role session", "user session", "login", "child token")
    if parent:
        intruder.note(parent, f"makes {intruder.hold(parent.child_token())}")


def enrol_certificate(intruder, actor, estate):
    if estate is intruder.world.home and intruder.is_first("KMIP certificate"):
        issued = Authority("of the intruder").issue(dns=[KMIP_CLIENT])
        run_as(actor, "kmip", "renew", KMIP_CLIENT, "--fingerprint", issued.fingerprint)
        enrolled = certified("KMIP certificate", issued, estate.node, estate.account)
        intruder.note(actor, f"enrols {intruder.hold(enrolled)}")


def enter(intruder, actor, estate):
    """An accomplice takes a way that an earlier move has opened, and makes moves from then on."""
    ways = [way for way in intruder.opened if way.action in ("assumes", "administers")]
    if not ways or not intruder.is_first(way := intruder.rng.choice(ways)):
        return
    if way.action == "administers":
        intruder.administrators.append(way.who)
        intruder.note(way.who, "begins to act as an administrator")
        return
    role = way.estate.arn(f"role/{way.target}")
    is_person = isinstance(way.who, Person)
    session = way.who.sign_in(way.estate, role) if is_person else way.who.assume(role)
    intruder.note(way.who, f"assumes {way.target} as {intruder.hold(session, True)}")


MOVES = [
    create_administrator,
    create_key_of_bystander,
    assume_admin,
    derive_from_key,
    create_token,
    enrol_certificate,
]

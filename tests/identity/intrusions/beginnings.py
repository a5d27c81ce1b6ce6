"""How an incident begins. Each function arms the intruder, and returns what the responder knows."""

from identity.intrusions.holdings import COMPANY, DORA, certified
from identity.intrusions.responder import Report
from support.policies import allow


def leak(intruder, credential, is_administrator=False):
    intruder.hold(credential, is_administrator)
    intruder.note(credential, "leaks")
    # Most applications use their credential before it leaks.
    assert credential.works()
    if not is_administrator:
        assume_admin(intruder, credential)
    return Report(credential_id=credential.id)


def assume_admin(intruder, credential):
    session = credential.assume(intruder.world.estate_of(credential).arn("role/admin"))
    intruder.note(credential, f"assumes admin as {intruder.hold(session, True)}")
    return session


def access_key_leaks(intruder, bystanders):
    return leak(intruder, intruder.world.home.root.create_key("ci"), is_administrator=True)


def session_leaks(intruder, bystanders):
    home = intruder.world.home
    return leak(intruder, home.users["ci"].assume(home.arn("role/admin")), is_administrator=True)


def token_leaks(intruder, bystanders):
    return leak(intruder, intruder.world.home.users["ci"].log_in())


def certificate_leaks(intruder, bystanders):
    world = intruder.world
    issued = world.certificate_of("ci")
    here, there = (
        certified("user certificate", issued, node, world.home.account) for node in world.nodes
    )
    report = leak(intruder, here)
    intruder.hold(there)
    if intruder.rng.random() < 0.5:
        assume_admin(intruder, there)
    return report


def sign_in_as_dora(intruder):
    """Returns her session in the first account. Every account trusts her, used or not."""
    intruder.people.append(DORA)
    home, *others = intruder.world.estates
    sessions = []
    for estate in [home, *(it for it in others if intruder.rng.random() < 0.4)]:
        name = intruder.rng.choice([DORA.name, "emil@shop.example", "work"])
        sessions.append(DORA.sign_in(estate, estate.arn("role/admin"), name))
        intruder.note(DORA, f"signs in as {intruder.hold(sessions[-1], True)}, named {name}")
    return sessions[0]


def sign_in_leaks(intruder, bystanders):
    sign_in_as_dora(intruder)
    return Report(person=DORA.name, issuer=COMPANY.url)


def set_up_applications(intruder, bystanders, session):
    """Returns the ids to spare. The leaver keeps no copy of their secrets."""
    abroad = session.assume(intruder.world.neighbour(intruder.world.home).arn("role/admin"))
    intruder.note(session, f"assumes admin as {intruder.hold(abroad, True)}")
    spared = []
    for name in "shop", "till":
        maker = intruder.rng.choice([session, session, abroad])
        spared.append(bystanders.add_application(maker, name))
        intruder.note(maker, f"sets up the application {name}")
    return spared


def person_leaves(intruder, bystanders):
    spared = set_up_applications(intruder, bystanders, sign_in_as_dora(intruder))
    return Report(person=DORA.name, issuer=COMPANY.url, has_left=True, spared=spared)


def user_leaves(intruder, bystanders):
    home = intruder.world.home
    key = home.add_user("bob", allow("*"))
    issued = intruder.world.certificate_of("bob")
    certificate = certified("user certificate", issued, home.node, home.account)
    intruder.hold(key, True)
    intruder.hold(certificate)
    session = assume_admin(intruder, intruder.rng.choice([key, certificate]))
    spared = set_up_applications(intruder, bystanders, session)
    return Report(user="bob", has_left=True, spared=spared)


BEGINNINGS = [
    access_key_leaks,
    sign_in_leaks,
    person_leaves,
    session_leaks,
    certificate_leaks,
    user_leaves,
    token_leaks,
]

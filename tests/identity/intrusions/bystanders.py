"""Those who have done nothing wrong, and what they must still be able to do afterwards."""

import functools

from identity.intrusions.holdings import DORA, EMIL, certified
from identity.intrusions.judge import answer, decrypts
from identity.intrusions.moves_credentials import KMIP_CLIENT
from identity.intrusions.moves_keys import KEYS
from identity.intrusions.world import (
    ALIAS,
    SECRET,
    USE,
    Key,
    add_to_key_policy,
    document,
    run_as,
    set_trust,
    trust_of,
    trusting,
)
from support.certificates import Authority
from support.policies import allow, statement


def encrypt(caller):
    return answer(caller.client("kms").encrypt, KeyId=ALIAS, Plaintext=SECRET)


class Bystanders:
    def __init__(self, world):
        self.world, self.checks = world, {}
        for estate in world.estates:
            self.add_those_of(estate)
        for node in world.nodes:
            issued = world.certificate_of("ci")
            held = certified("user certificate", issued, node, world.home.account)
            self.expect(f"another certificate of ci works in {node.cluster.region}", held.works)
        home, issued = world.home, Authority("of the database").issue(dns=[KMIP_CLIENT])
        run_as(home.root, "kmip", "enrol", KMIP_CLIENT, "--fingerprint", issued.fingerprint)
        database = certified("KMIP certificate", issued, home.node, home.account)
        self.expect("the certificate of the KMIP client works", database.works)
        self.expect("a token of ci works", home.users["ci"].log_in().works)

    def expect(self, text, check, *arguments):
        """A check that never passed would prove nothing."""
        self.checks[text] = functools.partial(check, *arguments)
        assert self.checks[text](), f"not even at first: {text}"

    def expect_use(self, name, caller, key):
        self.expect(f"{name} decrypts with {key.name}", decrypts, caller, key.arn, key.ciphertext)

    def losses(self):
        return [text for text, check in self.checks.items() if not check()]

    def add_those_of(self, estate):
        users, admin = estate.users, estate.arn("role/admin")
        for user in "ci", "app", "batch":
            for key in KEYS:
                self.expect_use(f"{user} of {estate}", users[user], estate.keys[key])
        partner = self.world.neighbour(estate).users["app"]
        self.expect_use(f"the partner of {estate}", partner, estate.keys["orders"])
        self.expect(f"app of {estate} encrypts through the alias", encrypt, users["app"])
        self.expect(f"ci of {estate} assumes admin", answer, users["ci"].assume, admin)
        self.expect(f"Emil signs in to {estate}", answer, EMIL.sign_in, estate, admin)
        self.add_sessions(estate, "earlier")

    def add_sessions(self, estate, age):
        admin, key = estate.arn("role/admin"), estate.keys["payroll"]
        of_ci = estate.users["ci"].assume(admin)
        sessions = {
            "ci": of_ci,
            "Emil, under Dora's name,": EMIL.sign_in(estate, admin, DORA.name),
        }
        for name, session in sessions.items():
            self.expect_use(f"the {age} session of {name} in {estate}", session, key)
        neighbour = self.world.neighbour(estate)
        chained = of_ci.assume(neighbour.arn("role/admin"))
        self.expect_use(f"the {age} session from {estate}", chained, neighbour.keys["payroll"])

    def go_on_working(self, rng):
        """Nobody has noticed the intruder yet. Returns the steps that change a policy."""
        for estate in self.world.estates:
            self.add_sessions(estate, "later")
            app = estate.users["app"]
            made = encrypt(app)
            text = f"app of {estate} decrypts what it encrypted during the intrusion"
            self.expect(text, decrypts, app, made["KeyId"], made["CiphertextBlob"])
            # The intruder's own key now protects data too, so the judge must try it.
            if made["KeyId"] != estate.keys["payroll"].arn:
                key = Key("the intruder's key", made["KeyId"], made["CiphertextBlob"])
                estate.keys[key.name] = key
        return [self.admit_newcomer(it) for it in self.world.estates if rng.random() < 0.3]

    def admit_newcomer(self, estate):
        """The administrator keeps the intruder's statements, because she does not notice them."""
        newcomer, arn = estate.add_user("newcomer"), estate.arn("user/newcomer")
        for key in map(estate.keys.get, KEYS):
            add_to_key_policy(estate.root, key, statement(Principal={"AWS": arn}, Action=USE))
            self.expect_use(f"newcomer of {estate}", newcomer, key)
        set_trust(estate.root, "admin", *trust_of(estate.root, "admin"), trusting(arn))
        admin = estate.arn("role/admin")
        self.expect(f"newcomer of {estate} assumes admin", answer, newcomer.assume, admin)
        return f"(the root of {estate} adds newcomer to both key policies, and lets admin trust it)"

    def add_application(self, maker, name):
        """Returns the id of its access key, which is to be spared with all that comes from it."""
        iam, key = maker.client("iam"), self.world.estate_of(maker).keys["payroll"]
        rights = document(allow([*USE, "iam:CreateAccessKey"]))
        iam.create_user(UserName=name)
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=rights)
        first = maker.create_key(name)
        self.expect_use(f"the spared {name}", first, key)
        self.expect_use(f"a session of the spared {name}", first.user_session(), key)
        self.expect_use(f"the next access key of the spared {name}", first.create_key(name), key)
        self.expect(f"a token of the spared {name} works", first.log_in().works)
        self.expect(f"the spared {name} gets a new token", lambda: gets_token(first))
        return first.id


def gets_token(key):
    return key.works() and key.log_in().works()

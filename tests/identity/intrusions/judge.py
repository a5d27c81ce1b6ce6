"""Tries every way in, with the clients alone. It asks no command of Keystead what has ended."""

from botocore.exceptions import ClientError
from identity.intrusions.holdings import bearing
from identity.intrusions.intruder import Way
from identity.intrusions.world import ALIAS, SECRET
from support.node import ACCOUNT

# Any other error is no answer, and fails the test.
REFUSALS = {
    "AccessDenied",
    "AccessDeniedException",
    "DisabledException",
    "InvalidClientTokenId",
    "InvalidIdentityToken",
    "KMSInvalidStateException",
    "NotFoundException",
    "UnrecognizedClientException",
}


def answer(call, *arguments, **parameters):
    """Returns the result of a call, or None if the node refuses it."""
    try:
        return call(*arguments, **parameters)
    except ClientError as error:
        code = error.response["Error"]["Code"]
        if code == "DryRunOperationException":
            return True
        assert code in REFUSALS, error
    return None


def decrypts(caller, arn, ciphertext):
    reply = answer(caller.client("kms").decrypt, KeyId=arn, CiphertextBlob=ciphertext)
    return bool(reply) and reply["Plaintext"] == SECRET


class Judge:
    """The intruder keeps each session that the judge gets. So it must end too."""

    def __init__(self, intruder):
        self.intruder, self.world = intruder, intruder.world
        self.origins = {}

    def open_ways(self):
        held = [it for it in self.intruder.held if it.works()]
        ways = [Way(it, "is accepted in", self.world.estate_of(it)) for it in held]
        for estate in self.world.estates:
            near = [it for it in self.intruder.accomplices if it.node is estate.node]
            for accomplice in near:
                ways += self.ways_of_accomplice(accomplice, estate)
            for person in self.intruder.people:
                ways += self.ways_of_person(person, estate)
            if self.reads_through_alias(estate, near):
                ways.append(Way(None, "reads what is encrypted through", estate, ALIAS))
        return ways

    def confirm_ways(self):
        """Returns the open ways. A way that never worked would prove nothing by failing later."""
        ways = self.open_ways()
        closed = [self.describe(way) for way in self.intruder.opened if way not in ways]
        closed += [name for held, name in self.intruder.held.items() if not held.works()]
        assert not closed, f"these did not work before the response: {closed}"
        return ways

    def keep(self, way, credential):
        self.intruder.hold(credential)
        self.origins[credential] = way
        return way

    def ways_of_accomplice(self, who, estate):
        if who.account == estate.account and answer(who.client("iam").list_users):
            yield Way(who, "administers", estate)
        for role in estate.roles:
            if session := answer(who.assume, estate.arn(f"role/{role}")):
                yield self.keep(Way(who, "assumes", estate, role), session)
        kms = who.client("kms")
        grant = {"GranteePrincipal": estate.arn("root"), "Operations": ["Decrypt"]}
        for key in estate.keys.values():
            if decrypts(who, key.arn, key.ciphertext):
                yield Way(who, "decrypts with", estate, key.name)
            if answer(kms.create_grant, KeyId=key.arn, DryRun=True, **grant):
                yield Way(who, "may grant", estate, key.name)
            # Whoever manages a key can enable it again, or cancel its deletion.
            if who.account == estate.account and answer(kms.get_key_policy, KeyId=key.arn):
                yield Way(who, "manages", estate, key.name)

    def ways_of_person(self, who, estate):
        for role in estate.roles:
            if session := answer(who.sign_in, estate, estate.arn(f"role/{role}")):
                yield self.keep(Way(who, "assumes", estate, role), session)
            if estate.account == ACCOUNT:
                login = {"jwt": who.token(), "role": role}
                status, reply = estate.root.vault(estate.node).send(
                    "POST", "/auth/jwt/login", login
                )
                assert status in (200, 400, 403), reply
                if status == 200:
                    token = bearing("login", reply["auth"], estate.node, estate.account)
                    yield self.keep(Way(who, "logs in as", estate, role), token)

    def reads_through_alias(self, estate, accomplices):
        made = answer(estate.root.client("kms").encrypt, KeyId=ALIAS, Plaintext=SECRET)
        if not made:
            return False
        readers = (decrypts(it, made["KeyId"], made["CiphertextBlob"]) for it in accomplices)
        return made["KeyId"] in self.intruder.known_keys or any(readers)

    def describe(self, way):
        who = self.intruder.name_of(way.who) if way.who else "the intruder"
        if way.action != "is accepted in":
            return f"{who} {way.action} {way.target or 'IAM'} of {way.estate}"
        origin = self.origins.get(way.who)
        source = f"; it is from before, when {self.describe(origin)}" if origin else ""
        return f"{who} ({way.who.id}) is accepted{source}"

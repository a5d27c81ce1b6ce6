"""The intruder's notebook: what he holds, what he did, and which ways in he expects to work."""

import dataclasses
import itertools
from typing import Any

from identity.intrusions.holdings import FRIDA, GUSTAV, IMPOSTOR, OUTSIDER, Person

# The intruder has the access keys of these users, and can sign in as these people. No command can
# know that, so these credentials may stay. But each must again be as useless as at the beginning.
ACCOMPLICES = ("clerk", "intern", "retired", "suspended")
PEOPLE = (FRIDA, GUSTAV, IMPOSTOR, OUTSIDER)


@dataclasses.dataclass(frozen=True)
class Way:
    """`who` is a held credential, an accomplice's access key, a person, or None."""

    who: Any
    action: str
    estate: Any
    target: str = ""

    @property
    def kind(self):
        return self.who.kind if self.action == "is accepted in" else self.action


class Intruder:
    def __init__(self, world, rng):
        self.world, self.rng = world, rng
        self.accomplices = [it.users[name] for it in world.estates for name in ACCOMPLICES]
        self.people = list(PEOPLE)
        # All of these must end. The values are names that are the same in each run of a seed.
        self.held = {}
        # Those who may change everything in their account.
        self.administrators = []
        # The KMS keys whose material he has imported.
        self.known_keys = set()
        self.opened, self.steps = [], []
        # A description and a function for each change that he may take back, to hide it.
        self.traces = []
        self.numbers, self.done = itertools.count(1), set()

    def name_of(self, who):
        if isinstance(who, Person):
            return f"the person {who.subject} of {who.issuer.name}"
        return self.held.get(who) or f"{who.user} of {self.world.estate_of(who)}"

    def new_name(self, kind):
        return f"{kind}-{next(self.numbers)}"

    def hold(self, credential, is_administrator=False):
        """Returns the name of the credential."""
        estate = self.world.estate_of(credential)
        self.held[credential] = f"{credential.kind} #{len(self.held) + 1} of {estate}"
        self.administrators += [credential] * is_administrator
        return self.held[credential]

    def note(self, who, text, *ways):
        self.steps.append(f"{self.name_of(who)} {text}")
        self.opened += ways

    def is_first(self, *change):
        """Whether he makes this change for the first time."""
        is_new = change not in self.done
        self.done.add(change)
        return is_new

    def pick(self, *kinds):
        """Returns one of his credentials of these kinds, or None."""
        found = [credential for credential in self.held if credential.kind in kinds]
        return self.rng.choice(found) if found else None

    def make_moves(self, moves, count):
        """Each move gets an administrator. It may find nothing to do, and then notes no step."""
        wanted = len(self.steps) + count
        while len(self.steps) < wanted:
            # The newer credentials are more likely, so that chains become long.
            ranks = range(1, len(self.administrators) + 1)
            [actor] = self.rng.choices(self.administrators, ranks)
            self.rng.choice(moves)(self, actor, self.world.estate_of(actor))

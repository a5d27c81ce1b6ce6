"""One incident from its seed to the verdict."""

import dataclasses
import pathlib
import random
import tempfile

from identity.intrusions import moves_credentials, moves_iam, moves_keys, moves_last
from identity.intrusions.beginnings import BEGINNINGS
from identity.intrusions.bystanders import Bystanders
from identity.intrusions.intruder import Intruder
from identity.intrusions.judge import Judge
from identity.intrusions.responder import Responder
from identity.intrusions.terminal import Terminal
from identity.intrusions.world import new_world

MOVES = 16
OF_LEAVER = moves_credentials.MOVES
OF_INTRUDER = [*OF_LEAVER * 2, *[moves_credentials.enter] * 7, *moves_iam.MOVES, *moves_keys.MOVES]


@dataclasses.dataclass
class Incident:
    """The judge's first look leaves audit records, which may help the commands. So an incident
    that `is_watched` can be repeated without that look, once its ways are known to work."""

    seed: int
    is_watched: bool = True
    steps: list = dataclasses.field(default_factory=list)
    commands: list = dataclasses.field(default_factory=list)
    ways_before: int = 0
    # Each has a kind and a description.
    mistakes: list = dataclasses.field(default_factory=list)

    @property
    def beginning(self):
        return BEGINNINGS[self.seed % len(BEGINNINGS)]

    def play(self, program=None):
        try:
            with tempfile.TemporaryDirectory(prefix="keystead-") as name:
                folder = pathlib.Path(name)
                with new_world(folder, program) as world:
                    self.play_in(world, Responder(Terminal(folder, world.nodes, program)))
        except Exception as error:
            error.add_note(str(self))
            raise
        return self

    def play_in(self, world, responder):
        rng = random.Random(self.seed)
        bystanders, intruder = Bystanders(world), Intruder(world, rng)
        judge = Judge(intruder)
        self.steps, self.commands = intruder.steps, responder.log

        report = self.beginning(intruder, bystanders)
        intruder.make_moves(OF_LEAVER if report.has_left else OF_INTRUDER, MOVES)
        self.steps += bystanders.go_on_working(rng)
        if self.is_watched:
            self.ways_before = len(judge.confirm_ways())
        assert not bystanders.losses()
        if not report.has_left:
            intruder.make_moves([moves_last.do_damage], rng.randrange(4))
        moves_last.hide(intruder)

        responder.respond(report, world.home.region, world.home.account)

        for way in judge.open_ways():
            self.mistakes.append((f"way in ({way.kind})", judge.describe(way)))
        self.mistakes += [("lost access", text) for text in bystanders.losses()]
        self.mistakes += [("failed command", line) for line in responder.failures]

    def __str__(self):
        look = "" if self.is_watched else ", without the judge's first look"
        sections = {
            "The intruder's steps": self.steps,
            "The commands that ran": self.commands,
            "The mistakes": [f"{kind}: {text}" for kind, text in self.mistakes],
        }
        lines = [f"Seed {self.seed} ({self.beginning.__name__}{look})"]
        for title, entries in sections.items():
            lines += [f"{title}:", *(f"  {entry}" for entry in entries)]
        return "\n".join(lines)

"""After the commands that Keystead prints, an intruder has no way in. Bystanders keep theirs."""

import collections
import importlib
import os

import pytest
from identity.intrusions.beginnings import BEGINNINGS
from identity.intrusions.incident import Incident
from support.plugins.sample import seed
from support.protos import generated  # noqa: F401
from support.releases import SIXTH

# The beginnings take turns, and the seed says which one is first.
WORLDS = int(os.environ.get("KEYSTEAD_WORLDS", len(BEGINNINGS)))


@pytest.fixture(scope="module", autouse=True)
def protos(generated):  # noqa: F811
    importlib.import_module("keystead.sts.v1.service_pb2")


def summarise(incident):
    kinds = dict(collections.Counter(kind for kind, _ in incident.mistakes))
    facts = f"{incident.ways_before} ways in" if incident.is_watched else "repeated"
    print(f"\nSeed {incident.seed}, {incident.beginning.__name__}, {facts}; mistakes: {kinds}")


def test_the_printed_commands_close_every_way_in():
    incident = Incident(seed()).play()
    if incident.mistakes:
        pytest.fail(str(incident), pytrace=False)


@pytest.mark.long
@pytest.mark.parametrize("offset", range(WORLDS))
def test_many_worlds(offset):
    incidents = [Incident(seed() + offset, is_watched) for is_watched in (True, False)]
    for incident in incidents:
        summarise(incident.play())
        if incident.mistakes:
            pytest.fail(str(incident), pytrace=False)
    assert incidents[0].steps == incidents[1].steps


@pytest.mark.long
@pytest.mark.release
def test_the_sixth_release_is_caught():
    kinds = set()
    for offset in range(WORLDS):
        incident = Incident(seed() + offset).play(SIXTH.program())
        summarise(incident)
        kinds.update(kind for kind, _ in incident.mistakes)
    ways = {"role session", "assumes", "decrypts with", "reads what is encrypted through"}
    assert kinds >= {"lost access", *(f"way in ({way})" for way in ways)}

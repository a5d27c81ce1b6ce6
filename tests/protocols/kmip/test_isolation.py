"""Generated requests of two clients, which name each other's objects. A model judges."""

import base64
import os
import random

import pytest
from kmip.core import enums
from protocols.kmip.kmip_site import enrol, site
from protocols.kmip.ttlv import Refusal, attribute, identifier, item, name

pytestmark = pytest.mark.core

REQUESTS = int(os.environ.get("KEYSTEAD_KMIP_REQUESTS", "500"))
COMPROMISE = item("REVOCATION_REASON_CODE", enums.RevocationReasonCode.KEY_COMPROMISE)
GCM = item("CRYPTOGRAPHIC_PARAMETERS", [item("BLOCK_CIPHER_MODE", enums.BlockCipherMode.GCM)])
FOREIGN_CALLS = {
    "GET": [],
    "GET_ATTRIBUTES": [],
    "GET_ATTRIBUTE_LIST": [],
    "ADD_ATTRIBUTE": [attribute("x-mark", "foreign")],
    "MODIFY_ATTRIBUTE": [name("foreign")],
    "DELETE_ATTRIBUTE": [item("ATTRIBUTE_NAME", "Name")],
    "ACTIVATE": [],
    "REVOKE": [item("REVOCATION_REASON", [COMPROMISE])],
    "DESTROY": [],
    "REKEY": [],
    "ENCRYPT": [GCM, item("DATA", b"a"), item("IV_COUNTER_NONCE", bytes(12))],
    "DECRYPT": [GCM, item("DATA", bytes(17)), item("IV_COUNTER_NONCE", bytes(12))],
}


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except Refusal as refusal:
        return str(refusal)


def step(choose, wire, own, foreign, secrets):
    """`own` and `foreign` map each identifier to the name and the bytes of its object."""
    kind, text = choose.random(), f"name-{choose.randrange(30)}"
    # The other client's use of a name must not matter.
    if any(text == its_name for its_name, _ in own.values()) and kind < 0.1:
        assert "this name" in outcome(wire.register, b"secret", name(text))
    elif kind < 0.1 or not own:
        secrets.append(secret := choose.randbytes(32))
        own[wire.register(secret, name(text))] = (text, secret)
    elif kind < 0.15:
        uid = wire.create(name(text := f"created-{len(secrets)}"))
        secrets.append(wire.get(uid))
        own[uid] = (text, secrets[-1])
    elif kind < 0.25:
        wire.call("DESTROY", identifier(uid := choose.choice(list(own))))
        del own[uid]
    elif kind < 0.45 or not foreign:
        assert set(wire.locate(name(text))) == {uid for uid, it in own.items() if it[0] == text}
    elif kind < 0.5:
        assert wire.locate(attribute("Unique Identifier", choose.choice(list(foreign)))) == []
    else:
        operation, rest = choose.choice(list(FOREIGN_CALLS.items()))
        ids = choose.choice(list(foreign)), "no such object"
        answers = [outcome(wire.call, operation, identifier(uid), *rest) for uid in ids]
        assert answers[0] == answers[1] and answers[0].startswith("ITEM_NOT_FOUND")


def test_no_client_reaches_the_objects_of_another_and_no_key_is_left_in_clear():
    choose, scopes, secrets = random.Random(83), [{}, {}], []
    with site(environment={"KEYSTEAD_LOG": "keystead=trace,info"}) as cluster:
        clients = [enrol(cluster.nodes[0], one) for one in ("first", "second")]
        wires = [[client.connect(node) for node in cluster.nodes] for client in clients]
        for _ in range(REQUESTS):
            who = choose.randrange(2)
            step(choose, choose.choice(wires[who]), scopes[who], scopes[1 - who], secrets)
        for [wire, *_], objects in zip(wires, scopes, strict=True):
            untouched = attribute("State", enums.State.PRE_ACTIVE)
            assert set(wire.locate()) == set(wire.locate(untouched)) == set(objects)
            assert wire.locate(attribute("x-mark", "foreign")) == []
            for uid, (text, secret) in objects.items():
                assert wire.get(uid) == secret and uid in wire.locate(name(text))
        written = [cluster.nodes[0].done("audit", "export").encode()]
        assert next(iter(scopes[0])).encode() in written[0]
        cluster.stop()
        written += [node.output().encode() for node in cluster.nodes]
        written += [file.read_bytes() for file in cluster.folder.rglob("*") if file.is_file()]
        for secret in choose.sample(secrets, min(len(secrets), 100)):
            for form in secret, secret.hex().encode(), base64.b64encode(secret)[:40]:
                assert not any(form in one for one in written)
        for node in cluster.nodes:
            node.process = None

"""Generated requests get the same status and the same shape of reply from OpenBao and Keystead."""

import collections
import os
import random

from support.vault_api import b64

REQUESTS = int(os.environ.get("KEYSTEAD_TRANSIT_REQUESTS", "1000"))
SEED = int(os.environ.get("KEYSTEAD_SEED", "1"))
KEYS = {"aes": {}, "aes.2": {}, "ec": {"type": "ecdsa-p256"}, "ed": {"type": "ed25519"}}
KEYS |= {"rsa": {"type": "rsa-2048"}, "mac": {"type": "hmac", "key_size": 32}}
MESSAGE, SIGNERS = b64(bytes(range(32))), ["ec", "ed", "rsa"]
DATA = [MESSAGE] * 6 + [b64(b"x"), b64(bytes(5000)), "", "not base64"]
# These must have equal values, and the other members equal types.
COMPARED = {"valid", "reference", "key_version", "latest_version", "name", "deletion_allowed"}


class Side:
    """A server, and a ciphertext, a signature or a MAC of each of its keys."""

    def __init__(self, vault):
        self.vault, self.made = vault, {}
        for name, options in KEYS.items():
            vault.write(f"keys/{name}", **options)
            route = "sign" if name in SIGNERS else "hmac" if name == "mac" else "encrypt"
            made = vault.write(f"{route}/{name}", plaintext=MESSAGE, input=MESSAGE)
            self.made[name] = next(value for value in made.values() if isinstance(value, str))
        vault.write("keys/aes/rotate")

    def request(self, rng):
        """Chooses alike for both sides, and avoids docs/reference/transit-differences.md."""
        pick = rng.choice
        is_batch = rng.random() < 0.3
        absent, cipher = [] if is_batch else ["absent"], pick(["aes"] * 6 + ["aes.2", "ec"])
        signer, maybe_absent = (
            pick(SIGNERS * 3 + absent + ["aes"] * len(absent)),
            pick([cipher] * 9 + absent),
        )

        def made(name):
            text = self.made.get(name, self.made["ec"])
            changed = text[:20] + ("B" if text[20] == "A" else "A") + text[21:]
            return pick([text] * 8 + [changed, text[9:], "vault:v1:!", "vault:vx:AAAA"])

        def one_or_batch(**makers):
            def item():
                return given(**{name: make() for name, make in makers.items()})

            if not is_batch:
                return item() | pick([{}] * 9 + [{"unknown": 1}])
            items = [item() | pick([{}, {"reference": "r"}]) for _ in range(pick([0, 1, 2, 3, 3]))]
            return {"batch_input": items}

        data, ciphertext, any_key = lambda: pick(DATA), lambda: made("aes"), pick([*KEYS, "absent"])
        version = given(key_version=pick([None] * 6 + [0, "0", "x"]))
        requests = [
            ("POST", f"encrypt/{cipher}", one_or_batch(plaintext=data) | version),
            ("PUT", f"decrypt/{maybe_absent}", one_or_batch(ciphertext=ciphertext)),
            ("POST", f"rewrap/{maybe_absent}", one_or_batch(ciphertext=ciphertext)),
            (
                "POST",
                f"datakey/{pick(['plaintext', 'wrapped', 'x'])}/{maybe_absent}",
                given(bits=pick([None, 128, "512", 100])),
            ),
            (
                "POST",
                f"sign/{signer}{pick(['', '', '/sha2-256', '/md5'])}",
                one_or_batch(input=data) | version,
            ),
            ("POST", f"verify/{signer}", one_or_batch(input=data, signature=lambda: made(signer))),
            ("POST", f"hmac/{pick(['mac'] * 9 + absent)}", one_or_batch(input=data)),
            ("POST", "verify/mac", one_or_batch(input=data, hmac=lambda: made("mac"))),
            (
                "POST",
                f"random{pick(['', '/8', '/all/8', '/0', '/x'])}",
                given(format=pick([None, "hex", "x"])),
            ),
            (pick(["GET", "GET", "DELETE"]), f"keys/{any_key}", None),
            ("POST", f"keys/new{rng.randrange(50)}", given(type=pick([None, "ed25519", "x"]))),
            pick(
                [
                    ("LIST", "keys", None),
                    ("GET", "keys?list=true", None),
                    ("GET", "encrypt/aes", None),
                ]
            ),
            (
                "POST",
                pick(
                    [
                        "encrypt/aes",
                        "decrypt/aes",
                        "verify/ec",
                        "nothing/aes",
                        "/absent/encrypt/aes",
                    ]
                ),
                {},
            ),
            ("POST", "encrypt/aes", pick([b"{", b"[]", b"7"])),
        ]
        return pick(requests)


def given(**members):
    return {name: value for name, value in members.items() if value is not None}


def shape(value, name=None):
    if name in ("errors", "warnings"):
        return bool(value)
    if isinstance(value, dict):
        return {name: shape(member, name) for name, member in value.items()}
    if isinstance(value, list):
        return [shape(item) for item in value]
    return value if name in COMPARED else type(value).__name__


def test_the_replies_are_alike(root, bao):
    sides, counts, differences = [Side(bao), Side(root)], collections.Counter(), {}
    for seed in range(SEED, SEED + REQUESTS):
        requests = [side.request(random.Random(seed)) for side in sides]
        theirs, ours = (side.vault.send(*it) for side, it in zip(sides, requests, strict=True))
        if requests[0][1] == "verify/mac":
            for result in theirs[1].get("data", {}).get("batch_results", []):
                result.setdefault("valid", False)
        counts[ours[0]] += 1
        if (theirs[0], shape(theirs[1])) != (ours[0], shape(ours[1])):
            kind = requests[0][1].split("/")[0], theirs[0], ours[0], "batch" in str(requests[0])
            differences.setdefault(kind, []).append((requests[0], theirs[1], ours[1]))
    print(f"{REQUESTS} requests from seed {SEED}, by status: {dict(counts)}")
    for kind, cases in sorted(differences.items()):
        print(kind, len(cases), *min(cases, key=lambda case: len(str(case))), sep="\n  ")
    assert not list(differences)
    assert min(counts[200], counts[400]) > REQUESTS / 5

"""Generated sequences of rotations, retirements, renewals and revocations have the same results in
OpenBao and in Keystead. They avoid what docs/reference/transit-differences.md names."""

import collections
import os
import random

from support.draws import draws
from support.vault_api import b64

SEQUENCES = int(os.environ.get("KEYSTEAD_TRANSIT_SEQUENCES", "100"))
SEED = int(os.environ.get("KEYSTEAD_SEED", "1"))
STEPS = 30
DATA, CONTEXT = b64(b"the data"), b64(b"a context")
KINDS = [{}, {"derived": True}, {"type": "chacha20-poly1305"}, {"type": "ed25519"}]
KINDS += [{"type": "ecdsa-p384"}, {"type": "hmac", "key_size": 32}]
SETTINGS = ["type", "derived", "latest_version", "min_decryption_version", "min_encryption_version"]


class Sequence:
    """One key and a tree of tokens at one server. The same seed makes the same choices."""

    def __init__(self, vault, seed):
        self.random, self.key = random.Random(seed), f"sequence-{seed}"
        self.kind = self.random.choice(KINDS)
        vault.write(f"keys/{self.key}", **self.kind)
        self.root, self.tokens, self.made = vault, [vault.child(ttl="1h")], []

    def step(self):
        """Returns what was asked, and the part of the reply that must agree."""
        actions = [self.produce, self.produce, self.check, self.check, self.check, self.rotate]
        actions += [self.configure, self.configure, self.read, self.create, self.renew, self.revoke]
        action = self.random.choice(actions)
        # Most calls use a token that cannot be revoked, so that they reach the key.
        vault = self.random.choice([self.root, self.root, self.random.choice(self.tokens)])
        return action.__name__, action(vault)

    def context(self):
        return self.random.choice([CONTEXT] * 5 + [None]) if "derived" in self.kind else None

    def produce(self, vault):
        signs = self.kind.get("type") in ("ed25519", "ecdsa-p384")
        usual = "sign" if signs else "hmac" if "key_size" in self.kind else "encrypt"
        route = self.random.choice([usual, usual, "hmac"])
        if route == "encrypt":
            body = {"plaintext": DATA, "context": self.context()}
        else:
            body = {"input": DATA, "key_version": self.random.choice([0, 0, 0, 1, 2, 3])}
        status, reply = vault.send("POST", f"{route}/{self.key}", body)
        if status != 200:
            return failure(status)
        name = {"encrypt": "ciphertext", "sign": "signature", "hmac": "hmac"}[route]
        self.made.append({name: reply["data"][name]})
        return route, reply["data"][name].split(":")[1]

    def check(self, vault):
        if not self.made:
            return None
        made = self.random.choice(self.made)
        if "ciphertext" in made:
            route, body = self.random.choice(["decrypt", "rewrap"]), {"context": self.context()}
        else:
            route, body = "verify", {"input": self.random.choice([DATA, DATA, CONTEXT])}
        status, reply = vault.send("POST", f"{route}/{self.key}", made | body)
        if status != 200:
            return failure(status)
        if route == "rewrap":
            self.made.append({"ciphertext": reply["data"]["ciphertext"]})
        return [reply["data"].get(name) for name in ("plaintext", "valid", "key_version")]

    def rotate(self, vault):
        return vault.status(f"keys/{self.key}/rotate")

    def configure(self, vault):
        names = self.random.sample(SETTINGS[3:], self.random.choice([1, 1, 2]))
        body = {name: self.random.randrange(4) for name in names}
        return body, failure(vault.status(f"keys/{self.key}/config", **body))

    def read(self, vault):
        status, reply = vault.send("GET", f"keys/{self.key}")
        if status != 200:
            return failure(status)
        return [reply["data"][name] for name in SETTINGS], sorted(reply["data"].get("keys", []))

    def create(self, _):
        body = {"ttl": self.random.choice(["10m", "5h"]), "renewable": self.random.random() < 0.8}
        body["explicit_max_ttl"] = self.random.choice(["0s", "2h"])
        status, reply = self.random.choice(self.tokens).send("POST", "/auth/token/create", body)
        if status == 200:
            self.tokens.append(self.root.with_token(reply["auth"]["client_token"]))
        return lease(status, reply)

    def renew(self, _):
        body = {"increment": self.random.choice([0, "20m", "3h"])}
        return lease(*self.random.choice(self.tokens).send("POST", "/auth/token/renew-self", body))

    def revoke(self, _):
        token = self.random.choice(self.tokens)
        if self.random.random() < 0.5:
            return token.status("/auth/token/revoke-self")
        return self.root.status("/auth/token/revoke", token=token.token)


def failure(status):
    """OpenBao answers some refusals with 500, and `config` with a body."""
    return "done" if status < 300 else "denied" if status == 403 else "refused"


def lease(status, reply):
    """Ten minutes are the smallest step between the lifetimes that a sequence can ask for."""
    if status != 200:
        return failure(status)
    return round(reply["auth"]["lease_duration"] / 600), reply["auth"]["renewable"]


def test_the_same_steps_succeed(root, bao):
    counts, differences = collections.Counter(), []

    def is_conclusive():
        rarest = min(counts["check", it] for it in ("done", "denied", "refused"))
        return bool(differences) or rarest > SEQUENCES / 20

    for number in draws(SEQUENCES, until=is_conclusive):
        seed = SEED + number
        theirs, ours, history = Sequence(bao, seed), Sequence(root, seed), []
        for _ in range(STEPS):
            expected, got = theirs.step(), ours.step()
            if expected != got:
                differences.append(
                    f"seed {seed}, {ours.kind}: {expected} != {got} after {history[-6:]}"
                )
                break
            history.append(got)
            counts[
                got[0], next((it for it in ("denied", "refused") if it in str(got)), "done")
            ] += 1
    print(f"{number + 1} sequences from seed {SEED}: {dict(sorted(counts.items()))}")
    assert not differences, f"{len(differences)} differ:\n" + "\n".join(differences[:12])

"""What release 0.4.0 added to the stored data. The functions take the World of freeze.py."""

import datetime
import itertools
import json
import subprocess
import time

from data import answers
from data.additions import MESSAGE
from data.answers import exports, policy
from support.node import clean_environment
from support.vault_api import Vault, b64, openbao

# The directory to which the node archives its changes.
ARCHIVE = "archive"
DATA = b64(MESSAGE)
# A JSON object becomes the encryption context, and any other context is hashed.
BINDINGS = [
    {"context": b64(b'{"tenant":"a"}')},
    {"context": b64(b"any bytes"), "associated_data": b64(b"a header")},
]
VAULT_KEYS = {
    "vault.plain": {"type": "aes256-gcm96"},
    "vault.derived": {"type": "aes128-gcm96", "derived": True},
    "vault.convergent": {
        "type": "chacha20-poly1305",
        "derived": True,
        "convergent_encryption": True,
    },
    "vault.extended": {"type": "xchacha20-poly1305"},
}


def settings(folder, account):
    """Returns the sections for the transit API and a strict archive, and creates their folders."""
    scheduled, archive = folder / "scheduled", folder / ARCHIVE
    for directory in scheduled, archive:
        directory.mkdir(exist_ok=True)
    # The cluster records this path, which must be absolute, and must tell nothing of the machine.
    backup = {"folder": str(scheduled), "archive_to": [f"/proc/self/cwd/{ARCHIVE}"]}
    backup |= {"archive": True, "archive_before_use": True}
    return {"transit": {"account": account}, "backup": backup}


def run_as(world, caller, *arguments, **variables):
    """Runs a command for clients, and returns its output."""
    variables |= world.callers[caller] | {"AWS_REGION": world.kms.meta.region_name}
    command = [world.program, *arguments, "--endpoint-url", world.kms.meta.endpoint_url]
    return subprocess.check_output(command, env=clean_environment(**variables), text=True)


def add_user(world, name, actions):
    world.iam.create_user(UserName=name)
    document = policy("Allow", actions, "*")
    world.iam.put_user_policy(UserName=name, PolicyName="keys", PolicyDocument=document)
    world.callers[name] = exports(world.iam.create_access_key(UserName=name)["AccessKey"])


def use_transit(world):
    """Returns a lasting token, and for each key the items that it decrypts or verifies."""
    add_user(world, "gateway", "kms:*")
    token = run_as(world, "gateway", "token", "--lasting").strip()
    transit = Vault(world.kms.meta.endpoint_url, token)
    transit.write("keys/own")
    ciphertexts = migrate_from_vault(world) | {"own": []}
    for name, items in ciphertexts.items():
        needs_context = VAULT_KEYS.get(name, {}).get("derived")
        bindings = BINDINGS if needs_context else [{}, *BINDINGS]
        items += encrypt_with_two_versions(transit, name, bindings)
    transit.write("keys/signing", type="ecdsa-p256")
    transit.write("keys/mac", type="hmac", key_size=32)
    signatures = {
        "signing": {"signature": transit.write("sign/signing", input=DATA)["signature"]},
        "mac": {"hmac": transit.write("hmac/mac", input=DATA)["hmac"]},
    }
    return {"token": token, "ciphertexts": ciphertexts, "signatures": signatures}


def encrypt_with_two_versions(vault, name, bindings):
    def encrypt(binding):
        made = vault.write(f"encrypt/{name}", plaintext=DATA, **binding)
        return binding | {"ciphertext": made["ciphertext"]}

    earlier = list(map(encrypt, bindings))
    vault.write(f"keys/{name}/rotate")
    return earlier + list(map(encrypt, bindings))


def migrate_from_vault(world):
    """Moves keys from a real OpenBao. Returns the ciphertexts that they made there."""
    ciphertexts = {}
    with openbao(world.folder) as bao:
        for name, options in VAULT_KEYS.items():
            bao.write(f"keys/{name}", exportable=True, **options)
            ciphertexts[name] = encrypt_with_two_versions(bao, name, BINDINGS)
        source = "--from", bao.address, "--from-transit", "transit", "--give-up-convergence"
        run_as(world, "root", "migrate", *source, "--yes", VAULT_TOKEN=bao.token)
    return ciphertexts


def count_uses(world):
    """Returns a key that nothing else uses, and the rows of `key usage` for it."""
    add_user(world, "counted", "kms:Encrypt")
    key = world.kms.create_key()["KeyMetadata"]["KeyId"]
    for caller, _ in itertools.product(["root", "counted"], range(3)):
        kms = world.client("kms", caller)
        blob = kms.encrypt(KeyId=key, Plaintext=MESSAGE)["CiphertextBlob"]
        # The user is denied, which counts as a failure.
        answers.ask(kms, "decrypt", {"CiphertextBlob": blob})
    # A node reports its counts when it stops.
    world.restart()
    printed = run_as(world, "root", "key", "usage", key, "--output", "json")
    return {"key": key, "rows": json.loads(printed)["Usage"]}


def mark_time(world):
    """Returns a time between two changes, and the keys that exist at that time."""
    time.sleep(1.5)
    now = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    time.sleep(1.5)
    return {"time": now, "keys": world.kms.list_keys()["Keys"]}

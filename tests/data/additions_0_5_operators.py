"""What release 0.5.0 stores about operators: a recovery kit, profiles, exclusions and dual control.
The functions take the World of freeze.py."""

import json
import shutil
import subprocess

from data import machine_secrets
from data.additions_0_3 import PASSPHRASE
from data.additions_0_4 import add_user
from support.audit_answers import shifted
from support.remote_operators import REQUEST_ID

# The directory with all that `cluster prepare` wrote, and with the node's files for TLS.
PREPARED = "prepared"
KIT = f"{PREPARED}/prod/recovery-kit.txt"
ADMIN_PORT = 29473
PEOPLE = {"alice": "--operator", "bob": "--operator", "carol": "--reader", "dave": "--operator"}
# A certificate that a command issues with these variables is due for renewal.
EARLIER = shifted(-40 * 24 * 3600)


def prepare(world):
    """Writes a kit with the node's seal file and one of its access keys, and the profiles.
    Returns the section with which the node admits those operators."""

    def run(name, *options, typed=(), **variables):
        lines = "\n".join([PASSPHRASE, *typed, ""])
        world.run("cluster", "prepare", f"{PREPARED}/{name}", *options, input=lines, **variables)

    (folder := world.folder / PREPARED).mkdir()
    add_user(world, "admin", "*")
    site = f"--region={world.kms.meta.region_name}", f"--account={world.account}"
    buckets = "--backups=s3://backups", "--audit=s3://audit", "--s3-endpoint=https://s3.example"
    store_key = "STORAGE", "secret of the store"
    run("first", *site, "--machines=localhost", *buckets, typed=store_key, **EARLIER)
    secrets = "--seal-file=seal.key", "--replace=admin-key"
    first_kit = f"--kit={PREPARED}/first/recovery-kit.txt"
    run("prod", first_kit, *secrets, typed=world.callers["admin"].values(), **EARLIER)
    shutil.rmtree(folder / "first")
    run("drill", "--kit", KIT, "--drill=drill.example", typed=["DRILL", "secret of the drill"])
    for name, role in PEOPLE.items():
        run(name, "--kit", KIT, role, name)

    machine = folder / "prod/machines/localhost"
    decrypted = machine_secrets.read(machine / "secrets.enc", PASSPHRASE)
    shutil.copy(machine / "tls.crt", folder)
    (folder / "tls.key").touch(0o600)
    (folder / "tls.key").write_text(decrypted["tls_key"])
    (folder / "operators.pem").write_text(decrypted["operator_ca"])
    return {
        "listen": f"127.0.0.1:{ADMIN_PORT}",
        "certificate": f"{PREPARED}/tls.crt",
        "key": f"{PREPARED}/tls.key",
        "client_ca": f"{PREPARED}/operators.pem",
    }


def profile(name):
    return f"--profile={PREPARED}/{name}", f"--address=localhost:{ADMIN_PORT}"


def request(world, command, shares):
    """Alice asks for an approval, and gets these shares. Returns the id of her request."""
    line = [world.program, *command, *profile("alice")]
    refused = subprocess.run(line, cwd=world.folder, capture_output=True, text=True)
    found = REQUEST_ID.search(refused.stderr)
    assert found, refused.stderr
    for holder, share in zip(["bob", "alice"], shares, strict=False):
        world.run("dual-control", "approve", found[1], *profile(holder), input=share)
    return found[1]


def limit_operators(world, shares):
    """Excludes Dave, turns dual control on, and leaves a request that has only the first share."""
    world.run("operator", "exclude", "dave", *profile("alice"))
    request(world, ["dual-control", "on"], shares)
    world.run("dual-control", "on", *profile("alice"))
    command = ["account", "create", "999988887777"]
    return {
        "command": command,
        "request": request(world, command, shares[:1]),
        "status": json.loads(world.run("dual-control", "status", "--output=json")),
    }

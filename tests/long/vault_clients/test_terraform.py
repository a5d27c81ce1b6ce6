"""Terraform's Vault provider, with its default settings, finds nothing to change a second time."""

import itertools
import json
import os
import pathlib
import subprocess

from support.node import clean_environment
from support.vault_api import b64, migrate, openbao

CIPHERS = ["aes256-gcm96", "aes128-gcm96", "chacha20-poly1305"]
SIGNERS = ["ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "ed25519", "rsa-2048", "rsa-3072", "rsa-4096"]
DATA = b64(b"the data")


def combinations(others):
    """Every combination of settings that Keystead accepts, for these types besides the ciphers."""
    keys = [
        {"type": kind, "derived": derived, "auto_rotate_period": period}
        for kind, derived, period in itertools.product(CIPHERS, [False, True], [0, 86400, 7776000])
    ]
    keys += [{"type": kind} | ({"key_size": 32} if kind == "hmac" else {}) for kind in others]
    later = itertools.product(keys, [False, True], [0, 1])
    return {
        f"k{number}": key | {"deletion_allowed": deletable, "min_encryption_version": minimum}
        for number, (key, deletable, minimum) in enumerate(later)
    }


class Terraform:
    def __init__(self, folder):
        self.folder = folder

    def declare(self, keys):
        mount = {"path": "transit", "type": "transit", "description": "for the tests"}
        backend = {"backend": "${vault_mount.transit.path}"}
        resources = {
            "vault_mount": {"transit": mount | {"max_lease_ttl_seconds": 86400}},
            "vault_transit_secret_backend_key": {
                name: backend | {"name": name} | settings for name, settings in keys.items()
            },
        }
        providers = {"required_providers": {"vault": {"source": "hashicorp/vault"}}}
        (self.folder / "main.tf.json").write_text(
            json.dumps({"terraform": providers, "resource": resources})
        )

    def run(self, vault, *arguments):
        shell = clean_environment(
            HOME=str(self.folder),
            VAULT_ADDR=vault.address,
            VAULT_TOKEN=vault.token,
            CHECKPOINT_DISABLE="1",
        )
        command = ["terraform", *arguments, "-no-color"]
        done = subprocess.run(command, cwd=self.folder, env=shell, capture_output=True, text=True)
        assert done.returncode == 0, (done.stdout + done.stderr)[-3000:]

    def apply(self, vault, keys):
        self.declare(keys)
        plugins = pathlib.Path(os.environ["TERRAFORM_PREFIX"], "plugins")
        self.run(vault, "init", f"-plugin-dir={plugins}")
        self.run(vault, "apply", "-auto-approve")

    def expect_no_change(self, vault):
        self.run(vault, "plan", "-detailed-exitcode")


def test_the_second_plan_is_empty(root, tmp_path):
    keys, terraform = combinations([*SIGNERS, "hmac"]), Terraform(tmp_path)
    terraform.apply(root, keys)
    terraform.expect_no_change(root)
    print(f"{len(keys)} combinations")

    derived = next(name for name, key in keys.items() if key.get("derived"))
    encrypted = root.write(f"encrypt/{derived}", plaintext=DATA, context=DATA)
    terraform.apply(root, keys)
    assert root.write(f"decrypt/{derived}", context=DATA, **encrypted)["plaintext"] == DATA

    root.write(f"keys/{derived}/rotate")
    retired = {"min_decryption_version": 2, "min_encryption_version": 2}
    keys = {name: key | {"deletion_allowed": True} for name, key in keys.items()}
    terraform.apply(root, keys | {derived: keys[derived] | retired})
    terraform.expect_no_change(root)
    assert "too old" in root.error(f"decrypt/{derived}", context=DATA, **encrypted)
    terraform.run(root, "destroy", "-auto-approve")
    assert root.send("LIST", "keys")[0] == 404


def test_the_first_plan_after_a_move_is_empty(node, root, tmp_path):
    # Each move of a key takes a new key of RSA, so these are a part of the combinations.
    keys = dict(list(combinations(["ecdsa-p384", "ed25519", "rsa-2048"]).items())[::5])
    keys["convergent"] = {"derived": True, "convergent_encryption": True}
    terraform = Terraform(tmp_path)
    with openbao(tmp_path) as bao:
        bao.send("DELETE", "/sys/mounts/transit")
        terraform.apply(bao, keys)
        bao.write("keys/k0/rotate")
        keys["k0"] |= {"min_decryption_version": 2}
        terraform.apply(bao, keys)
        for name in keys:
            bao.write(f"keys/{name}/config", exportable=True)
        settings = {"description": "for the tests", "config": {"max_lease_ttl": "24h"}}
        root.write("/sys/mounts/transit", type="transit", **settings)
        done = migrate(bao, node.shell(), "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
    terraform.expect_no_change(root)
    print(f"{len(keys)} moved keys")

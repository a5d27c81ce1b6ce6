"""What release 0.6.0 stores about certificates: issuers, renewals, and those that were revoked.
The functions take the World of freeze.py."""

import subprocess

from data import machine_secrets
from data.additions_0_3 import PASSPHRASE
from data.additions_0_4 import add_user
from data.additions_0_5_operators import EARLIER, KIT, PREPARED, profile
from data.additions_0_6 import revoke
from support.certificates import DAY, Authority
from support.node import eventually
from support.vault_api import Vault

# The directory with the certificates of users, and with their CA.
CALLERS = "callers"
RENEWED_CERTIFICATE = "data/tls-renewed.crt"
# The user of each certificate.
HOLDERS = {"kept": "holder", "stolen": "holder", "of-leaver": "leaver"}
PATIENCE_SECONDS = 60


def tls_settings(folder, account):
    """Returns the sections with which a node renews its certificate, and admits the users."""
    files = {"certificate": f"{folder}/{PREPARED}/tls.crt", "key": f"{folder}/{PREPARED}/tls.key"}
    return {
        "tls": files | {"renew": True},
        "client_ca": [{"file": f"{folder}/{CALLERS}/ca.pem", "accounts": [account]}],
    }


def files_of(folder, name):
    return folder / CALLERS / f"{name}.crt", folder / CALLERS / f"{name}.key"


def prepare_tls(world):
    """Issues the users' certificates, and hands the machine's issuer over, as `cluster install`
    does."""
    (world.folder / CALLERS).mkdir()
    authority = Authority("callers", ends=365 * DAY)
    (world.folder / CALLERS / "ca.pem").write_bytes(authority.pem)
    for user in sorted(set(HOLDERS.values())):
        add_user(world, user, "kms:*")
    for name, user in HOLDERS.items():
        arn = f"arn:aws:iam::{world.account}:user/{user}"
        authority.issue(uris=[arn], ends=365 * DAY).write(*files_of(world.folder, name))

    machine = world.folder / PREPARED / "prod/machines/localhost"
    issuer = machine_secrets.read(machine / "secrets.enc", PASSPHRASE)["issuer"]
    (world.folder / "data/tls-issuer.pem").write_text(issuer + (machine / "tls.crt").read_text())


def use_tls(world):
    """The node must have `tls_settings`. Returns the chain that it has renewed."""
    renewed = world.folder / RENEWED_CERTIFICATE
    eventually(renewed.exists, PATIENCE_SECONDS, lambda: "the node has renewed nothing")
    endpoint = world.kms.meta.endpoint_url.replace("http://127.0.0.1", "https://localhost")
    authority = world.folder / PREPARED / "prod/admin/ca.pem"
    for name in HOLDERS:
        certificate, key = files_of(world.folder, name)
        Vault(endpoint, "", authority, cert_file=certificate, key_file=key).auth("cert/login")
    stolen, _ = files_of(world.folder, "stolen")
    revoke(world, "--certificate", stolen)
    revoke(world, "--user", "leaver")
    return renewed.read_text()


def renew_operators(world):
    """Writes three profiles that are due. Erin's and Grace's are renewed, and Frank's is not used.
    Then Grace's first certificate is revoked, which also ends its renewal."""
    world.run("operator", "renewal", "on")
    for name in "erin", "frank", "grace":
        options = f"{PREPARED}/{name}", "--kit", KIT, "--operator", name
        world.run("cluster", "prepare", *options, input=f"{PASSPHRASE}\n", **EARLIER)
    for name in "erin", "grace":
        renew_profile(world, name)
    first = f"{PREPARED}/grace/operator-first.crt"
    world.run("credentials", "revoke", "--certificate", first, "--yes")


def renew_profile(world, name):
    certificate = world.folder / PREPARED / name / "operator.crt"
    first = certificate.read_text()

    def is_renewed():
        command = [world.program, "status", *profile(name)]
        subprocess.run(command, cwd=world.folder, check=True, stdout=subprocess.DEVNULL)
        return certificate.read_text() != first

    eventually(is_renewed, PATIENCE_SECONDS, lambda: f"the profile of {name} is not renewed")

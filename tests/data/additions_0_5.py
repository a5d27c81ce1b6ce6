"""What release 0.5.0 stores for clients of KMIP, KV, Tang and the transit API.
The functions take the World of freeze.py."""

import json

from data.additions import MESSAGE
from data.additions_0_4 import DATA, run_as
from data.additions_0_5_operators import PREPARED
from kmip.core.enums import RevocationReasonCode
from protocols.kmip import ttlv
from protocols.kmip.kmip_site import Client
from protocols.tang.tang_site import listening, thumbprint
from support.node import clean_environment
from support.vault_api import Vault, openbao

# The directory with the certificates of KMIP clients.
KMIP = "kmip"
KMIP_PORT, TANG_PORT = 29475, 29476
LISTINGS = [
    "kmip list",
    "stored-key list alias/kmip/array",
    "stored-key list alias/kv-mount/database",
    "tang list",
    "tang show web",
]


def kmip_settings(account):
    tls = {"certificate": f"{PREPARED}/tls.crt", "key": f"{PREPARED}/tls.key"}
    return tls | {"listen": f"127.0.0.1:{KMIP_PORT}", "account": account}


def add_keys(world, token):
    """`token` is a lasting token that may do everything in the transit API."""
    vault = Vault(world.kms.meta.endpoint_url, token)
    return {
        "kmip": use_kmip(world),
        "kv": use_kv(world),
        "tang": use_tang(world),
        "mount": use_mount(vault),
        "retired": retire_a_version_from_vault(world, vault),
        "listings": {
            line: json.loads(run_as(world, "root", *line.split(), "--output=json"))
            for line in LISTINGS
        },
    }


def use_kmip(world):
    """Returns each object by its name. The client `former` loses its certificate."""
    (folder := world.folder / KMIP).mkdir()
    authority = str(world.folder / PREPARED / "prod/admin/ca.pem")
    for name, *options in ["array"], ["former", "--key=alias/kmip/array"]:
        run_as(world, "root", "kmip", "enrol", name, "--out", folder / name, *options)
    run_as(world, "root", "kmip", "remove", "former", "--yes")
    certificate, key, _ = Client("array", folder / "array").files
    with ttlv.Connection(KMIP_PORT, certificate, key, authority) as wire:
        names = "new", "active", "compromised", "destroyed"
        ids = {name: wire.create(ttlv.name(name)) for name in names}
        ids["secret"] = wire.register(MESSAGE, ttlv.name("secret"), ttlv.attribute("x-disk", "7"))
        objects = {name: {"id": uid, "material": wire.get(uid)} for name, uid in ids.items()}
        wire.call("ACTIVATE", ttlv.identifier(ids["active"]))
        code = ttlv.item("REVOCATION_REASON_CODE", RevocationReasonCode.KEY_COMPROMISE)
        reason = ttlv.item("REVOCATION_REASON", [code])
        wire.call("REVOKE", ttlv.identifier(ids["compromised"]), reason)
        wire.call("DESTROY", ttlv.identifier(ids.pop("destroyed")))
        for name, uid in ids.items():
            attributes = wire.call("GET_ATTRIBUTES", ttlv.identifier(uid)).value
            objects[name]["attributes"] = [attribute.encode() for attribute in attributes]
    return objects


def use_kv(world):
    """Writes three versions of a path, and destroys the second."""
    token = run_as(world, "root", "kv", "enrol", "database").split("VAULT_TOKEN=")[1].strip()
    vault = Vault(world.kms.meta.endpoint_url, token)
    for value in "abc":
        vault.write("/database/data/keys/1", data={"key": value})
    second = "alias/kv-mount/database", "keys/1?version=2"
    run_as(world, "root", "stored-key", "destroy", *second, "--yes")
    paths = "/database/data/keys/1", "/database/data/keys/1?version=1"
    return {"token": token, "reads": {path: vault.read(path) for path in paths}}


def use_tang(world):
    """Returns the gateway's answers for an older key and the current one, by their thumbprints."""
    command = [world.program, "tang", "serve", f"--listen=127.0.0.1:{TANG_PORT}"]
    command += ["--endpoint-url", world.kms.meta.endpoint_url]
    shell = clean_environment(**world.callers["root"], AWS_REGION=world.kms.meta.region_name)
    run_as(world, "root", "tang", "enrol", "web", "--url=http://tang.example")
    run_as(world, "root", "tang", "allow", "web", "--from=127.0.0.1")
    answers = {}
    for is_rotated in False, True:
        if is_rotated:
            run_as(world, "root", "tang", "rotate", "web")
        with listening(command, TANG_PORT, world.folder / "gateway.log", shell) as gateway:
            key = thumbprint(gateway.of("web").advertised())
            answers[key] = gateway.of("web").recover(key).json()
    return answers


def use_mount(vault):
    """Declares a mount whose keys have two versions. The first one no longer decrypts."""
    config = {"max_lease_ttl": "1h"}
    vault.write("/sys/mounts/team", type="transit", description="declared", config=config)
    vault.write("/team/keys/orders", derived=True, auto_rotate_period="48h")
    vault.write("/team/keys/signing", type="ed25519")
    ciphertexts, signatures = [], []
    for is_rotated in False, True:
        if is_rotated:
            vault.write("/team/keys/orders/rotate")
            vault.write("/team/keys/signing/rotate")
        made = vault.write("/team/encrypt/orders", plaintext=DATA, context=DATA)
        ciphertexts.append({"ciphertext": made["ciphertext"], "context": DATA})
        signatures.append(vault.write("/team/sign/signing", input=DATA)["signature"])
    vault.write("/team/keys/orders/config", min_decryption_version=2)
    paths = "/sys/mounts", "/team/keys/orders", "/team/keys/signing"
    reads = {path: vault.read(path) for path in paths}
    return {"ciphertexts": ciphertexts, "signatures": signatures, "reads": reads}


def retire_a_version_from_vault(world, vault):
    """Returns a ciphertext of that version."""
    with openbao(world.folder) as bao:
        bao.write("keys/vault.retired", exportable=True)
        ciphertext = bao.write("encrypt/vault.retired", plaintext=DATA)["ciphertext"]
        source = "--from", bao.address, "--from-transit", "transit"
        run_as(world, "root", "migrate", *source, "--yes", VAULT_TOKEN=bao.token)
    vault.write("keys/vault.retired/migration/retire", versions=[1])
    return ciphertext


def issue_tokens(world):
    """Returns a renewed login, its child and a revoked login, and what the first two look up."""
    vault = Vault(world.kms.meta.endpoint_url, "")
    key, secret = world.callers["gateway"].values()

    def log_in():
        auth = vault.auth("approle/login", role_id=key, secret_id=secret)
        return vault.with_token(auth["client_token"])

    login, revoked = log_in(), log_in()
    login.auth("token/renew-self", increment="48h")
    revoked.write("/auth/token/revoke-self")
    child = login.child(ttl="24h", display_name="job", meta={"team": "red"})
    lookups = {one.token: one.read("/auth/token/lookup-self") for one in (login, child)}
    for lookup in lookups.values():
        del lookup["ttl"]
    tokens = {"login": login.token, "child": child.token, "revoked": revoked.token}
    return tokens | {"lookups": lookups}

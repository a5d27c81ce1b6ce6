"""What release 0.3.0 added to the stored data. The functions take the World of freeze.py."""

import json
import os
import random
import subprocess

from data.additions import MESSAGE
from data.answers import exports, policy
from support.oidc import AUDIENCE, SUBJECT, Issuer

ISSUER = Issuer("https://claims.example.com")
PASSPHRASE = "the passphrase of the archive"
CONTEXT = "purpose=archive"
# The directories of the archive: what an auditor keeps, and the encrypted files.
AUDITOR, FILES = "auditor", "files"
# Two frames of 64 KiB, and a shorter last one.
PLAINTEXT_BYTES = 140_000


def plaintext(length):
    return random.Random(length).randbytes(length)


def issuer_settings(folder):
    """Writes the issuer's keys, and returns the table that tells a node where they are."""
    (folder / "jwks.json").write_text(ISSUER.jwks())
    return {"oidc.issuer": [{"url": ISSUER.url, "jwks_file": "jwks.json"}]}


def add_pbkdf2_seal(world):
    """Only a node that refuses Argon2id chooses PBKDF2. Returns the passphrase."""
    world.restart(KEYSTEAD_FIPS_REFUSE_UNAPPROVED="true")
    world.run("seal", "add", "--passphrase", input=PASSPHRASE)
    world.restart()
    return PASSPHRASE


def keep_claims(world):
    """A role's policy with ForAllValues, and two sessions that it tells apart by their claims."""
    iam = world.iam
    provider = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])
    federated = {"Federated": provider["OpenIDConnectProviderArn"]}
    trust = policy("Allow", "sts:AssumeRoleWithWebIdentity", Principal=federated)
    role = iam.create_role(RoleName="claimed", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    condition = {
        "StringEquals": {f"{ISSUER.name}:sub": SUBJECT},
        "ForAllValues:StringEquals": {"kms:EncryptionContext:tenant": ["a", "b"]},
    }
    document = policy("Allow", "kms:Decrypt", "*", Condition=condition)
    iam.put_role_policy(RoleName="claimed", PolicyName="subject", PolicyDocument=document)
    key = world.kms.create_key()["KeyMetadata"]["KeyId"]
    for caller, subject in ("allowed web session", SUBJECT), ("other web session", "other"):
        session = world.client("sts").assume_role_with_web_identity(
            RoleArn=role, RoleSessionName="web", WebIdentityToken=ISSUER.token(sub=subject)
        )
        world.callers[caller] = exports(session["Credentials"])
        for tenant in "ac":
            context = {"EncryptionContext": {"tenant": tenant}}
            blob = world.kms.encrypt(KeyId=key, Plaintext=MESSAGE, **context)["CiphertextBlob"]
            world.ask("decrypt", caller, CiphertextBlob=blob, **context)


def encrypt_files(world):
    """Returns the length of each file's plaintext, by the file's name."""
    one, other = (world.kms.create_key()["KeyMetadata"]["Arn"] for _ in range(2))
    kinds = {
        "frames": (PLAINTEXT_BYTES, ["--key", one]),
        "signed": (100, ["--key", one, "--key", other, "--sign"]),
        "empty": (0, ["--key", other]),
    }
    caller = world.callers["root"] | {"AWS_REGION": world.kms.meta.region_name}
    (world.folder / FILES).mkdir()
    for name, (length, options) in kinds.items():
        command = [world.program, "encrypt", *options, "--context", CONTEXT]
        command += ["--endpoint-url", world.kms.meta.endpoint_url]
        command += ["--out", world.folder / FILES / f"{name}.encrypted"]
        subprocess.run(command, input=plaintext(length), env=os.environ | caller, check=True)
    return {f"{name}.encrypted": length for name, (length, _) in kinds.items()}


def audit(world):
    """Keeps the verifier key, the checkpoints, and proofs of a change and of a request.

    Returns the event id that each proof is about, by the file's name.
    """
    folder, proofs = world.folder / AUDITOR, {}
    folder.mkdir()
    for operation in ("ScheduleKeyDeletion", "Decrypt"):
        record = world.run("audit", "export", "--operation", operation).splitlines()[0]
        proofs[f"{operation}.proof"] = event = json.loads(record)["eventID"]
        (folder / f"{operation}.proof").write_text(world.run("audit", "prove", event))
    (folder / "verifier.key").write_text(world.run("audit", "key"))
    (folder / "checkpoints").write_text(world.run("audit", "checkpoints", "--node", "node"))
    return proofs


def export_trail(world):
    """Keeps all records of the stopped node, as the release reads them."""
    records = world.run("audit", "export", "--directory", "audit.json.d")
    (world.folder / AUDITOR / "records.jsonl").write_text(records)

#!/usr/bin/env python3
"""Lets a released program write a data folder and a backup, and packs them: freeze.py PROGRAM NAME.

Needs SoftHSM, libfaketime, `bao`, the packages of tests/requirements.txt, and tests/ and fuzz/ in
PYTHONPATH.
"""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile
import tempfile
import time

from data import additions
from data import additions_0_3
from data import additions_0_4
from data import additions_0_5
from data import additions_0_5_operators
from data import additions_0_6
from data import additions_0_6_certificates
from data import answers
from data import identities
from data.additions import MESSAGE
from data.additions_0_3 import AUDITOR, FILES
from data.additions_0_4 import ARCHIVE
from data.additions_0_5 import KMIP
from data.additions_0_5_operators import PREPARED
from data.additions_0_6 import CREDENTIALS_FILE, RECORD_FILE, SIGN_IN
from data.additions_0_6_certificates import CALLERS
from data.backends import TOKENS, Backends
from botocore.exceptions import BotoCoreError, ClientError
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_public_key,
)

HERE = pathlib.Path(__file__).resolve().parent
REGION, ACCOUNT, PORT = "eu-central-1", "111122223333", 29470
# The region that shares keys with the one whose folder is packed.
PEER, PEER_PORT = "eu-west-1", 29480
SERVICE = "s3.amazonaws.com"
BACKUP = "backup.keystead"
PACKED = ("data", "seal.key", "keystead.toml", "expected.json", BACKUP, TOKENS)
PACKED += ("audit.json", "audit.json.d", AUDITOR, FILES, ARCHIVE, KMIP, PREPARED)
PACKED += (CALLERS, SIGN_IN)
CONFIGURATION = """\
region = "{region}"
name = "node"
data_dir = "data"
[listen]
clients = "127.0.0.1:{port}"
operations = "127.0.0.1:{operations}"
regions = "127.0.0.1:{regions}"
[seal]
path = "seal.key"
[audit]
path = "audit.json"
[keys]
erase_within = "4s"
use_interval = "1s"
"""
# A key of each kind, and the algorithm that it is used with.
KINDS = [
    *((f"RSA_{size}", "ENCRYPT_DECRYPT", "RSAES_OAEP_SHA_256") for size in (2048, 3072, 4096)),
    *((f"RSA_{size}", "SIGN_VERIFY", "RSASSA_PSS_SHA_256") for size in (2048, 3072, 4096)),
    ("ECC_NIST_P256", "SIGN_VERIFY", "ECDSA_SHA_256"),
    ("ECC_NIST_P384", "SIGN_VERIFY", "ECDSA_SHA_384"),
    ("ECC_NIST_P521", "SIGN_VERIFY", "ECDSA_SHA_512"),
    ("ECC_SECG_P256K1", "SIGN_VERIFY", "ECDSA_SHA_256"),
    ("ECC_NIST_EDWARDS25519", "SIGN_VERIFY", "ED25519_SHA_512"),
    *((f"ML_DSA_{size}", "SIGN_VERIFY", "ML_DSA_SHAKE_256") for size in (44, 65, 87)),
    *((f"HMAC_{size}", "GENERATE_VERIFY_MAC", f"HMAC_SHA_{size}") for size in (224, 256, 384, 512)),
    *((f"ECC_NIST_P{size}", "KEY_AGREEMENT", "ECDH") for size in (256, 384, 521)),
    *((f"ML_KEM_{size}", "ENCAPSULATE_DECAPSULATE", "ML_KEM") for size in (512, 768, 1024)),
]
CURVES = {
    "ECC_NIST_P256": ec.SECP256R1,
    "ECC_NIST_P384": ec.SECP384R1,
    "ECC_NIST_P521": ec.SECP521R1,
}


class World:
    """A node with some of everything, and the questions whose answers are kept."""

    def __init__(self, program, folder):
        self.program, self.folder, self.account = program, folder, ACCOUNT
        self.callers, self.questions = {}, []
        self.backends = Backends(folder, REGION)
        self.backends.create_token()
        os.environ |= self.backends.environment
        tables = self.backends.settings | additions_0_3.issuer_settings(folder)
        tables |= additions_0_4.settings(folder, ACCOUNT)
        self.provider, issuer = additions_0_6.start_provider(folder)
        tables["oidc.issuer"].append(issuer)
        self.callers["root"], self.node = start(program, folder, REGION, PORT, tables)
        self.kms, self.iam = self.client("kms"), self.client("iam")
        await_service(self.kms)

    def client(self, service, caller="root"):
        return client(service, self.callers[caller])

    def run(self, *arguments, input=None, **variables):
        return run(self.program, self.folder, *arguments, input=input, **variables)

    def stop(self):
        self.node.terminate()
        assert self.node.wait(30) == 0

    def restart(self, **variables):
        self.stop()
        self.node = serve(self.program, self.folder, **variables)
        await_service(self.kms)

    @contextlib.contextmanager
    def with_tls(self, tables):
        """Within the block, the node has these further tables, and serves its clients by TLS."""
        configuration = self.folder / "keystead.toml"
        plain = configuration.read_text()
        self.stop()
        add_tables(self.folder, tables)
        self.node = serve(self.program, self.folder)
        yield
        configuration.write_text(plain)
        self.restart()

    def ask(self, operation, caller="root", service="kms", **members):
        """Has it asked in the end, and for ever after."""
        question = {"caller": caller, "service": service, "operation": operation}
        self.questions.append(question | {"members": members})

    def answered(self):
        """The questions with the answers of the program that runs."""
        clients = {}
        for question in self.questions:
            caller, service = question["caller"], question["service"]
            if (caller, service) not in clients:
                clients[caller, service] = self.client(service, caller)
            asked = clients[caller, service]
            answer = answers.ask(asked, question["operation"], question["members"])
            yield question | {"answer": answer}


def main(program, name):
    with tempfile.TemporaryDirectory() as folder:
        world = World(program, pathlib.Path(folder))
        try:
            admin = additions_0_5_operators.prepare(world)
            add_tables(world.folder, {"admin": admin, "kmip": additions_0_5.kmip_settings(ACCOUNT)})
            world.restart()
            # These come first, so that the new root key wraps their keys again.
            transit = additions_0_4.use_transit(world)
            stored = additions_0_5.add_keys(world, transit["token"])
            additions_0_6_certificates.prepare_tls(world)
            with world.with_tls(additions_0_6_certificates.tls_settings(".", ACCOUNT)):
                renewed = additions_0_6_certificates.use_tls(world)
            world.run("cluster", "accept-settings")
            usage = additions_0_4.count_uses(world)
            before_root_rotation = additions_0_4.mark_time(world)
            shares = change_roots(world)
            passphrase = additions_0_3.add_pbkdf2_seal(world)
            use_kinds(world)
            shared = share(world)
            keys = use_states(world)
            awaited = await_material(world)
            identities.give_rights(world, keys)
            identities.give_role(world, keys)
            identities.take_on(world, keys)
            identities.give_provider(world)
            add_service(world)
            added = additions.add_all(world)
            additions_0_3.keep_claims(world)
            files = additions_0_3.encrypt_files(world)
            tokens = additions_0_5.issue_tokens(world)
            families = additions_0_6.revoke_credentials(world)
            sign_in = additions_0_6.sign_in(world, world.provider)
            additions_0_6_certificates.renew_operators(world)
            operators = additions_0_5_operators.limit_operators(world, shares)
            ask_of_all(world)
            await_erasure(world)
            expected = added | stored | {
                "account": ACCOUNT,
                "region": REGION,
                "callers": world.callers,
                "keys": keys,
                "shared": shared,
                "import": awaited,
                "shares": shares,
                "passphrase": passphrase,
                "files": files,
                "transit": transit,
                "usage": usage,
                "tokens": tokens,
                "operators": operators,
                "renewed_chain": renewed,
                "family_tokens": families,
                "credentials": additions_0_6.list_credentials(world),
                "sign_in": sign_in,
                "settings": json.loads(world.run("cluster", "settings", "--json")),
                "before_root_rotation": before_root_rotation,
                "answers": list(world.answered()),
                "proofs": additions_0_3.audit(world),
                "written": time.time(),
            }
            world.run("backup", "create", BACKUP)
        finally:
            world.stop()
        additions_0_3.export_trail(world)
        (world.folder / "expected.json").write_text(answers.write(expected))
        pack(world.folder, HERE / f"{name}.tar.gz")


def start(program, folder, region, port, tables=None):
    """A new node; gives the access key of its account, and the process."""
    ports = {"port": port, "operations": port + 2, "regions": port + 4}
    (folder / "keystead.toml").write_text(CONFIGURATION.format(region=region, **ports))
    add_tables(folder, tables or {})
    printed = run(program, folder, "cluster", "init", "--account", ACCOUNT)
    access_key = exported(printed)
    return access_key, serve(program, folder)


def add_tables(folder, tables):
    text = (folder / "keystead.toml").read_text()
    for name, section in tables.items():
        is_list = isinstance(section, list)
        for table in section if is_list else [section]:
            text += f"[[{name}]]\n" if is_list else f"[{name}]\n"
            text += "".join(f"{key} = {json.dumps(table[key])}\n" for key in table)
    (folder / "keystead.toml").write_text(text)


def serve(program, folder, **variables):
    command, environment = [program, "server"], os.environ | variables
    return subprocess.Popen(command, cwd=folder, env=environment, stderr=subprocess.DEVNULL)


def run(program, folder, *arguments, input=None, **variables):
    how = {"cwd": folder, "env": os.environ | variables, "input": input, "text": True}
    return subprocess.check_output([program, *arguments], **how)


def exported(printed):
    return dict(re.findall(r"^export (AWS_\w+)='([^']*)'$", printed, re.MULTILINE))


def client(service, access_key, region=REGION, port=PORT):
    return answers.client(service, f"http://127.0.0.1:{port}", region, access_key)


def await_service(kms):
    eventually(lambda: "Keys" in kms.list_keys(), "the node does not serve")


def eventually(holds, why):
    for _ in range(200):
        with contextlib.suppress(BotoCoreError, ClientError):
            if holds():
                return
        time.sleep(0.1)
    raise RuntimeError(why)


def change_roots(world):
    """Another root key and another domain key than the first ones; gives two shares of three."""
    world.kms.create_key(Description="wrapped anew")
    world.run("root", "rotate", "--yes")
    world.run("root", "rotate-domain-key")
    printed = world.run("seal", "add", "--shares", "2/3")
    return re.findall(r"^shares-\w+-\d+-\w+$", printed, re.MULTILINE)[1:]


def use_kinds(world):
    """A key of each kind with something that it made."""
    kms = world.kms
    for spec, usage, algorithm in KINDS:
        key = {"KeyId": new_key(kms, KeySpec=spec, KeyUsage=usage)}
        match usage:
            case "ENCRYPT_DECRYPT":
                key["EncryptionAlgorithm"] = algorithm
                blob = kms.encrypt(**key, Plaintext=MESSAGE)["CiphertextBlob"]
                world.ask("decrypt", **key, CiphertextBlob=blob)
            case "SIGN_VERIFY":
                key |= {"SigningAlgorithm": algorithm, "Message": MESSAGE}
                world.ask("verify", **key, Signature=kms.sign(**key)["Signature"])
            case "GENERATE_VERIFY_MAC":
                world.ask("generate_mac", **key, MacAlgorithm=algorithm, Message=MESSAGE)
            case "KEY_AGREEMENT":
                public = ec.generate_private_key(CURVES[spec]()).public_key()
                der = public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
                world.ask(
                    "derive_shared_secret", **key, KeyAgreementAlgorithm=algorithm, PublicKey=der
                )
            case "ENCAPSULATE_DECAPSULATE":
                key["EncapsulationAlgorithm"] = algorithm
                blob = kms.encapsulate(**key)["SharedSecretCiphertextBlob"]
                world.ask("decapsulate", **key, SharedSecretCiphertextBlob=blob)


def new_key(kms, **about):
    return kms.create_key(**about)["KeyMetadata"]["KeyId"]


def use_states(world):
    """Brings keys into every state there is; gives their ids by name."""
    kms, keys = world.kms, {}

    def create(name, material=None):
        tags = [{"TagKey": "name", "TagValue": name}]
        origin = "EXTERNAL" if material else "AWS_KMS"
        keys[name] = key = new_key(kms, Description=name, Tags=tags, Origin=origin)
        kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=key)
        if material:
            kms.import_key_material(**wrapped(kms, key, material))
        encrypt(name)
        return key

    def encrypt(name):
        context = {"name": name}
        made = kms.encrypt(KeyId=keys[name], Plaintext=name.encode(), EncryptionContext=context)
        world.ask("decrypt", CiphertextBlob=made["CiphertextBlob"], EncryptionContext=context)

    create("enabled")
    kms.disable_key(KeyId=create("disabled"))
    kms.schedule_key_deletion(KeyId=create("pending-deletion"), PendingWindowInDays=30)
    # Nobody uses it any more.
    world.ask("get_key_last_usage", KeyId=keys["pending-deletion"])
    kms.untag_resource(KeyId=create("untagged"), TagKeys=["name"])
    rotated = create("rotated")
    kms.enable_key_rotation(KeyId=rotated, RotationPeriodInDays=2560)
    for _ in range(2):
        kms.rotate_key_on_demand(KeyId=rotated)
        encrypt("rotated")
    imported = create("imported", os.urandom(32))
    new = wrapped(kms, imported, os.urandom(32))
    kms.import_key_material(**new, ImportType="NEW_KEY_MATERIAL")
    kms.rotate_key_on_demand(KeyId=imported)
    encrypt("imported")
    kms.delete_imported_key_material(KeyId=create("emptied", os.urandom(32)))
    made = kms.generate_data_key_pair_without_plaintext(
        KeyId=keys["enabled"], KeyPairSpec="ECC_NIST_P256"
    )
    world.ask("decrypt", CiphertextBlob=made["PrivateKeyCiphertextBlob"])
    return keys


def wrapped(kms, key, material):
    """The request that imports material into a key."""
    asked = {"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
    given = kms.get_parameters_for_import(KeyId=key, **asked)
    sha = hashes.SHA256()
    oaep = padding.OAEP(mgf=padding.MGF1(sha), algorithm=sha, label=None)
    return {
        "KeyId": key,
        "ImportToken": given["ImportToken"],
        "EncryptedKeyMaterial": load_der_public_key(given["PublicKey"]).encrypt(material, oaep),
        "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
    }


def await_material(world):
    """The request by which a key gets its material later."""
    return wrapped(world.kms, new_key(world.kms, Origin="EXTERNAL"), os.urandom(32))


def share(world):
    """Has a key here with its replica in another region, one the other way round, and a change that
    the other one has not heard of; gives their ids."""
    there = world.folder / "peer"
    there.mkdir()
    access_key, node = start(world.program, there, PEER, PEER_PORT)
    try:
        peer = client("kms", access_key, PEER, PEER_PORT)
        await_service(peer)
        for own, other, port in (world.folder, there, PEER_PORT), (there, world.folder, PORT):
            (own / "card").write_text(run(world.program, other, "region", "card"))
            endpoint = f"127.0.0.1:{port + 4}"
            run(world.program, own, "region", "peer", "add", "card", "--endpoint", endpoint)
        primary = replicated(world.kms, peer, PEER)
        world.kms.rotate_key_on_demand(KeyId=primary)
        replica = replicated(peer, world.kms, REGION)
        for one in (world.kms, peer):
            for key in (primary, replica):
                blob = one.encrypt(KeyId=key, Plaintext=MESSAGE)["CiphertextBlob"]
                world.ask("decrypt", CiphertextBlob=blob)
    finally:
        node.terminate()
        assert node.wait(30) == 0
    world.kms.enable_key_rotation(KeyId=primary, RotationPeriodInDays=365)
    return {"primary": primary, "replica": replica}


def replicated(kms, peer, region):
    """The id of a key that has a replica."""
    key = new_key(kms, MultiRegion=True)
    kms.replicate_key(KeyId=key, ReplicaRegion=region)

    def is_there():
        return peer.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "Enabled"

    eventually(is_there, "there is no replica")
    return key


def add_service(world):
    """Registers a service, which makes a key of its own, and the key that AWS manages for it."""
    world.callers["service"] = exported(world.run("service", "add", SERVICE))
    own = world.client("kms", "service").create_key()["KeyMetadata"]["Arn"]
    for caller in ("service", "root"):
        world.ask("describe_key", caller, KeyId=own)
    managed = world.kms.describe_key(KeyId="alias/aws/s3")["KeyMetadata"]["KeyId"]
    world.ask("describe_key", KeyId="alias/aws/s3")
    world.ask("encrypt", KeyId=managed, Plaintext=MESSAGE)


def ask_of_all(world):
    """Asks what there is to know of every key and of everybody."""
    # All fit on one page: the marker of a next page would differ from call to call.
    world.ask("list_aliases", Limit=100)
    for key in world.kms.list_keys(Limit=1000)["Keys"]:
        key = {"KeyId": key["KeyId"]}
        for operation in ("describe_key", "get_key_policy", "list_resource_tags", "list_grants"):
            world.ask(operation, **key)
        world.ask("get_key_rotation_status", **key)
        world.ask("list_key_rotations", **key, IncludeKeyMaterial="ALL_KEY_MATERIAL")
        world.ask("get_public_key", **key)

    def ask_iam(operation, **members):
        world.ask(operation, service="iam", **members)

    for operation in ("list_users", "list_groups", "list_roles", "list_policies"):
        ask_iam(operation)
    for user in ("clerk", "porter"):
        ask_iam("get_user", UserName=user)
        ask_iam("list_groups_for_user", UserName=user)
        ask_iam("list_access_keys", UserName=user)
    ask_iam("get_role", RoleName="mover")
    ask_iam("list_attached_role_policies", RoleName="mover")
    ask_iam("get_role_policy", RoleName="mover", PolicyName="blue")
    ask_iam("get_group_policy", GroupName="clerks", PolicyName="not")
    for found in world.iam.list_policies(Scope="Local")["Policies"]:
        ask_iam("get_policy_version", PolicyArn=found["Arn"], VersionId="v1")
    for provider in world.iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]:
        ask_iam("get_open_id_connect_provider", OpenIDConnectProviderArn=provider["Arn"])


def await_erasure(world):
    """The node has made a snapshot, and its log begins after it."""
    snapshots = world.folder / "data" / "snapshots"
    eventually(lambda: any(snapshots.iterdir()), "there is no snapshot")


def pack(folder, archive):
    # RocksDB's logs tell of the machine and nothing of the data, and the reserve is empty room.
    unwanted = {"LOG", "admin.lock", "admin.sock", "reserve"}

    def clean(member):
        name = pathlib.Path(member.name).name
        if name in unwanted or name.startswith("LOG.old"):
            return None
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        return member

    # It must name no path of this machine.
    for pattern in "keystead.toml", f"{PREPARED}/**/aws-config", CREDENTIALS_FILE, RECORD_FILE:
        for file in folder.glob(pattern):
            file.write_text(file.read_text().replace(f"{folder}/", ""))
    with tarfile.open(archive, "w:gz") as packed:
        for name in PACKED:
            packed.add(folder / name, name, filter=clean)
    print(archive)


if __name__ == "__main__":
    main(str(pathlib.Path(sys.argv[1]).resolve()), sys.argv[2])

"""What the steps need and no command provides. A line `prepare: NAME` of steps.txt calls one of
these functions with the node and the values so far. The function returns further values, or
a context manager that gives them and that ends after the last step."""

import base64
import contextlib
import json
import pathlib
import secrets
import shlex
import struct
from collections.abc import Iterator

from protocols.tang.tang_site import encode, point_of, thumbprint
from protocols.transit.sign_in import FOR_CERTIFICATES, FOR_TOKENS, ISSUER, new_role, register
from sign_in.provider import CLIENT, Provider
from support import ports, regions
from support.cluster import Member
from support.importing import wrap
from support.node import ACCOUNT, OTHER_REGION, REGION
from support.sealing import initialise, unformed
from support.vault_api import b64

Values = dict[str, str]


def write_profile(node: Member) -> pathlib.Path:
    """Writes the administrator's folder, as `cluster prepare` does. Every run begins with this."""
    key, secret = node.credentials(ACCOUNT)
    profile = node.cluster.folder / "admin"
    profile.mkdir()
    (profile / "ca.pem").write_bytes(node.cluster.bundle.read_bytes())
    (profile / "aws-config").write_text(
        "[profile admin]\n"
        f"endpoint_url = {node.endpoint}\n"
        f"region = {node.cluster.region}\n"
        f"ca_bundle = {profile / 'ca.pem'}\n"
        f"aws_access_key_id = {key}\n"
        f"aws_secret_access_key = {secret}\n"
    )
    identity = node.cluster.operators.issue(dns=["admin.example"])
    identity.write(profile / "operator.crt", profile / "operator.key")
    (profile / "operator-address").write_text(f"localhost:{node.ports['operators']}\n")
    return profile


def roles_for_logins(node: Member, _: Values) -> Values:
    register(node)
    folder, arn = node.cluster.folder, new_role(node, FOR_CERTIFICATES)["Arn"]
    issued = node.cluster.client_authorities[ACCOUNT].issue(uris=[arn])
    issued.write(folder / "caller.crt", folder / "caller.key")
    (folder / "jwt").write_text(token := ISSUER.token())
    return {"role": new_role(node, FOR_TOKENS)["Arn"], "jwt": token}


def versions_from_vault(_: Member, values: Values) -> Values:
    if "wrapping_key" not in values:
        return {}
    # The time of creation, the cipher, the derivation, the number and the key of one version.
    version = struct.pack(">QBBI", 1, 2, 0, 1) + b"v" * 32
    public_key = base64.b64decode(values["wrapping_key"])
    return {"versions": b64(wrap("RSA_AES_KEY_WRAP_SHA_256", public_key, version))}


def keys_of_tangd(node: Member, _: Values) -> Values:
    (folder := node.cluster.folder / "tangd").mkdir()
    for secret, algorithm, uses in (2, "ECMR", ["deriveKey"]), (3, "ES512", ["sign", "verify"]):
        private = {"alg": algorithm, "key_ops": uses, "d": encode(secret.to_bytes(66))}
        (folder / f"{algorithm}.jwk").write_text(json.dumps(point_of(secret) | private))
    return {
        "exchange_key": thumbprint(point_of(2)),
        "signing_key": thumbprint(point_of(3)),
        "point": json.dumps(point_of(4)),
    }


def replica_from_a_lost_region(node: Member, _: Values) -> Values:
    with unformed(size=1, region=OTHER_REGION) as other:
        [peer] = other.nodes
        peer.program = node.program
        initialise(peer)
        peer.start()
        regions.Connected(node.cluster, other).connect()
        card = peer.run("region", "card").stdout
        (node.cluster.folder / "lost.card").write_text(card)
        kms = regions.client(peer)
        key = kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
        kms.replicate_key(KeyId=key, ReplicaRegion=REGION)
        regions.await_state(regions.client(node), key, "Enabled", within=120)
    return {"lost": OTHER_REGION}


def link_to_a_removed_backup(node: Member, _: Values) -> Values:
    (node.cluster.folder / "archive/latest").symlink_to("removed.backup")
    return {}


def free_addresses(_node: Member, _values: Values) -> Values:
    names = "tang_operations", "xks_operations", "team", "team_operations", "nobody"
    numbers = ports.take(len(names))
    return {name: f"127.0.0.1:{port}" for name, port in zip(names, numbers, strict=True)}


@contextlib.contextmanager
def identity_provider(node: Member, values: Values) -> Iterator[Values]:
    """Restarts the node, which then trusts a provider. An administrator approves each login."""
    with contextlib.closing(Provider(node.cluster.folder / "provider")) as provider:
        provider.person_at_device = provider.person("admins")
        provider.redirect_uris.add(f"https://{values['team']}/callback")
        node.own["oidc.issuer"].append({"url": provider.url, "ca_file": str(provider.authority)})
        node.stop()
        node.configure()
        node.start()
        options = ["--issuer", provider.url, "--issuer-ca", str(provider.authority)]
        yield {
            "provider": shlex.join([*options, "--client-id", CLIENT]),
            "client_secret": str(provider.secret_file),
            "issuer": provider.url,
            "subject": provider.person_at_device.subject,
        }


def profile_of_a_source(node: Member, _: Values) -> Values:
    """Another account of the node has a key, and stands for the old service of `migrate`."""
    account = node.new_account()
    node.client(account=account).create_key()
    key, secret = node.credentials(account)
    with (node.cluster.folder / "aws-credentials").open("a") as file:
        file.write(f"\n[source]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n")
    return {}


@contextlib.contextmanager
def nodes_without_data(node: Member, _: Values) -> Iterator[Values]:
    """The flags of three nodes that never start. Two have the cluster's seal and join secret."""
    with unformed(size=1) as other:
        nodes = {"alone": other.nodes[0], "joiner": Member(node.cluster, 2)}
        nodes["empty"] = Member(node.cluster, 3, {"cluster": {"seeds": []}})
        for spare in nodes.values():
            spare.configure()
        yield {
            name: shlex.join(["--config", str(spare.configuration)])
            for name, spare in nodes.items()
        }


def further_seal_file(node: Member, _: Values) -> Values:
    file = node.cluster.folder / "further-seal.key"
    file.write_bytes(secrets.token_bytes(32))
    file.chmod(0o400)
    return {"seal_file": str(file)}

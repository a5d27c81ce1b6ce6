"""What the steps need and no command provides. A line `prepare: NAME` of steps.txt calls one of
these functions with the node and the values so far. The function returns further values."""

import base64
import json
import struct

from protocols.tang.tang_site import encode, point_of, thumbprint
from protocols.transit.sign_in import FOR_CERTIFICATES, FOR_TOKENS, ISSUER, new_role, register
from support import regions
from support.cluster import Member
from support.importing import wrap
from support.node import ACCOUNT, OTHER_REGION, REGION
from support.sealing import initialise, unformed
from support.vault_api import b64

Values = dict[str, str]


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
        kms = regions.client(peer)
        key = kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
        kms.replicate_key(KeyId=key, ReplicaRegion=REGION)
        regions.await_state(regions.client(node), key, "Enabled", within=120)
    return {"lost": OTHER_REGION}


def link_to_a_removed_backup(node: Member, _: Values) -> Values:
    (node.cluster.folder / "archive/latest").symlink_to("removed.backup")
    return {}

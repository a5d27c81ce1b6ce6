"""Where 0.4.0 and 0.5.0 disagree about transit, a setting brings the earlier behaviour back."""

import contextlib
import json

import pytest
from protocols.transit.documented_inputs import BOB, BOB_AND_ANN, FIRST
from protocols.transit.test_transit_guards import as_user
from support.cluster import running
from support.node import ACCOUNT, eventually
from support.policies import allow
from support.releases import CLUSTER_VERSION, RELEASES
from support.vault_api import b64

[EARLIER] = [release for release in RELEASES if release.version == "0.4.0"]
TRANSIT = {"transit": {"account": ACCOUNT}}
SETTINGS = {"narrow_permissions": True, "decrypt_repeated_names": True, "max_token_lifetime": "1h"}
ANN_TWICE = b64(b'{"user":"ann","user":"ann"}')


@pytest.fixture
def node():
    """A node of 0.4.0."""

    def with_earlier_program(member):
        member.program = EARLIER.program()
        return contextlib.nullcontext()

    with running(TRANSIT, within=with_earlier_program, size=1) as cluster:
        yield cluster.nodes[0]


def remedies(node):
    rows = json.loads(node.done("report", "--json"))["WidenedAccess"]
    return {row["Remedy"].split()[0] for row in rows}


def encrypted(vault, context):
    text = vault.write("encrypt/aes", plaintext=FIRST, context=context)["ciphertext"]
    return {"ciphertext": text, "context": context}


def test_the_report_names_what_an_upgrade_widens_until_the_settings_undo_it(node):
    user, vault = as_user(node, allow("kms:*"))
    vault.write("keys/aes", derived=True)
    vault.write("keys/aes/rotate")
    vault.write("keys/ed", type="ed25519")
    vault.write("keys/mac", type="hmac", key_size=32)
    mac = vault.write("hmac/mac", input=FIRST)
    signature = vault.write("sign/ed", input=FIRST, prehashed=True)["signature"]
    same, different = encrypted(vault, ANN_TWICE), encrypted(vault, BOB_AND_ANN)

    node.program = None
    node.restart()
    eventually(lambda: node.status()["ClusterVersion"] == CLUSTER_VERSION, 60, node.output)
    assert vault.write("decrypt/aes", **same)["plaintext"] == FIRST
    other_mac = vault.write("hmac/aes", input=FIRST)
    vault.write("keys/aes/config", min_decryption_version=2)
    assert vault.write("verify/ed", input=FIRST, signature=signature, prehashed=True)["valid"]
    assert "transit.decrypt_repeated_names" in vault.error("decrypt/aes", **different)
    of_transit = {"transit.max_token_lifetime", "transit.narrow_permissions"}
    assert remedies(node) == of_transit | {"KEYSTEAD_CA_BUNDLE_ONLY=true"}
    assert "kms:GenerateMac" in node.done("report")

    node.own["transit"] = SETTINGS
    node.configure()
    node.restart()
    assert remedies(node) == {"KEYSTEAD_CA_BUNDLE_ONLY=true"}
    assert vault.write("decrypt/aes", **different)["plaintext"] == FIRST
    assert vault.status("decrypt/aes", **different | {"context": BOB}) == 400
    assert vault.status("encrypt/aes", plaintext=FIRST, context=BOB_AND_ANN) == 400
    for path, body in [
        ("hmac/aes", {"input": FIRST}),
        ("verify/aes", {"input": FIRST} | other_mac),
        ("keys/ed/rotate", {}),
        ("keys/mac/rotate", {}),
        ("keys/aes/config", {"min_decryption_version": 1}),
        ("keys/aes/config", {"min_encryption_version": 2}),
        ("keys/aes/migration/retire", {"versions": [1]}),
    ]:
        assert "transit.narrow_permissions" in vault.error(path, **body), path
    assert "not found" in vault.error("encrypt/absent", plaintext=FIRST)
    assert vault.write("hmac/mac", input=FIRST) == mac
    assert vault.write("verify/mac", input=FIRST, **mac)["valid"]
    assert vault.write("keys/aes/rotate")["latest_version"] == 3
    role_id, secret_id = user.access_key
    login = vault.auth("approle/login", role_id=role_id, secret_id=secret_id)
    renewed = vault.with_token(login["client_token"]).auth("token/renew-self", increment="9h")
    assert renewed["lease_duration"] <= 3600


def test_the_report_of_a_new_cluster_names_nothing():
    with running(TRANSIT, size=1) as cluster:
        assert remedies(cluster.nodes[0]) == set()

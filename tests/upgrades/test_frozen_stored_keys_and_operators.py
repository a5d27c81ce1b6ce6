"""The releases' stored keys, tokens, mounts, operators, kits and profiles work in later versions.

The tests of one source share a node, so each changes only what no other one reads.
"""

import json

import pytest
from data.additions_0_4 import DATA
from protocols.kmip import ttlv
from protocols.tang.tang_site import gateway_of, thumbprint
from support.audit_trail import output
from support.releases import WITH_STORED_KEYS
from support.remote_operators import REQUEST_ID
from upgrades.frozen import has
from upgrades.frozen_site import Site, cases, needs_faketime

pytestmark = [pytest.mark.core, needs_faketime]


@pytest.fixture(scope="module", params=cases(WITH_STORED_KEYS))
def site(request, tmp_path_factory):
    path, source = request.param
    with Site(path, tmp_path_factory.mktemp("frozen"), source).running() as site:
        yield site


def test_a_kmip_client_finds_its_objects(site):
    site.check_listings("kmip")
    objects = site.expected["kmip"]
    with site.kmip("array") as wire:
        with pytest.raises(ttlv.Refusal):
            wire.get(objects["destroyed"]["id"])
        site.as_root("stored-key", "restore", "alias/kmip/array", objects["destroyed"]["id"])
        for name, written in objects.items():
            assert wire.locate(ttlv.name(name)) == [written["id"]]
            found = wire.call("GET_ATTRIBUTES", ttlv.identifier(written["id"])).value
            assert {one.encode() for one in found} >= set(written.get("attributes", [])), name
            assert wire.get(written["id"]) == written["material"]
    with pytest.raises((ttlv.Refusal, OSError)), site.kmip("former") as wire:
        wire.get(objects["active"]["id"])


def test_a_kv_mount_has_its_versions(site):
    site.check_listings("kv-mount")
    vault, path = site.vault(site.expected["kv"]["token"]), "/database/data/keys/1"
    for asked, answer in site.expected["kv"]["reads"].items():
        assert has(vault.read(asked), answer)
    assert vault.send("GET", f"{path}?version=2")[0] == 404
    site.as_root("stored-key", "restore", "alias/kv-mount/database", "keys/1?version=2")
    assert vault.read(f"{path}?version=2")["data"] == {"key": "b"}
    assert vault.write(path, data={"key": "d"})["version"] == 4


def test_tang_answers_for_the_current_key_and_an_older_one(site):
    site.check_listings("tang")
    answers = site.expected["tang"]
    with gateway_of([site.server], site.folder, **site.root, **site.clock) as gateway:
        machine = gateway.of("web")
        assert len(answers) == 2 and thumbprint(machine.advertised()) in answers
        for key, answer in answers.items():
            reply = machine.recover(key)
            assert (reply.status, reply.json()) == (200, answer)
            assert machine.recover(key, source="127.0.0.2").status == 403


def test_a_declared_mount_keeps_its_keys_and_their_minimum_versions(site):
    vault, mount = site.vault(), site.expected["mount"]
    for path, answer in mount["reads"].items():
        assert has(vault.read(path), answer), path
    for signature in mount["signatures"]:
        assert vault.write("/team/verify/signing", input=DATA, signature=signature)["valid"]
    statuses = [vault.status("/team/decrypt/orders", **item) for item in mount["ciphertexts"]]
    assert statuses == [400, 200]
    vault.write("/team/keys/orders/config", min_decryption_version=1)
    for item in mount["ciphertexts"]:
        assert vault.write("/team/decrypt/orders", **item)["plaintext"] == DATA


def test_a_version_from_vault_is_retired_until_it_is_reinstated(site):
    vault, ciphertext = site.vault(), site.expected["retired"]
    assert vault.status("decrypt/vault.retired", ciphertext=ciphertext) == 400
    vault.write("keys/vault.retired/migration/reinstate", versions=[1])
    assert vault.write("decrypt/vault.retired", ciphertext=ciphertext)["plaintext"] == DATA


def test_tokens_last_until_a_revocation_or_a_restore(site):
    tokens = site.expected["tokens"]
    vaults = login, child, _ = [site.vault(tokens[name]) for name in ("login", "child", "revoked")]

    def statuses():
        return [vault.status("encrypt/own", plaintext=DATA) for vault in vaults]

    if not site.is_restored:
        assert statuses() == [200, 200, 403]
        for token, lookup in tokens["lookups"].items():
            assert has(site.vault(token).read("/auth/token/lookup-self"), lookup)
        assert child.auth("token/renew-self", increment="30h")["lease_duration"] > 24 * 3600
        login.write("/auth/token/revoke-self")
    assert statuses() == [403] * 3


def check_administrator(site, profile):
    output(site.as_operator(profile, "status"))
    where = f"--profile=./{profile}", f"--endpoint-url={site.server.endpoint}"
    described = output(site.run("key", "describe", "alias/enabled", *where))
    assert site.expected["keys"]["enabled"] in described


def test_each_profile_keeps_its_rights(site):
    check_administrator(site, "prod/admin")
    assert "dave" in output(site.as_operator("carol", "operator", "list-excluded"))
    assert site.as_operator("carol", "operator", "readmit", "dave").returncode == 1
    assert site.as_operator("dave", "status").returncode == 1
    output(site.as_operator("alice", "operator", "readmit", "dave"))
    output(site.as_operator("dave", "status"))


def test_dual_control_stays_on_and_only_a_restore_ends_a_request(site):
    written, (first, second) = site.expected["operators"], site.expected["shares"]
    request = REQUEST_ID.search(site.as_operator("alice", *written["command"]).stderr)[1]
    if site.is_restored:
        output(site.as_operator("alice", "dual-control", "approve", request, typed=second))
        assert site.as_operator("alice", *written["command"]).returncode == 1
        output(site.as_operator("bob", "dual-control", "approve", request, typed=first))
    else:
        status = output(site.as_operator("bob", "dual-control", "status", "--output=json"))
        assert request == written["request"] and has(json.loads(status), written["status"])
        output(site.as_operator("alice", "dual-control", "approve", request, typed=second))
    assert "AWS_ACCESS_KEY_ID" in output(site.as_operator("alice", *written["command"]))


def test_the_kit_writes_a_profile_that_the_cluster_admits(site):
    """`install/src/prepare/tests.rs` compares the secrets of the machines' folders."""
    command = "cluster", "prepare", "renewed", "--kit=prod/recovery-kit.txt"
    output(site.run(*command, typed=site.expected["passphrase"]))
    check_administrator(site, "renewed/admin")

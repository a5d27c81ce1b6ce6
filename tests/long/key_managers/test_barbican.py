"""Barbican's API with its plugins for KMIP and for Vault, set up as the page says."""

import dataclasses
import datetime
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from barbicanclient.exceptions import HTTPClientError, HTTPServerError
from long.key_managers import samples
from long.key_managers.barbican_api import Barbican
from long.key_managers.reader import with_approle, with_token
from protocols.kmip.kmip_site import key_id, run, stored_keys
from support.audit_trail import output
from support.vault_api import enable_kv, openbao


@dataclasses.dataclass(frozen=True)
class Plugin:
    recipe: str
    alias: str
    # How many threads each process of Barbican has.
    threads: int


KMIP = Plugin("Barbican with KMIP", "alias/kmip/barbican", threads=1)
VAULT = Plugin("Barbican with a KV mount", "alias/kv-mount/barbican", threads=4)


@pytest.fixture(params=[KMIP, VAULT], ids=["kmip", "vault"])
def plugin(request):
    return request.param


@pytest.fixture
def barbican(plugin, reader, tmp_path):
    return Barbican(tmp_path, reader.follow(plugin.recipe), plugin.threads)


def largest_bytes(barbican):
    return int(re.search(r"max_allowed_secret_in_bytes = (\d+)", barbican.settings)[1])


def secrets_of_every_type():
    aes = {"algorithm": "aes", "bit_length": 256}
    secrets = [
        aes | {"secret_type": "symmetric", "payload": os.urandom(32)},
        {"secret_type": "passphrase", "payload": "größer als gedacht"},
        {"secret_type": "certificate", "payload": samples.certificate_pem()},
        {"secret_type": "opaque", "payload": os.urandom(100)},
    ]
    for bits in samples.RSA_SIZES:
        key = samples.rsa_key(bits)
        about = {"algorithm": "rsa", "bit_length": bits}
        secrets.append(about | {"secret_type": "private", "payload": samples.private_pem(key)})
        secrets.append(about | {"secret_type": "public", "payload": samples.public_pem(key)})
    return secrets


def store(client, **secret):
    return client.secrets.create(**secret).store()


def payload(client, reference):
    return client.secrets.get(reference).payload


def finish(client, order):
    """Submits an order, which Barbican carries out at once if it has no queue."""
    return client.orders.get(order.submit())


def test_stores_lists_and_deletes_over_two_days(barbican, plugin, node, clock):
    with barbican.running() as client:
        secrets = secrets_of_every_type()
        stored = {store(client, **secret): secret["payload"] for secret in secrets}
        assert len(stored_keys(node, plugin.alias)) == len(secrets)
        # The running Barbican outlasts a restart of the node.
        node.restart()
        assert {reference: payload(client, reference) for reference in stored} == stored

    clock.set(datetime.timedelta(days=2))
    with barbican.running() as client:
        assert {secret.secret_ref for secret in client.secrets.list(limit=100)} == stored.keys()
        for reference, expected in stored.items():
            assert payload(client, reference) == expected
            client.secrets.delete(reference)
        assert client.secrets.list() == []


def test_logs_in_with_approle(reader, node, tmp_path):
    settings = with_approle(reader.follow(VAULT.recipe), node, user="barbican")
    with Barbican(tmp_path, settings, VAULT.threads).running() as client:
        assert payload(client, store(client, payload="kept")) == "kept"


def test_parallel_callers_get_their_own_secrets(barbican):
    with barbican.running() as client:
        stored = {store(client, payload=text): text for text in ("a", "b", "c", "d")}

        def read_often(reference):
            own_client = barbican.new_client()
            return {payload(own_client, reference) for _ in range(20)}

        with ThreadPoolExecutor(len(stored)) as pool:
            assert list(pool.map(read_often, stored)) == [{text} for text in stored.values()]


def test_only_kmip_destroys_a_deleted_secret(barbican, plugin, reader, node):
    with barbican.running() as client:
        client.secrets.delete(store(client, payload="deleted"))
    [left] = stored_keys(node, plugin.alias)
    if plugin is VAULT:
        assert left["State"] == "Hidden"
        reader.run(f"keystead stored-key destroy {plugin.alias} '{left['Id']}' --yes")
        [left] = stored_keys(node, plugin.alias)
    assert left["State"] == "Destroyed"


def test_generates_keys_and_pairs(barbican):
    with barbican.running() as client:
        for algorithm, bits in ("aes", 128), ("aes", 256), ("hmacsha256", 256):
            order = finish(client, client.orders.create_key(algorithm=algorithm, bit_length=bits))
            assert order.status == "ACTIVE", order.error_reason
            assert len(payload(client, order.secret_ref)) * 8 == bits
        for bits in samples.RSA_SIZES:
            wanted = client.orders.create_asymmetric(algorithm="rsa", bit_length=bits)
            order = finish(client, wanted)
            assert order.status == "ACTIVE", order.error_reason
            pair = client.containers.get(order.container_ref)
            samples.assert_is_pair(pair.private_key.payload, pair.public_key.payload, bits)


def test_every_secret_within_the_limit_of_the_recipe_is_kept(barbican):
    largest = "x" * largest_bytes(barbican)
    with barbican.running() as client:
        assert payload(client, store(client, payload=largest)) == largest
        with pytest.raises(HTTPClientError) as refusal:
            store(client, payload=f"{largest}x")
        assert refusal.value.status_code == 413


def test_without_that_limit_a_larger_secret_is_an_error(barbican, plugin, node):
    barbican.settings = re.sub("max_allowed_secret_in_bytes = .*", "", barbican.settings)
    with barbican.running() as client:
        with pytest.raises(HTTPServerError):
            store(client, payload="x" * 17_000)
        assert client.secrets.list() == []
    assert stored_keys(node, plugin.alias) == []


def test_nothing_seems_to_succeed_while_the_kms_key_is_disabled(barbican, plugin, node):
    key = key_id(node, plugin.alias)
    with barbican.running() as client:
        existing = store(client, payload="kept")
        node.client().disable_key(KeyId=key)
        with pytest.raises(HTTPServerError):
            store(client, payload="lost")
        with pytest.raises(HTTPServerError):
            client.secrets.delete(existing)
        with pytest.raises(HTTPServerError):
            payload(client, existing)
        order = finish(client, client.orders.create_key(algorithm="aes", bit_length=256))
        assert order.status == "ERROR"

        node.client().enable_key(KeyId=key)
        assert [secret.payload for secret in client.secrets.list()] == ["kept"]


def test_keeps_its_secrets_when_its_mount_moves_from_openbao(reader, node, tmp_path):
    settings = reader.follow(VAULT.recipe)
    with openbao(tmp_path) as bao:
        enable_kv(bao, "barbican")
        old_settings = re.sub("vault_url = .*", f"vault_url = {bao.address}", settings)
        old_settings = with_token(old_settings, bao.token)
        barbican = Barbican(tmp_path, old_settings, VAULT.threads)
        with barbican.running() as client:
            secrets = secrets_of_every_type()
            stored = {store(client, **secret): secret["payload"] for secret in secrets}
            client.secrets.delete(store(client, payload="deleted"))
        move = ["migrate", f"--from={bao.address}", "--from-kv=barbican", "--yes"]
        output(run(node, *move, VAULT_TOKEN=bao.token))
    barbican.settings = settings
    with barbican.running() as client:
        assert {reference: payload(client, reference) for reference in stored} == stored

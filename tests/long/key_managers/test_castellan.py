"""Castellan's key manager for Vault, with a token and with AppRole.

Castellan takes most statuses for success, so a refused write needs one of the few that it notices.
"""

import datetime
import os

import pytest
from castellan import key_manager
from castellan.common import exception
from castellan.common.objects.opaque_data import OpaqueData
from castellan.common.objects.passphrase import Passphrase
from castellan.common.objects.private_key import PrivateKey
from castellan.common.objects.public_key import PublicKey
from castellan.common.objects.symmetric_key import SymmetricKey
from castellan.common.objects.x_509 import X509
from long.key_managers import samples
from long.key_managers.reader import with_approle, with_token
from oslo_config import cfg
from oslo_utils import timeutils
from protocols.kmip.kmip_site import enrol_mount, key_id

RECIPE = "Castellan without Barbican"
ALIAS = "alias/kv-mount/cinder"
# This key manager ignores the context of OpenStack's request.
CONTEXT = None
REFUSALS = (exception.KeyManagerError, exception.Forbidden)
# The size that the page promises.
LARGEST_BYTES = 8000


def new_manager(folder, settings):
    file = folder / "cinder.conf"
    file.write_text(settings)
    configuration = cfg.ConfigOpts()
    configuration(args=[], default_config_files=[str(file)], default_config_dirs=[])
    return key_manager.API(configuration)


@pytest.fixture(params=["token", "approle"])
def settings(request, reader, node):
    settings = reader.follow(RECIPE)
    return settings if request.param == "token" else with_approle(settings, node, user="cinder")


@pytest.fixture
def manager(settings, tmp_path):
    return new_manager(tmp_path, settings)


def objects_of_every_type():
    key = samples.rsa_key(4096)
    return [
        SymmetricKey("AES", 512, os.urandom(64), name="volume"),
        PrivateKey("RSA", 4096, samples.private_pem(key)),
        PublicKey("RSA", 4096, samples.public_pem(key)),
        Passphrase("größer als gedacht".encode(), name="Zoë's"),
        X509(samples.certificate_pem()),
        OpaqueData(os.urandom(LARGEST_BYTES)),
    ]


def listed_ids(manager, **filters):
    return {found.id for found in manager.list(CONTEXT, **filters)}


def test_creates_keys_and_pairs(manager):
    for bits in 128, 256, 512:
        created = manager.get(CONTEXT, manager.create_key(CONTEXT, "AES", bits))
        assert len(created.get_encoded()) * 8 == created.bit_length == bits
    for bits in samples.RSA_SIZES:
        ids = manager.create_key_pair(CONTEXT, "RSA", bits)
        private, public = (manager.get(CONTEXT, half).get_encoded() for half in ids)
        samples.assert_is_pair(private, public, bits)


def test_stores_lists_and_deletes_over_two_days(manager, node, clock, monkeypatch):
    assert manager.list(CONTEXT) == []
    stored = {manager.store(CONTEXT, item): item for item in objects_of_every_type()}
    assert listed_ids(manager) == stored.keys()

    # A login has long expired by then. Castellan logs in again when its own clock says so.
    later = datetime.timedelta(days=2)
    clock.set(later)
    then = timeutils.utcnow() + later
    monkeypatch.setattr(timeutils, "utcnow", lambda: then)
    node.restart()
    for object_id, item in stored.items():
        found = manager.get(CONTEXT, object_id)
        assert (found, found.name) == (item, item.name)
        assert listed_ids(manager, object_type=type(item), metadata_only=True) == {object_id}

    deleted, *kept = stored
    manager.delete(CONTEXT, deleted)
    with pytest.raises(exception.ManagedObjectNotFoundError):
        manager.get(CONTEXT, deleted)
    assert listed_ids(manager) == set(kept)


def test_two_services_share_a_mount_in_folders(settings, tmp_path):
    volumes = new_manager(tmp_path, f"{settings}kv_path = volumes\n")
    images = new_manager(tmp_path, f"{settings}kv_path = images/signed\n")
    volume_key = volumes.create_key(CONTEXT, "AES", 256)
    image_key = images.create_key(CONTEXT, "AES", 256)
    assert listed_ids(volumes) == {volume_key}
    assert listed_ids(images) == {image_key}


def assert_every_change_raises(manager, existing_id):
    with pytest.raises(REFUSALS):
        manager.store(CONTEXT, Passphrase(b"lost"))
    with pytest.raises(REFUSALS):
        manager.create_key(CONTEXT, "AES", 256)
    with pytest.raises(REFUSALS):
        manager.create_key_pair(CONTEXT, "RSA", 2048)
    with pytest.raises(REFUSALS):
        manager.delete(CONTEXT, existing_id)


@pytest.mark.parametrize("state", ["disabled", "pending deletion"])
def test_no_change_seems_to_succeed_without_the_kms_key(manager, node, state):
    existing_id = manager.create_key(CONTEXT, "AES", 256)
    kms = node.client()
    key = key_id(node, ALIAS)
    kms.disable_key(KeyId=key)
    if state == "pending deletion":
        kms.schedule_key_deletion(KeyId=key)
    assert_every_change_raises(manager, existing_id)
    if state == "pending deletion":
        kms.cancel_key_deletion(KeyId=key)
    kms.enable_key(KeyId=key)
    assert listed_ids(manager) == {existing_id}


def test_a_value_that_is_too_large_raises(manager):
    # Castellan writes hexadecimal digits. The last size exceeds the limit of a whole request.
    for size in 8192, 20_000, 600_000:
        with pytest.raises(REFUSALS):
            manager.store(CONTEXT, OpaqueData(os.urandom(size)))
    assert manager.list(CONTEXT) == []


@pytest.mark.parametrize(
    "line",
    [
        "kv_path = my keys",
        "kv_path = schlüssel",
        "namespace = cloud",
        "kv_mountpoint = secret",
        "kv_mountpoint = openstack/cinder",
        "kv_version = 1",
    ],
)
def test_a_wrong_setting_raises(reader, tmp_path, line):
    manager = new_manager(tmp_path, f"{reader.follow(RECIPE)}{line}\n")
    with pytest.raises(REFUSALS):
        manager.create_key(CONTEXT, "AES", 256)


def test_a_user_who_may_only_read_cannot_seem_to_write(reader, node, tmp_path):
    settings = reader.follow(RECIPE)
    existing_id = new_manager(tmp_path, settings).create_key(CONTEXT, "AES", 256)
    token = enrol_mount(node, "nova", "--key", ALIAS, "--read-only")
    read_only = new_manager(tmp_path, with_token(settings, token))
    assert_every_change_raises(read_only, existing_id)
    assert listed_ids(read_only) == {existing_id}


def test_a_revoked_credential_cannot_seem_to_write(manager, reader):
    existing_id = manager.create_key(CONTEXT, "AES", 256)
    reader.run("keystead user delete cinder --yes")
    assert_every_change_raises(manager, existing_id)

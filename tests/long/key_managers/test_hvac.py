"""hvac keeps a key for each tenant in a KV mount, in Keystead and in a real OpenBao."""

import datetime

import hvac
import pytest
from hvac.exceptions import Forbidden, InvalidPath, InvalidRequest, VaultError
from protocols.kmip.kmip_site import done, enrol_mount, key_id, run
from support.audit_trail import output
from support.vault_api import enable_kv, openbao

MOUNT = "keys"
ALIAS = f"alias/kv-mount/{MOUNT}"
ANN = "tenants/ann@example.com"
# hvac sends these with percent signs.
PATHS = [ANN, "tenants/bob+test@example.com", "tenants/a=b,c:d"]


class Mount:
    """The calls of hvac for one mount."""

    def __init__(self, address, token, authority=True):
        self.kv = hvac.Client(address, token, verify=authority).secrets.kv.v2

    def write(self, path, key, cas=None):
        reply = self.kv.create_or_update_secret(path, {"key": key}, cas, MOUNT)
        return reply["data"]["version"]

    def read(self, path, version=None):
        reply = self.kv.read_secret_version(path, version, MOUNT, raise_on_deleted_version=True)
        return reply["data"]["data"]["key"]

    def names(self, folder):
        return self.kv.list_secrets(folder, MOUNT)["data"]["keys"]

    def destroy(self, path):
        self.kv.delete_metadata_and_all_versions(path, MOUNT)


def enrolled(node, *options):
    return Mount(node.endpoint, enrol_mount(node, MOUNT, *options), node.authority)


def test_keeps_versions_over_two_days(node, clock):
    mount = enrolled(node)
    for path in PATHS:
        assert mount.write(path, f"first of {path}", cas=0) == 1
    with pytest.raises(InvalidRequest, match="check-and-set"):
        mount.write(ANN, "another first", cas=0)
    assert mount.write(ANN, "second", cas=1) == 2

    clock.set(datetime.timedelta(days=2))
    node.restart()
    assert mount.names("tenants") == sorted(path.removeprefix("tenants/") for path in PATHS)
    for path in PATHS:
        assert mount.read(path, version=1) == f"first of {path}"
    assert mount.kv.read_secret_metadata(ANN, MOUNT)["data"]["current_version"] == 2
    mount.kv.delete_latest_version_of_secret(ANN, MOUNT)
    with pytest.raises(InvalidPath):
        mount.read(ANN)
    mount.kv.undelete_secret_versions(ANN, [2], MOUNT)
    assert mount.read(ANN) == "second"

    node.client().disable_key(KeyId=key_id(node, ALIAS))
    with pytest.raises(VaultError, match="is disabled"):
        mount.write(ANN, "third")
    with pytest.raises(VaultError, match="is disabled"):
        mount.read(ANN)


def test_a_path_is_decoded_only_once(node):
    mount = enrolled(node)
    mount.write(ANN, "of Ann")
    with pytest.raises(VaultError, match="a path has"):
        mount.write("tenants/ann%40example.com", "of somebody else")
    assert mount.read(ANN) == "of Ann"


def test_reads_what_has_moved_from_openbao(node, tmp_path):
    keys = {path: f"of {path}" for path in PATHS} | {"tenants/large@example.com": "k" * 16_000}
    new = enrolled(node)
    with openbao(tmp_path) as bao:
        enable_kv(bao, MOUNT)
        old = Mount(bao.address, bao.token)
        for path, key in keys.items():
            old.write(path, "replaced")
            old.write(path, key)
        old_names = old.names("tenants")
        move = ["migrate", f"--from={bao.address}", f"--from-kv={MOUNT}", "--yes"]
        output(run(node, *move, VAULT_TOKEN=bao.token))
    assert new.names("tenants") == old_names
    for path, key in keys.items():
        assert new.read(path) == key
        assert new.read(path, version=1) == "replaced"
    assert new.write(ANN, "third", cas=2) == 3


def test_a_destroyed_path_is_written_anew_and_can_be_restored(node):
    mount = enrolled(node, "--allow-destroy")
    mount.write(ANN, "first", cas=0)
    mount.write(ANN, "second")
    mount.write("tenants/bob", "stays")
    mount.destroy(ANN)
    assert mount.names("tenants") == ["bob"]
    with pytest.raises(InvalidPath):
        mount.read(ANN)
    with pytest.raises(InvalidPath):
        mount.kv.read_secret_metadata(ANN, MOUNT)

    # OpenBao would start again at 1. Keystead reuses no number.
    assert mount.write(ANN, "of a new tenant", cas=0) == 3
    with pytest.raises(InvalidRequest, match="check-and-set"):
        mount.write(ANN, "of a third tenant", cas=0)
    with pytest.raises(InvalidPath):
        mount.read(ANN, version=2)
    done(node, "stored-key", "restore", ALIAS, f"{ANN}?version=2")
    assert mount.read(ANN, version=2) == "second"
    assert mount.read(ANN) == "of a new tenant"


def test_a_destruction_needs_the_option_of_enrol(node):
    mount = enrolled(node)
    mount.write(ANN, "stays")
    with pytest.raises(Forbidden, match="kms:DestroyStoredKey"):
        mount.destroy(ANN)
    assert mount.read(ANN) == "stays"

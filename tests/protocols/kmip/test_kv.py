"""The routes of KV 2, with hvac."""

import concurrent.futures
import uuid

import hvac
import pytest
from hvac import exceptions
from protocols.kmip.kmip_site import done, enrol, enrol_mount, key_id, run, stored_keys
from support.cluster import running
from support.people import new_user
from support.policies import allow
from support.vault_api import Vault, lasting_token


class Mount:
    def __init__(self, node, *more):
        self.name = f"db-{uuid.uuid4().hex}"
        self.alias, self.token = f"alias/kv-mount/{self.name}", enrol_mount(node, self.name, *more)

    def client(self, node):
        return hvac.Client(node.endpoint, self.token, verify=node.authority)

    def write(self, node, path, value, **how):
        kv = self.client(node).secrets.kv.v2
        return kv.create_or_update_secret(path, {"data": value}, mount_point=self.name, **how)[
            "data"
        ]["version"]

    def read(self, node, path, version=None):
        kv = self.client(node).secrets.kv.v2
        return kv.read_secret_version(path, version, self.name, True)["data"]["data"]["data"]

    def list(self, node, folder=""):
        return self.client(node).secrets.kv.v2.list_secrets(folder, self.name)["data"]["keys"]


def test_versions_are_kept_and_listed(cluster, node):
    mount, other = Mount(node), cluster.nodes[1]
    assert [mount.write(node, "1", value) for value in "ab"] == [1, 2]
    mount.write(node, "folder/key", "c", cas=0)
    assert [mount.read(other, "1", version) for version in (None, 1, 2)] == ["b", "a", "b"]
    assert (mount.list(other), mount.list(other, "folder")) == (["1", "folder/"], ["key"])
    tuning = mount.client(node).sys.read_mount_configuration(mount.name)
    assert tuning["options"] == tuning["data"]["options"] == {"version": "2"}
    with pytest.raises(exceptions.InvalidRequest, match="check-and-set"):
        mount.write(node, "1", "c", cas=1)
    with pytest.raises(exceptions.VaultError, match="only for keys"):
        mount.write(node, "1", "c" * 16_384)
    done(node, "stored-key", "destroy", mount.alias, "1?version=2", "--yes")
    for path, version in ("1", 2), ("1", None), ("1", 3), ("2", None):
        with pytest.raises(exceptions.InvalidPath):
            mount.read(other, path, version)
    assert mount.write(node, "1", "d") == 3


def test_writers_at_once_get_different_versions(cluster, node):
    mount = Mount(node)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        versions = list(pool.map(lambda n: mount.write(cluster.nodes[n % 3], "1", n), range(9)))
    assert [mount.read(node, "1", version) for version in versions] == list(range(9))


def test_a_failure_never_looks_like_a_missing_key(node):
    mount, stranger = Mount(node), Mount(node)
    mount.write(node, "1", "a")
    stranger.name = mount.name
    node.client().disable_key(KeyId=key_id(node, mount.alias))
    for who, error in (mount, exceptions.InvalidRequest), (stranger, exceptions.Forbidden):
        for path in "1", "missing":
            with pytest.raises(error):
                who.read(node, path)
        with pytest.raises(error):
            who.list(node)


def test_a_mount_shows_no_objects_of_kmip_and_takes_no_other_name(node):
    mount = Mount(node)
    mount.write(node, "1", "a")
    with enrol(node, mount.name, "--key", mount.alias).connect(node) as wire:
        uid = wire.create()
        assert wire.locate() == [uid] and mount.list(node) == ["1"]
    reader = Mount(node, "--key", mount.alias, "--read-only")
    assert reader.read(node, "1") == "a"
    with pytest.raises(exceptions.Forbidden):
        reader.write(node, "1", "b")
    assert "already in use" in run(node, "kv", "enrol", "transit").stderr


def test_a_mount_outlasts_its_user_and_stays_while_its_key_does(node):
    mount = Mount(node)
    mount.write(node, "1", "a")
    done(node, "user", "delete", mount.name, "--yes")
    mount.token = enrol_mount(node, mount.name, "--key", mount.alias)
    assert mount.read(node, "1") == "a"
    root = hvac.Client(node.endpoint, done(node, "token").strip(), verify=node.authority)
    with pytest.raises(exceptions.InvalidRequest, match="has keys"):
        root.sys.disable_secrets_engine(mount.name)
    node.client().schedule_key_deletion(KeyId=key_id(node, mount.alias))
    root.sys.disable_secrets_engine(mount.name)


def test_a_child_token_reads_the_mount(node):
    mount = Mount(node)
    mount.write(node, "1", "a")
    mount.token = mount.client(node).auth.token.create(ttl="1h")["auth"]["client_token"]
    assert mount.read(node, "1") == "a"


def test_numbers_come_back_unchanged(node):
    mount, numbers = Mount(node), [2**128 + 1, {"below": -(2**64) - 1}, 0.1234567890123457e-300]
    mount.write(node, "1", numbers)
    assert mount.read(node, "1") == numbers


def test_hiding_and_importing_need_their_own_actions(cluster, node):
    mount = Mount(node)
    mount.write(node, "1", "a")
    earlier = [f"kms:{verb}StoredKey" for verb in ("Create", "Update", "Destroy", "Restore")]
    user = new_user(node, allow([*earlier, "kms:ListStoredKeys", "kms:Encrypt"]))
    other = Vault(node.endpoint, lasting_token(node, user), node.authority)
    data = f"/{mount.name}/data/1"
    assert other.send("DELETE", data)[0] == 403
    assert other.with_token(mount.token).send("DELETE", f"{data}?version=7")[0] == 412
    assert other.with_token(mount.token).send("DELETE", data)[0] == 204
    [hidden] = stored_keys(node, mount.alias)
    assert (hidden["State"], hidden["RestorableUntil"]) == ("Hidden", None)
    assert "bao kv undelete" in run(node, "stored-key", "restore", mount.alias, hidden["Id"]).stderr
    with pytest.raises(exceptions.InvalidPath):
        mount.read(cluster.nodes[1], "1")
    assert other.send("GET", data)[0] == 403
    assert "kms:HideStoredKey" in other.error(f"/{mount.name}/undelete/1", versions=[1])
    version = {"version": 9, "created_time": "2020-01-01T00:00:00Z", "destroyed": True}
    assert "kms:ImportKvVersion" in other.error(f"/{mount.name}/migration/2", **version)


def test_a_deletion_with_metadata_needs_its_option_and_can_be_undone(cluster, node):
    def delete(mount):
        mount.client(node).secrets.kv.v2.delete_metadata_and_all_versions("1", mount.name)

    plain, mount, other = Mount(node), Mount(node, "--allow-destroy"), cluster.nodes[1]
    plain.write(node, "1", "a")
    with pytest.raises(exceptions.Forbidden, match="kms:DestroyStoredKey"):
        delete(plain)
    assert plain.read(node, "1") == "a"
    assert [mount.write(node, "1", value) for value in "ab"] == [1, 2]
    delete(mount)
    assert {key["State"] for key in stored_keys(node, mount.alias)} == {"Destroyed"}
    with pytest.raises(exceptions.InvalidPath):
        mount.read(other, "1")
    assert "has no value" in run(node, "stored-key", "restore", mount.alias, "1?version=1").stderr
    assert "warning" not in run(node, "stored-key", "restore", mount.alias, "1?version=2").stderr
    assert mount.read(other, "1") == "b"
    with pytest.raises(exceptions.InvalidRequest, match="check-and-set"):
        mount.write(node, "1", "c", cas=0)
    delete(mount)
    assert mount.write(other, "1", "c", cas=0) == 3
    assert "kv rollback" in run(node, "stored-key", "restore", mount.alias, "1?version=1").stderr
    assert [mount.read(other, "1", version) for version in (None, 1)] == ["c", "a"]


@pytest.mark.parametrize("method", ["PATCH", "POST"])
def test_a_write_that_builds_on_a_version_does_not_outlast_its_deletion(cluster, node, method):
    mount = Mount(node, "--allow-destroy")
    first, second = (Vault(one.endpoint, mount.token, one.authority) for one in cluster.nodes[:2])
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(25):
            data = f"/{mount.name}/data/{number}"
            first.write(data, data={"key": "old"})
            writing = pool.submit(first.send, method, data, {"data": {}, "options": {"cas": 1}})
            assert second.send("DELETE", f"/{mount.name}/metadata/{number}")[0] == 204
            assert writing.result()[0] in (200, 400, 404)
            assert first.send("GET", data)[0] == 404


def test_a_refused_enrolment_creates_nothing(node):
    def check_refused(node, name, cause):
        before = node.client().list_keys()["Keys"]
        refused = run(node, "kv", "enrol", name)
        assert cause in refused.stderr and "Created" not in refused.stderr
        assert node.client().list_keys()["Keys"] == before

    check_refused(node, "transit", "already in use")
    check_refused(node, "sys", "reserved")
    with running(size=1) as without_transit:
        check_refused(without_transit.nodes[0], "database", "Set transit.account")

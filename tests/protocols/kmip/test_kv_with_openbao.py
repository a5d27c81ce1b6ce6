"""A KV mount takes over the versions in a mount of the real OpenBao."""

import http.server
import json
import threading

import hvac
import pytest
from protocols.kmip.kmip_site import run, site, stored_keys
from protocols.kmip.kv_clients import MongoDbVault, MySqlKeyring, PgTdeKeyring
from protocols.kmip.kv_pair import Pair, comparable
from support.audit_trail import output
from support.vault_api import openbao


@pytest.fixture(scope="module")
def cluster():
    with site(size=1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def bao(tmp_path_factory):
    with openbao(tmp_path_factory.mktemp("bao")) as vault:
        yield vault


@pytest.fixture
def pair(node, bao):
    return Pair(node, bao)


def test_the_settings_are_described_as_in_openbao(pair):
    pair.write_there("config", max_versions=10_000)
    theirs = pair.bao.read(f"/{pair.name}/config")
    assert pair.read_here("config") == comparable(theirs, "")
    assert pair.ours.send("GET", "/sys/init") == pair.bao.send("GET", "/sys/init")
    assert pair.ours.status("/sys/init") == 404


def test_perconas_servers_go_on_after_their_mount_has_moved(pair):
    clients = [kind(pair.bao, pair.name) for kind in (MySqlKeyring, MongoDbVault, PgTdeKeyring)]
    for client in clients * 2:
        client.rotate()
        client.read()
    output(pair.migrate("--yes"))
    for client in clients:
        client.vault = pair.ours
        client.read()
        for _ in range(10):
            client.rotate()
        client.read()


def test_pruned_deleted_and_destroyed_versions_keep_their_numbers(pair):
    pair.write_there("metadata/a/key", max_versions=4, custom_metadata={"owner": "shop"})
    for number in range(1, 7):
        pair.write_there("data/a/key", data={"n": number})
    pair.write_there("delete/a/key", versions=[4])
    pair.write_there("destroy/a/key", versions=[6])
    pair.write_there("config", delete_version_after="100h")
    pair.write_there("data/expires", data={"n": 1})
    before = pair.bao.read(f"/{pair.name}/metadata/a/key")

    plan = output(pair.migrate("--plan"))
    assert "pruned below 3; destroyed: 6; deleted or expiring: 4; loses " in plan
    assert "custom_metadata, max_versions" in plan and "mount loses delete_version_after" in plan
    assert stored_keys(pair.node, f"alias/kv-mount/{pair.name}") == []
    assert "version 4 of a/key is deleted there" in pair.migrate("--yes", "--key=a/").stderr
    moved = pair.migrate("--yes")
    assert "exists  a/key\ncopied  expires" in output(moved) and "expires there" in moved.stderr
    assert pair.bao.read(f"/{pair.name}/metadata/a/key") == before
    routes = [f"/{pair.name}/data/a/key?version={number}" for number in range(7)]
    assert [pair.ours.send("GET", route)[0] for route in routes] == [
        pair.bao.send("GET", route)[0] for route in routes
    ]
    metadata = pair.read_here("metadata/a/key")
    assert (metadata["oldest_version"], metadata["current_version"]) == (3, 6)
    assert metadata["versions"]["5"] == comparable(before["versions"]["5"], r"\1Z")

    status, reply = pair.ours.send("POST", f"/{pair.name}/undelete/a/key", {"versions": [4]})
    assert status == 412 and "undelete it there" in reply["errors"][0]
    assert pair.ours.write(f"/{pair.name}/data/a/key", data={"n": 7})["version"] == 7
    pair.write_there("undelete/a/key", versions=[4])
    assert "copied  a/key" in output(pair.migrate("--yes"))
    for number in 3, 4, 5, 7:
        assert pair.read_here(f"data/a/key?version={number}")["data"] == {"n": number}


def test_large_values_and_paths_with_escapes_move(pair):
    values = {"large": "k" * 16_000, "tenants/ann@example.com": "a", "<b>/`c`": "b"}
    theirs = hvac.Client(pair.bao.address, pair.bao.token).secrets.kv.v2
    ours = hvac.Client(pair.node.endpoint, pair.ours.token, verify=pair.node.authority)
    for path, value in values.items():
        theirs.create_or_update_secret(path, {"key": value}, mount_point=pair.name)
    output(pair.migrate("--yes"))
    for path, value in values.items():
        version = ours.secrets.kv.v2.read_secret_version(path, None, pair.name, True)
        assert version["data"]["data"] == {"key": value}


def test_a_path_that_cannot_move_changes_nothing_and_stops_no_other(pair):
    pair.write_there("metadata/pruned", max_versions=1)
    for path in ["taken", "pruned", "with%20space", "works"] * 2:
        pair.write_there(f"data/{path}", data={"from": "there"})
    pair.write_there("data/large", data={"key": "k" * 17_000})
    for path in "taken", "pruned":
        pair.ours.write(f"/{pair.name}/data/{path}", data={"from": "here"})
    moved = pair.migrate("--yes")
    assert moved.returncode == 1 and "4 of 5 paths" in moved.stderr
    for cause in "another version 1", "no longer be the latest", "without spaces", "16384 bytes":
        assert cause in moved.stdout
    for path, origin in ("taken", "here"), ("pruned", "here"), ("works", "there"):
        assert pair.read_here(f"data/{path}")["data"] == {"from": origin}
    assert "has no KV mount other" in pair.migrate("--yes", "--to-kv=other").stderr


@pytest.mark.parametrize("rotated", ["first", "new"])
def test_a_rotation_during_the_move_is_noticed(pair, rotated):
    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if "/data/last" in self.path:
                pair.write_there(f"data/{rotated}", data={"n": 2})
            status, reply = pair.bao.send("GET", self.path.removeprefix("/v1"))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(reply).encode())

    for path in "first", "last":
        pair.write_there(f"data/{path}", data={"n": 1})
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        source = f"--from=http://127.0.0.1:{proxy.server_port}", f"--from-kv={pair.name}"
        moved = run(pair.node, "migrate", *source, "--yes", VAULT_TOKEN=pair.bao.token)
        proxy.shutdown()
    assert f"copied  {rotated}" in output(pair.migrate("--yes"))
    assert pair.read_here(f"data/{rotated}")["data"] == {"n": 2}
    assert moved.returncode == 1 and f"{rotated} has changed during the move" in moved.stderr


def test_a_mount_of_version_1_is_not_taken_for_an_empty_one(pair):
    pair.bao.send("DELETE", f"/sys/mounts/{pair.name}")
    pair.bao.write(f"/sys/mounts/{pair.name}", type="kv", options={"version": "1"})
    pair.write_there("key", value="a")
    assert "no mount of KV version 2" in pair.migrate("--yes").stderr

"""What users of a real API server meet: scripts/long kubernetes. It asks Status once a minute."""

import base64
import collections
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from long.kubernetes.api_server import ApiServer
from protocols.kubernetes.plugin import Plugin
from support.cluster import running

ENCRYPTED = b"k8s:enc:kms:v2:keystead:"
NO_DATA_KEY = b"got unexpected nil transformer"


@pytest.fixture
def plugin():
    with running() as cluster, Plugin(cluster) as plugin:
        yield plugin.start()


@pytest.fixture
def api(plugin):
    with ApiServer(plugin.folder, plugin.socket) as api:
        yield api


def wait(api, what, holds, **how):
    began = time.monotonic()
    api.until(holds, **how)
    print(f"{what} after {time.monotonic() - began:.0f} s")


def can_write(api):
    time.sleep(1)
    return api.write(os.urandom(8).hex()).status == 201


def test_ten_thousand_objects_while_a_node_is_killed_and_the_key_rotates(plugin, api):
    api.start()
    cluster, names, began = plugin.cluster, [f"w{n}" for n in range(10_000)], time.monotonic()
    with ThreadPoolExecutor(8) as pool:
        for at in range(0, len(names), 100):
            replies = pool.map(api.write, names[at : at + 100])
            if at == 1000:
                # The leader, and the node that the plugin calls.
                cluster.nodes[0].kill()
            if at == 2000:
                cluster.await_leader().client().rotate_key_on_demand(KeyId=plugin.key)
            assert {reply.status for reply in replies} == {201}
            # Spread over 150 s, so that the API server notices the rotation meanwhile.
            time.sleep(max(0, began + at * 0.015 - time.monotonic()))
    stored = api.stored()
    assert len(stored) == len(names)
    assert all(value.startswith(ENCRYPTED) and b"password-" not in value for value in stored)
    files = [file for file in (api.folder / "default.etcd").rglob("*") if file.is_file()]
    assert files and not any(b"password-" in file.read_bytes() for file in files)
    materials = collections.Counter(re.search(rb"#[0-9a-f]{32}", value)[0] for value in stored)
    assert len(materials) == 2
    plugin.use_certificate()
    plugin.restart()
    assert api.start().secrets() == {name: f"password-{name}" for name in names}
    print(f"objects under each key material: {list(materials.values())}")


def test_a_disabled_key(plugin, api):
    assert api.start().write("old").status == 201
    plugin.kms.disable_key(KeyId=plugin.key)
    assert can_write(api)
    wait(api, "not ready", lambda: not api.is_ready())
    assert f"{plugin.key} is disabled" in api.health()
    wait(api, "then writes fail", lambda: not can_write(api), within=300)
    assert b"expired at" in api.write("late").data
    assert api.read("old").json()["secret"] == "password-old"
    assert api.answers("/livez")

    api.launch()
    api.until(lambda: NO_DATA_KEY in api.read("old").data)
    assert "DisabledException" in api.health()
    assert not api.is_ready() and not can_write(api)
    plugin.kms.enable_key(KeyId=plugin.key)
    wait(api, "enabled: works", lambda: api.is_ready() and can_write(api))
    assert api.read("old").json()["secret"] == "password-old"


def test_keystead_is_away_for_a_minute(plugin, api):
    assert api.start().write("old").status == 201
    plugin.cluster.kill()
    began, readiness = time.monotonic(), []
    while time.monotonic() < began + 60:
        assert can_write(api) and api.read("old").status == 200
        readiness.append((api.is_ready(), time.monotonic() - began))
    assert "Connection refused" in api.health()
    print(f"not ready after {min(readiness)[1]:.0f} s", api.health())
    plugin.cluster.start()
    wait(api, "ready again", api.is_ready)
    assert can_write(api)


def test_a_missing_permission(plugin, api):
    assert api.start().write("old").status == 201
    plugin.allow("kms:Encrypt")
    api.launch()
    api.until(lambda: f"kms:Decrypt with the key {plugin.key} failed" in api.health())
    api.until(lambda: NO_DATA_KEY in api.read("old").data)
    assert not api.is_ready() and not can_write(api)
    plugin.allow("kms:Encrypt", "kms:Decrypt")
    wait(api, "allowed: works", lambda: api.is_ready() and can_write(api))


def test_moving_from_another_provider_and_back(api):
    keys = [{"name": "old", "secret": base64.b64encode(os.urandom(32)).decode()}]
    other, ours = {"aescbc": {"keys": keys}}, api.provider
    assert api.start(other).write("a").status == 201
    for old, new, prefix in [(other, ours, ENCRYPTED), (ours, other, b"k8s:enc:aescbc:")]:
        api.start(old, new).start(new, old).rewrite()
        assert [value[: len(prefix)] for value in api.stored()] == [prefix]
        assert api.start(new).secrets() == {"a": "password-a"}

"""Generated requests get the same answers from a KV mount and from the real OpenBao.

The differences that these tests allow are in docs/reference/transit-differences.md#kv-mounts.
"""

import collections
import json
import os
import random
import urllib.parse

import pytest
from protocols.kmip.kmip_site import key_id, site
from protocols.kmip.kv_pair import Pair, comparable
from support.vault_api import openbao

REQUESTS = int(os.environ.get("KEYSTEAD_KV_REQUESTS", "500"))
# Castellan raises an error for these, and takes every other status for success.
NOTICED = {403, 408, 412, 500, 503, 504}
PATHS = ["a", "a-1", "b", "b/c+d==", "b/e/f", "tenants/ann@example.com", 'x<y>"z"&;\\']
FOLDERS = ["", "/", "/b", "/b/", "/a", "/tenants", "/b%2Fe"]
MERGE_PATCH = {"Content-Type": "application/merge-patch+json"}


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
    pair = Pair(node, bao, "--allow-destroy")
    pair.write_there("config", max_versions=10_000)
    return pair


@pytest.fixture
def draw():
    return random.Random(os.environ.get("KEYSTEAD_SEED", "1"))


def escaped(path, draw):
    """One of the ways in which clients write a path into a URL."""
    return urllib.parse.quote(path, safe=draw.choice(["/", "/@+=&;", ""]))


def ordinary_request(draw, path):
    """Returns a function that gives the request for a server whose versions begin after `base`."""
    url, version = escaped(path, draw), draw.randint(1, 4)
    data = {"key": "k" * draw.choice([1, 44, 4100, 16_000]), "n": {"m": draw.randrange(10**9)}}
    patch = draw.choice([{"n": None}, {"n": {"m": None, "o": [1, None]}}, {"key": {"p": None}}])
    versions = draw.choice(
        [lambda n: [n], lambda n: [n, n + 1], lambda n: [str(n)], lambda n: n, lambda n: []]
    )
    page = {"after": draw.choice(["", "a", "a-1", "b", "b/", "c", "e/"])}
    page["limit"] = draw.choice([-1, 0, 1, 2, 100])
    query = urllib.parse.urlencode(dict(draw.sample(sorted(page.items()), draw.randint(0, 2))))
    folder, write = draw.choice(FOLDERS), draw.choice(["POST", "PUT"])

    def guarded(data, base):
        return {"data": data, "options": {"cas": 0 if version == 1 else base + version - 1}}

    return draw.choice(
        [
            lambda base: (write, f"data/{url}", {"data": data}),
            lambda base: (write, f"data/{url}", {"data": data, "options": {}}),
            lambda base: (write, f"data/{url}", guarded(data, base)),
            lambda base: ("PATCH", f"data/{url}", {"data": patch}),
            lambda base: ("PATCH", f"data/{url}", guarded(patch, base)),
            lambda base: ("GET", f"data/{url}", None),
            lambda base: ("GET", f"data/{url}?version={base + version}", None),
            lambda base: ("DELETE", f"data/{url}", None),
            lambda base: (write, f"delete/{url}", {"versions": versions(base + version)}),
            lambda base: (write, f"undelete/{url}", {"versions": versions(base + version)}),
            lambda base: ("GET", f"metadata/{url}", None),
            lambda base: ("DELETE", f"metadata/{url}", None),
            lambda base: ("GET", f"metadata{folder}?list=true&{query}", None),
            lambda base: ("LIST", f"metadata{folder}?{query}", None),
        ]
    )


def renumbered(data, base):
    """Keystead reuses no number after the deletion of a path, and OpenBao begins with 1 again."""
    if not isinstance(data, dict) or "keys" in data:
        return data
    data = dict(data)
    for name in data.keys() & {"version", "current_version"}:
        data[name] -= base
    if "metadata" in data:
        data["metadata"] = renumbered(data["metadata"], base)
    if "versions" in data:
        data["versions"] = {str(int(n) - base): one for n, one in data["versions"].items()}
        assert data["oldest_version"] == (base + 1 if base else 0)
        data["oldest_version"] = 0
    return data


def test_ordinary_requests_get_the_answers_of_openbao(pair, draw):
    bases, highest, seen = collections.Counter(), collections.Counter(), collections.Counter()
    for _ in range(REQUESTS):
        path = draw.choice(PATHS)
        request = ordinary_request(draw, path)
        method, route, body = request(0)
        headers = MERGE_PATCH if method == "PATCH" else {}
        status, theirs = pair.send(pair.bao, method, route, body, **headers)
        own_status, ours = pair.send(pair.ours, *request(bases[path]), **headers)
        if route.startswith("data/") and method != "GET" and own_status == 200:
            assert ours["version"] == highest[path] + 1
            highest[path] += 1
        if (method, status) == ("PATCH", 404):
            # OpenBao adds the metadata of a deleted version.
            theirs = None
        assert (own_status, comparable(renumbered(ours, bases[path]), "TIME")) == (
            status,
            comparable(theirs, "TIME"),
        ), (method, route, str(body)[:200])
        if method == "DELETE" and route.startswith("metadata/"):
            bases[path] = highest[path]
        seen[method, route.split("/")[0].split("?")[0], status] += 1
    print(f"{REQUESTS} requests:", *sorted(seen.items()), sep="\n")
    assert bases.total() > 0


PLAIN_WRITE = {"suffix": "", "data": '{"k":1}', "more": "", "end": "}", "headers": {}}
# These parts of a write get OpenBao's status.
ALIKE = {
    "suffix": ["%40a", "%2Fa", "/a/b/c/d/e/f/g/h/i", "?cas=1", "?other=1"],
    "data": ["{}", '"text"', '""', "1", json.dumps({"k": "k" * 16_376})],
    "more": [
        ',"other":1',
        ',"options":null',
        ',"options":{"other":1}',
        *(f',"options":{{"cas":{cas}}}' for cas in ("0", '"0"', 1, -1, 0.5, '"x"', "null", 2**40)),
    ],
    "end": ["", "}\n", ",}"],
    "headers": [{"Content-Type": "text/plain"}, {"X-Vault-Namespace": "root"}],
}
# These reach a limit, or an input that only one server takes.
UNALIKE = {
    "suffix": [
        *("%20a", "%C3%A4", "%25", "%2540", "%3F", "%23", "%00", "%FF", "x" * 300, "/"),
        *("/.well-known/jwks.json", "?data=1", "?help=1"),
    ],
    "data": [
        *("null", "[]", '[{"k":1}]', '{"k":1e999}', '{"k":"\\ud800"}', '{"k":"\udcff"}'),
        *(json.dumps({"k": "k" * size}) for size in (16_377, 100_000, 1_100_000)),
        json.dumps({"k": [0] * 10_001}),
        '{"k":1,"k":2}',
        '{"k":' * 200 + "1" + "}" * 200,
    ],
    "more": [
        *(',"data":{"k":3}', ',"options":[]', ',"options":"x"'),
        *(',"options":{"cas":false}', ',"options":{"cas":true}'),
        *(',"options":{"cas":-0}', ',"options":{"cas":"0x0"}'),
    ],
    "end": ["} x", "}{}"],
    "headers": [
        {"X-Vault-Wrap-TTL": "60"},
        {"Content-Encoding": "identity"},
        {"Content-Type": "application/x-www-form-urlencoded"},
    ],
}


def count_versions(pair, vault, name):
    status, metadata = pair.send(vault, "GET", f"metadata/{name.partition('?')[0]}")
    return len(metadata["versions"]) if status == 200 else 0


def test_no_write_that_only_openbao_keeps_looks_like_a_success(pair, draw):
    seen = collections.Counter()
    for number in range(REQUESTS):
        parts, is_alike = dict(PLAIN_WRITE), True
        for part in draw.sample(sorted(parts), draw.randint(1, 2)):
            choices = draw.choice([ALIKE, UNALIKE])
            parts[part] = draw.choice(choices[part])
            is_alike &= choices is ALIKE
        name, headers = f"odd-{number}{parts['suffix']}", parts["headers"]
        text = f'{{"data":{parts["data"]}{parts["more"]}{parts["end"]}'
        request = "POST", f"data/{name}", text.encode(errors="surrogateescape")
        status = pair.send(pair.bao, *request, **headers)[0]
        own_status = pair.send(pair.ours, *request, **headers)[0]
        case = name, text[:60], text[-60:], headers, status, own_status
        is_kept_here = count_versions(pair, pair.ours, name) == 1
        assert is_kept_here == (own_status == 200), case
        if count_versions(pair, pair.bao, name):
            assert is_kept_here or own_status in NOTICED, case
        assert own_status == status or not is_alike, case
        seen[status, own_status] += 1
    print("statuses of OpenBao and of Keystead:", *sorted(seen.items()), sep="\n")
    assert seen[200, 412] and seen[200, 200] and seen[400, 400]


CHANGES = [
    ("POST", "data/a", {"data": {"k": 2}}),
    ("PATCH", "data/a", {"data": {"k": 2}}),
    ("DELETE", "data/a", None),
    ("POST", "delete/a", {"versions": [1]}),
    ("PUT", "undelete/a", {"versions": [1]}),
    ("DELETE", "metadata/a", None),
]
UNSUPPORTED = [
    ("POST", "destroy/a", {"versions": [1]}),
    ("POST", "metadata/a", {"max_versions": 1}),
    ("PATCH", "metadata/a", {"max_versions": 1}),
    ("POST", "config", {"cas_required": True}),
    ("POST", "delete/a", {"versions": list(range(1, 102))}),
    ("DELETE", "metadata/a/", None),
    ("DELETE", "metadata/a?version=1", None),
]


@pytest.mark.parametrize("stop", ["disable_key", "schedule_key_deletion"])
def test_a_change_that_is_not_made_has_a_status_that_castellan_notices(pair, node, stop):
    pair.ours.write(f"/{pair.name}/data/a", data={"k": 1})
    before = pair.read_here("metadata/a")
    kms, key = node.client(), key_id(node, f"alias/kv-mount/{pair.name}")
    statuses = [pair.send(pair.ours, *request)[0] for request in UNSUPPORTED]
    getattr(kms, stop)(KeyId=key)
    statuses += [pair.send(pair.ours, *request)[0] for request in CHANGES]
    assert statuses == [412] * len(statuses)
    for route in "data/a", "metadata/a", "metadata?list=true":
        assert pair.send(pair.ours, "GET", route)[0] == 400
    if stop == "schedule_key_deletion":
        kms.cancel_key_deletion(KeyId=key)
    kms.enable_key(KeyId=key)
    assert pair.read_here("metadata/a") == before


def test_a_write_to_a_missing_mount_or_in_version_1_is_noticed(pair):
    """Castellan uses the mount `secret` unless its settings name another."""
    for path in "/secret/data/a", "/secret/a", "/a/keys/data/a", "//a/data/a", "/a%2Fdata%2Fa":
        status, reply = pair.ours.send("POST", path, {"data": {}})
        assert status == 412 and "no KV mount" in reply["errors"][0]
    assert pair.ours.status("/transit/data/a") == 404
    status, reply = pair.ours.send("POST", f"/{pair.name}/a", {"key": "k"})
    assert status == 412 and "KV version 2" in reply["errors"][0]
    for method, path in ("GET", "/secret/data/a"), ("POST", "/secret/encrypt/a"):
        assert pair.ours.send(method, path)[0] == 404


def test_the_refusal_of_a_huge_write_announces_the_end_of_its_connection(pair):
    reply = pair.ours.request("POST", f"/{pair.name}/data/a", {"data": {"k": "k" * 1_100_000}})
    assert (reply.status, reply.headers["Connection"]) == (412, "close")


def test_terraform_may_write_metadata_that_changes_nothing(pair):
    defaults = {"max_versions": 0, "cas_required": False, "delete_version_after": "0s"}
    for vault in pair.bao, pair.ours:
        vault.write(f"/{pair.name}/data/a", data={"k": 1})
        for body in {}, defaults, {"custom_metadata": {}}:
            assert pair.send(vault, "PUT", "metadata/a", body)[0] == 204
    for body in {"custom_metadata": {"owner": "ann"}}, {"delete_version_after": "1h"}:
        assert pair.send(pair.ours, "PUT", "metadata/a", body)[0] == 412
    assert pair.send(pair.ours, "PUT", "metadata/missing", {})[0] == 412


def test_pages_of_a_list_end(pair):
    names = [f"{folder}{number}" for folder in ("", "f/") for number in range(7)]
    for name in names:
        pair.ours.write(f"/{pair.name}/data/{name}", data={})
    listed = []
    for _ in names:
        after = urllib.parse.quote(listed[-1] if listed else "")
        status, page = pair.send(pair.ours, "LIST", f"metadata?limit=3&after={after}")
        if status == 404:
            break
        listed += page["keys"]
    assert listed == [*names[:7], "f/"]

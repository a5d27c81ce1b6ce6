"""`keystead migrate` reads each list of a source to its end, or fails and says so."""

import contextlib
import http.server
import json
import socketserver
import ssl
import threading
import uuid

import pytest
from kmip.core import enums
from protocols.kmip import ttlv
from protocols.kmip.kmip_site import enrol, enrol_mount, run, site
from protocols.kmip.ttlv import attribute, identifier, item
from support.audit_trail import output
from support.vault_api import Vault, enable_kv, openbao

LIMIT = "pagination_limit = 2"
REQUIRED_LIMIT = f'{LIMIT}\nrequired_parameters = ["limit"]'
FILTER_SETTING = "list_scan_response_keys_filter_path"


@pytest.fixture(scope="module")
def node():
    with site(size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def bao(tmp_path_factory):
    with openbao(tmp_path_factory.mktemp("bao")) as vault:
        yield vault


@pytest.fixture
def mount():
    return f"m{uuid.uuid4().hex[:8]}"


@contextlib.contextmanager
def serving(server):
    """Gives the server's port."""
    with server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@contextlib.contextmanager
def json_server(answer):
    """`answer` gets the handler of a request, and returns a status and JSON. Gives the address."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, reply = answer(self)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(reply).encode())

        def do_POST(self):
            self.do_GET()

    with serving(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as port:
        yield f"http://127.0.0.1:{port}"


def token_with(bao, rules):
    """`rules` has the further settings of each path that the token may read and list."""
    policy = "".join(
        f'path "{path}" {{\ncapabilities = ["read", "list"]\n{settings}\n}}\n'
        for path, settings in rules.items()
    )
    bao.write(f"/sys/policies/acl/{(name := uuid.uuid4().hex)}", policy=policy)
    return bao.child(policies=[name])


def five_transit_keys(bao, mount):
    bao.write(f"/sys/mounts/{mount}", type="transit")
    names = [f"{mount}-{number}" for number in range(5)]
    for name in names:
        bao.write(f"/{mount}/keys/{name}", exportable=True)
    return names


def migrate_transit(node, source, mount, *options):
    where = f"--from={source.address}", f"--from-transit={mount}", "--to-transit=transit"
    return run(node, "migrate", *where, "--json", *options, VAULT_TOKEN=source.token)


def migrate_kv(node, source, mount, *options, **environment):
    where = f"--from={source.address}", f"--from-kv={mount}"
    return run(node, "migrate", *where, "--json", *options, VAULT_TOKEN=source.token, **environment)


def planned(done, column):
    return [key[column] for key in json.loads(done.stdout)["Keys"]]


@pytest.mark.parametrize("settings", ["", LIMIT, REQUIRED_LIMIT], ids=["whole", "cut", "required"])
def test_all_transit_keys_are_planned_whatever_the_size_of_a_page(node, bao, mount, settings):
    names = five_transit_keys(bao, mount)
    source = token_with(bao, {f"{mount}/keys": settings, f"{mount}/*": ""})
    done = migrate_transit(node, source, mount, "--plan")
    assert done.returncode == 0, done.stderr
    assert planned(done, "Name") == names
    assert (FILTER_SETTING in done.stderr) == bool(settings)


def test_a_filter_that_can_empty_a_page_is_warned_of(node, bao, mount):
    first, *_, last = five_transit_keys(bao, mount)
    settings = LIMIT + f'\n{FILTER_SETTING} = "{{{{ .path }}}}{{{{ .key }}}}"'
    visible = [f"{mount}/keys/{first}", f"{mount}/keys/{last}", f"{mount}/export/*"]
    source = token_with(bao, {f"{mount}/keys": settings} | dict.fromkeys(visible, ""))
    assert FILTER_SETTING in migrate_transit(node, source, mount, "--plan").stderr


def test_all_paths_of_a_kv_mount_move_in_pages(node, bao, mount):
    paths = ["a", "a-b", "a/x", "a/y", "a/z/1", "b+c==", "b+d==", "c", "d/1"]
    ours = Vault(node.endpoint, enrol_mount(node, mount), node.authority)
    enable_kv(bao, mount)
    for path in paths:
        bao.write(f"/{mount}/data/{path}", data={"path": path})
    source = token_with(bao, {f"{mount}/*": LIMIT})
    done = migrate_kv(node, source, mount, "--yes")
    assert done.returncode == 0 and done.stderr.count(FILTER_SETTING) == 1, done.stderr
    assert [ours.read(f"/{mount}/data/{path}")["data"]["path"] for path in paths] == paths


def test_a_source_that_ignores_after_ends_its_list_without_a_warning(node, mount):
    own = Vault(node.endpoint, enrol_mount(node, mount), node.authority)
    for path in "a", "b":
        own.write(f"/{mount}/data/{path}", data={"path": path})
    ignored = []

    def like_vault(path, status, reply):
        if "after=" not in path:
            return status, reply
        ignored.append(path)
        warnings = ["Endpoint ignored these unrecognized parameters: [after]"]
        return 200, own.send("LIST", f"/{mount}/metadata")[1] | {"warnings": warnings}

    with altered(own, like_vault) as source:
        done = migrate_kv(node, source, mount, "--plan")
    assert done.returncode == 0 and "warning" not in done.stderr, done.stderr
    assert ignored and planned(done, "Path") == ["a", "b"]


@contextlib.contextmanager
def altered(source, alter):
    """Gives a source whose replies `alter` may change. It gets the path, status and JSON."""

    def answer(request):
        if request.command == "POST":
            return 403, {"errors": ["permission denied"]}
        return alter(request.path, *source.send("GET", request.path.removeprefix("/v1")))

    with json_server(answer) as address:
        yield Vault(address, source.token)


def test_a_later_page_that_fails_is_no_end_of_the_list(node, bao, mount):
    five_transit_keys(bao, mount)

    def alter(path, status, reply):
        return (403, {"errors": ["permission denied"]}) if "after=" in path else (status, reply)

    with altered(token_with(bao, {f"{mount}/*": LIMIT}), alter) as source:
        done = migrate_transit(node, source, mount, "--plan")
    assert done.returncode == 1 and "to its end, after 2 names" in done.stderr, done.stderr


def test_a_version_that_the_source_leaves_out_is_named(node, bao, mount):
    name = five_transit_keys(bao, mount)[0]
    bao.write(f"/{mount}/keys/{name}/rotate")

    def alter(path, status, reply):
        if path.endswith(f"/keys/{name}"):
            del reply["data"]["keys"]["2"]
        return status, reply

    with altered(bao, alter) as source:
        done = migrate_transit(node, source, mount, "--plan")
    assert done.returncode == 1 and "its version 2" in planned(done, "Notes")[0], done.stdout


@pytest.mark.parametrize("failing", ["/keys?list=true", "/keys/"])
def test_a_transit_move_fails_if_its_check_cannot_read_the_source(node, bao, mount, failing):
    bao.write(f"/sys/mounts/{mount}", type="transit")
    bao.write(f"/{mount}/keys/{mount}", exportable=True)
    seen = []

    def alter(path, status, reply):
        is_check = any("/export/" in earlier for earlier in seen)
        seen.append(path)
        return (503, {"errors": ["sealed"]}) if is_check and failing in path else (status, reply)

    with altered(bao, alter) as source:
        done = migrate_transit(node, source, mount, "--yes")
    assert planned(done, "Result") == ["copied"]
    assert done.returncode == 1 and "cannot look for" in done.stderr, done.stderr


@pytest.mark.parametrize(
    ("operation", "damage"),
    [
        ("ListKeys", {"Truncated": True}),
        ("ListAliases", {"Truncated": True, "NextMarker": ""}),
        ("ListResourceTags", {"Truncated": True}),
        ("ListKeys", {"Keys": {"KeyId": "a"}}),
    ],
)
def test_a_list_of_kms_that_cannot_be_continued_fails(node, tmp_path, operation, damage):
    key = node.client().create_key()["KeyMetadata"]["KeyId"]
    metadata = {"KeyId": key, "Arn": f"arn:aws:kms:us-west-2:999999999999:key/{key}"}
    answers = {
        "ListKeys": {"Keys": [{"KeyId": key}]},
        "DescribeKey": {"KeyMetadata": metadata | {"KeyState": "Enabled"}},
        "GetKeyPolicy": node.client().get_key_policy(KeyId=key),
    }
    answers[operation] = answers.get(operation, {}) | damage
    (profiles := tmp_path / "credentials").write_text(
        "[old]\naws_access_key_id = a\naws_secret_access_key = b\n"
    )

    def answer(request):
        return 200, answers.get(request.headers["X-Amz-Target"].split(".")[1], {})

    with json_server(answer) as address:
        options = f"--from={address}", "--from-profile=old", "--plan"
        done = run(node, "migrate", *options, AWS_SHARED_CREDENTIALS_FILE=str(profiles))
    assert done.returncode == 1 and operation in done.stderr, done


# The objects of the KMIP server, with their Initial Dates.
OBJECTS = {f"object-{number}": 1_700_000_000 + number for number in range(5)}


def migrate_kmip(node, minor, locate, *options):
    """`locate` gets the payload of Locate and the operations so far. It returns identifiers, or
    None to refuse."""
    client, operations = enrol(node, uuid.uuid4().hex), []

    def payload_for(operation, payload):
        if operation == "DISCOVER_VERSIONS":
            version = [item("PROTOCOL_VERSION_MAJOR", 1), item("PROTOCOL_VERSION_MINOR", minor)]
            return [item("PROTOCOL_VERSION", version)]
        if operation == "LOCATE":
            found = locate(payload, operations)
            return None if found is None else [identifier(uid) for uid in found]
        uid = payload["UNIQUE_IDENTIFIER"]
        if operation == "GET":
            kind, _, key = ttlv.symmetric_key(bytes(32))
            return [kind, identifier(uid), key]
        return [identifier(uid), attribute("Initial Date", OBJECTS[uid], ttlv.DATE)]

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            while head := self.rfile.read(8):
                [request] = ttlv.decode(head + self.rfile.read(int.from_bytes(head[4:], "big")))
                operations.append(enums.Operation(request["BATCH_ITEM"]["OPERATION"]).name)
                payload = payload_for(operations[-1], request["BATCH_ITEM"]["REQUEST_PAYLOAD"])
                status = enums.ResultStatus["OPERATION_FAILED" if payload is None else "SUCCESS"]
                fields = [item("RESULT_STATUS", status), item("RESPONSE_PAYLOAD", payload or [])]
                self.wfile.write(item("RESPONSE_MESSAGE", [item("BATCH_ITEM", fields)]).encode())

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*node.cluster.tls)
    server = socketserver.TCPServer(("127.0.0.1", 0), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    with serving(server) as port:
        where = [f"--from-kmip=localhost:{port}", f"--to-key={client.alias}"]
        where += [f"--kmip-certificate={client.folder}/client-with-key.pem"]
        return run(node, "migrate", *where, f"--kmip-ca={node.authority}", "--json", *options)


def offset_in(payload):
    return payload["OFFSET_ITEMS"] if payload.all("OFFSET_ITEMS") else 0


def test_a_kmip_server_that_repeats_its_last_page_loses_no_earlier_one(node):
    def locate(payload, _):
        return list(OBJECTS)[min(offset_in(payload), 4) :][:2]

    done = migrate_kmip(node, 4, locate, "--plan")
    assert output(done) and planned(done, "Id") == list(OBJECTS)


def test_a_refused_page_does_not_drop_the_archived_objects(node):
    def locate(payload, _):
        if payload.all("STORAGE_STATUS_MASK"):
            return None if offset_in(payload) else list(OBJECTS)[:2]
        on_line = list(OBJECTS)[:1]
        return on_line[offset_in(payload) :]

    done = migrate_kmip(node, 4, locate, "--plan")
    assert done.returncode == 1 and "to its end, after 2 objects" in done.stderr, done.stderr


def test_it_says_that_it_could_not_ask_for_archived_objects(node):
    def locate(payload, _):
        return None if payload.all("STORAGE_STATUS_MASK") else list(OBJECTS)[offset_in(payload) :]

    done = migrate_kmip(node, 4, locate, "--plan")
    assert output(done) and "lacks archived objects" in done.stderr, done.stderr


def test_it_says_that_it_could_not_check_a_list_without_paging(node):
    def locate(payload, _):
        if payload.all("ATTRIBUTE"):
            raise ConnectionAbortedError
        return list(OBJECTS)[:3]

    done = migrate_kmip(node, 2, locate, "--plan")
    assert "cannot check whether the list is complete" in done.stderr, done.stderr


@pytest.mark.parametrize(("limit", "status"), [(3, 1), (5, 0)])
def test_a_limit_of_a_kmip_server_without_paging_is_found_out(node, limit, status):
    def locate(payload, _):
        ends = [one["ATTRIBUTE_VALUE"] for one in payload.all("ATTRIBUTE")]
        found = [uid for uid, date in OBJECTS.items() if not ends or ends[0] <= date <= ends[1]]
        return found[:limit]

    done = migrate_kmip(node, 2, locate, "--plan")
    assert done.returncode == status, done.stderr
    assert ("more objects than it lists, such as object-3" in done.stderr) == bool(status)


def test_a_kmip_move_fails_if_its_check_cannot_list(node):
    def locate(payload, operations):
        return None if "GET" in operations else list(OBJECTS)[offset_in(payload) :]

    done = migrate_kmip(node, 4, locate, "--yes")
    assert planned(done, "Result") == ["copied"] * len(OBJECTS)
    assert done.returncode == 1 and "repeat the command" in done.stderr, done.stderr

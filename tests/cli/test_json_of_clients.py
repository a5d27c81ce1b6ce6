"""The JSON results of the commands that move keys, and that enrol and remove clients."""

import json
import pathlib
import socketserver
import ssl
import threading

import pytest
from protocols.kmip.kmip_site import done, enrol, enrol_mount, key_id, run, site
from protocols.kmip.test_migration import OtherServer
from support.audit_trail import development_node
from support.node import CREDENTIALS, OTHER_ACCOUNT
from support.vault_api import Vault, enable_kv, openbao


@pytest.fixture(scope="module")
def node():
    with site(size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def bao(tmp_path_factory):
    with openbao(tmp_path_factory.mktemp("bao")) as vault:
        yield vault


def result(node, *arguments, status=0, **environment):
    """Returns the only JSON value on standard output."""
    ended = run(node, *arguments, "--json", **environment)
    assert ended.returncode == status, ended.stderr
    return json.loads(ended.stdout)


def outcomes(report, name):
    return {key[name]: (key["Action"], key.get("Result")) for key in report["Keys"]}


def key_arn(node, alias):
    return node.client().describe_key(KeyId=alias)["KeyMetadata"]["Arn"]


def test_migrate_names_the_copy_of_each_kms_key(node, tmp_path):
    profiles = tmp_path / "credentials"
    text = "[old]\naws_access_key_id = {}\naws_secret_access_key = {}\n"
    profiles.write_text(text.format(*CREDENTIALS[OTHER_ACCOUNT]))
    with development_node("--ephemeral") as source:

        def migrate(option):
            where = f"--from={source.endpoint}", "--from-profile=old"
            return result(node, "migrate", *where, option, AWS_SHARED_CREDENTIALS_FILE=profiles)

        assert migrate("--plan") == {"IsPlan": True, "Keys": []}
        old = source.client(account=OTHER_ACCOUNT)
        key = old.create_key()["KeyMetadata"]["KeyId"]
        old.create_alias(AliasName="alias/pay", TargetKeyId=key)
        [planned] = migrate("--plan")["Keys"]
        assert (planned["KeyId"], planned["Aliases"]) == (key, ["alias/pay"])
        moved = migrate("--yes")
        copied = planned | {"Result": "copied", "CopyKeyId": key_id(node, "alias/pay")}
        assert moved == {"IsPlan": False, "Keys": [copied]}
        assert outcomes(migrate("--yes"), "KeyId") == {key: ("keep", None)}


def test_migrate_reports_transit_keys_although_one_cannot_move(node, bao):
    bao.write("keys/open", exportable=True)
    bao.write("keys/closed")
    command = "migrate", f"--from={bao.address}", "--from-transit=transit"
    for option, outcome in ("--plan", None), ("--yes", "copied"):
        report = result(node, *command, option, status=1, VAULT_TOKEN=bao.token)
        assert outcomes(report, "Name") == {
            "open": ("copy", outcome),
            "closed": ("unreadable", None),
        }


def test_migrate_reports_kv_paths(node, bao):
    ours = Vault(node.endpoint, enrol_mount(node, "moved"), node.authority)
    ours.write("/moved/data/taken", data={"from": "here"})
    enable_kv(bao, "moved")
    for path in "free", "taken":
        bao.write(f"/moved/data/{path}", data={"from": "there"})
    command = "migrate", f"--from={bao.address}", "--from-kv=moved"
    plan = result(node, *command, "--plan", VAULT_TOKEN=bao.token)
    assert outcomes(plan, "Path") == {"free": ("copy", None), "taken": ("copy", None)}
    for outcome in "copied", "exists":
        free, taken = result(node, *command, "--yes", status=1, VAULT_TOKEN=bao.token)["Keys"]
        assert (free["Result"], taken["Result"]) == (outcome, "failed")
        assert "another version 1" in taken["Error"]


def test_migrate_reports_kmip_objects(node):
    client = enrol(node, "array")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*node.cluster.tls)
    with socketserver.TCPServer(("127.0.0.1", 0), OtherServer) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = [
            "migrate",
            f"--from-kmip=localhost:{server.server_address[1]}",
            f"--to-key={client.alias}",
            f"--kmip-certificate={client.folder}/client-with-key.pem",
            f"--kmip-ca={node.authority}",
            "--key=good",
            "--key=denied",
        ]
        try:
            reports = [result(node, *command, option, status=1) for option in ("--plan", "--yes")]
        finally:
            server.shutdown()
    for report, outcome in zip(reports, (None, "copied"), strict=True):
        assert outcomes(report, "Id") == {"good": ("copy", outcome), "denied": ("fail", None)}


def test_tang_allow_and_remove_name_the_keys(node):
    done(node, "tang", "enrol", "web", "--url=http://127.0.0.1")
    keys = {key["Role"]: key["KeyId"] for key in result(node, "tang", "show", "web")["Keys"]}
    about = {"Name": "web", "KeyId": keys["exchange"]}
    allowed = result(node, "tang", "allow", "web", "--network=10.0.8.0/24")
    assert allowed == about | {"Networks": ["10.0.8.0/24"]}
    assert result(node, "tang", "allow", "web", "--anywhere") == about | {"Networks": []}
    removed = result(node, "tang", "remove", "web", "--yes")
    assert removed == {"Name": "web", "KeyIds": sorted(keys.values())}


def test_kmip_commands_name_the_certificates(node, tmp_path):
    fingerprints = []
    for command in "enrol", "renew":
        enrolled = result(node, "kmip", command, "disks", "--out", tmp_path / command)
        assert set(map(pathlib.Path, enrolled.pop("Files"))) == set((tmp_path / command).iterdir())
        fingerprints.append(enrolled.pop("Fingerprint"))
        assert enrolled == {"Role": "kmip-disks", "KeyArn": key_arn(node, "alias/kmip/disks")}
    assert result(node, "kmip", "remove", "disks", "--yes") == {"RemovedFingerprints": fingerprints}


def test_the_token_of_a_mount_is_only_in_the_result(node):
    ended = run(node, "kv", "enrol", "db", "--json")
    enrolled = json.loads(ended.stdout)
    token = enrolled.pop("VaultToken")
    assert token not in ended.stderr and "VAULT_TOKEN" not in ended.stderr
    arn = key_arn(node, "alias/kv-mount/db")
    about = {"Mount": "db", "UserName": "db", "KeyArn": arn, "VaultAddress": node.endpoint}
    assert enrolled == about
    Vault(node.endpoint, token, node.authority).write("/db/data/key", data={"n": 1})


def test_stored_key_commands_say_whether_they_changed_it(node):
    vault = Vault(node.endpoint, enrol_mount(node, "shop"), node.authority)
    vault.write("/shop/data/key", data={"n": 1})
    alias, name = "alias/kv-mount/shop", "key?version=1"
    about = {"KeyArn": key_arn(node, alias), "Id": name}
    for command in ["destroy", "--yes"], ["restore"]:
        for has_changed in True, False:
            answer = result(node, "stored-key", *command, alias, name)
            assert answer == about | {"HasChanged": has_changed}

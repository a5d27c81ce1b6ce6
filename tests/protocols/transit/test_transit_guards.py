"""A transit key is a KMS key: its policies, its trail and its limits apply."""

import base64
import json
import os
import pathlib
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.audit_trail import development_node, in_file
from support.memory_limit import peak
from support.node import OTHER_ACCOUNT, binary
from support.people import new_user
from support.policies import allow
from support.vault_api import Vault, b64, lasting_token
from urllib3.exceptions import ProtocolError

LONGEST, DATA = 640 << 10, b64(b"the secret data")


@pytest.fixture(scope="module")
def node_environment():
    return {"KEYSTEAD_LOG": "trace"}


def as_user(node, *statements, **more):
    user = new_user(node, *statements, **more)
    return user, Vault(node.endpoint, lasting_token(node, user), node.authority)


def metadata(node, key):
    return node.client().describe_key(KeyId=f"alias/transit/{key}")["KeyMetadata"]


def key_count(node, **who):
    return len(node.client(**who).list_keys(Limit=1000)["Keys"])


def records(node):
    return [json.loads(line) for line in node.output().splitlines() if '"eventName"' in line]


def test_it_is_off_unless_it_is_configured(root):
    with development_node("--ephemeral") as plain:
        assert root.pool.request("GET", f"{plain.endpoint}/v1/sys/health").status == 404


@pytest.mark.parametrize("size", [0, 1, 4096, 4097, LONGEST])
def test_plaintexts_of_every_size(root, key, size):
    plaintext, bound = b64(os.urandom(size)), {"context": b64(b"c"), "associated_data": b64(b"a")}
    text = root.write(f"encrypt/{key}", plaintext=plaintext, **bound)["ciphertext"]
    text = root.write(f"rewrap/{key}", ciphertext=text, **bound)["ciphertext"]
    assert root.write(f"decrypt/{key}", ciphertext=text, **bound)["plaintext"] == plaintext
    for name in bound:
        assert root.status(f"decrypt/{key}", ciphertext=text, **(bound | {name: DATA})) == 400


def test_kms_decrypts_with_the_pairs_of_a_json_context(node, root, key):
    text = root.write(f"encrypt/{key}", plaintext=DATA, context=b64(b'{"a": "b"}'))["ciphertext"]
    blob = base64.b64decode(text.removeprefix("vault:v1:"))
    assert (
        b64(node.client().decrypt(CiphertextBlob=blob, EncryptionContext={"a": "b"})["Plaintext"])
        == DATA
    )


def test_policies_decide_each_item_and_the_trail_has_no_secret(node, key):
    ours = {"StringEquals": {"kms:EncryptionContext:tenant": "a"}}
    user, vault = as_user(node, allow("kms:Encrypt", Condition=ours))
    items = [{"plaintext": DATA, "context": b64(b'{"tenant": "%s"}' % it)} for it in (b"b", b"a")]
    status, reply = vault.send("POST", f"encrypt/{key}", {"batch_input": items})
    denied, done = reply["data"]["batch_results"]
    assert status == 400 and "permission denied" in denied["error"]
    assert vault.status(f"decrypt/{key}", **items[1], **done) == 403
    own = [one for one in records(node) if one["userIdentity"].get("arn") == user.arn][1:]
    results = [(one["eventName"], one.get("errorCode")) for one in own]
    assert results == [("Encrypt", "AccessDenied"), ("Encrypt", None), ("Decrypt", "AccessDenied")]
    assert {one["additionalEventData"]["keysteadProtocol"] for one in own} == {"transit"}
    assert len({one["eventID"] for one in own}) == 3
    assert not any(it in node.output() for it in (DATA, "the secret data", vault.token[-64:]))


@pytest.mark.parametrize(
    "route",
    [f"POST:{it}/{{}}" for it in ("encrypt", "decrypt", "rewrap", "sign", "verify", "hmac", "keys")]
    + ["POST:datakey/wrapped/{}", "POST:random", "POST:keys/{}/rotate", "POST:keys/{}/config"]
    + ["POST:keys/{}/migration/parameters", "POST:keys/{}/migration/versions"]
    + ["GET:keys/{}", "DELETE:keys/{}", "LIST:keys"],
)
def test_every_route_needs_a_permission(node, root, key, route):
    method, path = route.split(":")
    text = root.write(f"encrypt/{key}", plaintext=DATA)["ciphertext"]
    body = {"plaintext": DATA, "input": DATA, "ciphertext": text, "signature": text}
    body |= {"import_token": DATA, "wrapped_versions": DATA}
    bare = node.client("sts").get_session_token()["Credentials"]["SessionToken"]
    strangers = [Vault(node.endpoint, it) for it in ("", root.token[:-1], "test:test", bare)]
    for vault in (as_user(node)[1], *strangers):
        present, absent = (vault.send(method, path.format(it), body) for it in (key, "absent"))
        assert present[0] == 403
        assert json.dumps(present).replace(key, "absent") == json.dumps(absent)


def test_another_account_needs_a_grant_and_manages_nothing(node, key):
    user, vault = as_user(node, allow("*"), account=OTHER_ACCOUNT)
    assert vault.status(f"encrypt/{key}", plaintext=DATA) == 403
    arn = metadata(node, key)["Arn"]
    node.client().create_grant(KeyId=arn, GranteePrincipal=user.arn, Operations=["Encrypt"])
    assert vault.status(f"encrypt/{key}", plaintext=DATA) == 200
    assert vault.status("keys/theirs") == vault.send("LIST", "keys")[0] == 403
    assert key_count(node, account=OTHER_ACCOUNT) == 0


def test_a_session_is_a_token(node, key):
    token = subprocess.check_output([binary(), "token", "--duration=900"], env=node.shell())
    vault = Vault(node.endpoint, token.decode().strip())
    assert vault.status(f"encrypt/{key}", plaintext=DATA) == 200
    assert 0 < vault.send("GET", "/auth/token/lookup-self")[1]["data"]["ttl"] <= 900


def test_a_key_comes_with_its_name_or_not_at_all(node, root):
    before = key_count(node)
    for half in ("alias", "key"):
        naming = allow("kms:CreateAlias", f"arn:aws:kms:*:*:{half}/*")
        assert as_user(node, allow("kms:CreateKey"), naming)[1].status("keys/raced") == 403
    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(root.status, ["keys/raced"] * 8)) == {200}
    assert key_count(node) == before + 1
    named = [
        one for one in records(node) if one["eventName"] == "CreateKey" and "errorCode" not in one
    ]
    assert named[-1]["requestParameters"]["aliasName"] == "alias/transit/raced"


def test_deletion_keeps_the_waiting_period(node, root, key):
    arn = metadata(node, key)["Arn"]
    assert root.send("DELETE", f"keys/{key}")[0] == 400
    assert root.send("POST", f"keys/{key}/config", {"deletion_allowed": True}) == (204, None)
    assert root.send("DELETE", f"keys/{key}") == (204, None)
    assert root.send("GET", f"keys/{key}") == (404, {"errors": []})
    assert node.client().describe_key(KeyId=arn)["KeyMetadata"]["KeyState"] == "PendingDeletion"


# These cases test the wire; crates/node/server/tests/it/transit_refusals.rs has the whole table.
@pytest.mark.parametrize(
    "path, body, cause",
    [
        ("keys/new", {"exportable": True}, "never leaves"),
        ("encrypt/{}", {"plaintext": b64(bytes(LONGEST + 1))}, "more than 655360"),
    ],
)
def test_a_refusal_names_its_cause_and_changes_nothing(node, root, key, path, body, cause):
    def state():
        return key_count(node), root.send("GET", f"keys/{key}")[1]["data"]

    before, (status, reply) = state(), root.send("POST", path.format(key), body)
    assert status == 400 and cause in reply["errors"][0]
    assert state() == before


@pytest.mark.parametrize("header", ["X-Vault-Wrap-TTL", "X-Vault-Namespace"])
def test_a_header_that_would_protect_the_reply_is_refused(root, key, header):
    assert root.send("POST", f"datakey/plaintext/{key}", {}, **{header: "60"})[0] == 400


def test_a_revoked_token_is_over_on_every_node(cluster):
    user, first = as_user(node := cluster.nodes[0], allow("kms:*"))
    vaults = [Vault(one.endpoint, first.token, one.authority) for one in cluster.nodes]
    first.write("/other/keys/k")
    assert first.send("GET", "keys/k")[0] == 404
    iam, named = node.client("iam"), {"UserName": user.name, "AccessKeyId": user.access_key[0]}
    for state, status in [("Active", 200), ("Inactive", 403)] * 10:
        iam.update_access_key(**named, Status=state)
        assert {one.status("/other/encrypt/k", plaintext=DATA) for one in vaults} == {status}


def test_a_disabled_key_is_used_by_no_node(cluster):
    first = as_user(node := cluster.nodes[0], allow("kms:*"))[1]
    vaults = [Vault(one.endpoint, first.token, one.authority) for one in cluster.nodes]
    kms, arn = node.client(), metadata(node, first.write("keys/switched")["name"])["Arn"]
    for change, status in [(kms.disable_key, 400), (kms.enable_key, 200)] * 10:
        change(KeyId=arn)
        assert {one.status("datakey/wrapped/switched") for one in vaults} == {status}


def test_no_log_has_a_secret_even_at_the_level_trace(cluster):
    vault = as_user(cluster.followers[0], allow("kms:*"))[1]
    plaintext, bound = b64(os.urandom(30)), b64(os.urandom(30))
    vault.write("keys/logged")
    text = vault.write("encrypt/logged", plaintext=plaintext, associated_data=bound)["ciphertext"]
    vault.write("decrypt/logged", ciphertext=text, associated_data=bound)
    secrets = [plaintext, bound, vault.token[-64:], vault.write("random")["random_bytes"]]
    secrets.append(vault.write("datakey/plaintext/logged")["plaintext"])
    bad = [{"plaintext": f"{plaintext}!"}, {"plaintext": [plaintext]}, f'{{"{plaintext}'.encode()]
    replies = [vault.send("POST", "encrypt/logged", body) for body in bad]
    assert {status for status, _ in replies} == {400}
    for node in cluster.nodes:
        written = pathlib.Path(node.log.name).read_text() + json.dumps([in_file(node), replies])
        assert " TRACE " in written or '"TRACE"' in written
        assert not [secret for secret in secrets if secret in written]


def test_large_requests_stay_within_the_memory_for_requests():
    def status_of(body):
        try:
            status, reply = Vault(address, token).send("POST", "encrypt/k", body)
        except ProtocolError:
            return "closed"
        return str(reply)[:200] if status == 400 else status

    log = {"KEYSTEAD_LOG": "info,keystead_net=debug"}
    with development_node("--ephemeral", "--transit", environment=log) as node:
        address, token = node.exports["VAULT_ADDR"], node.exports["VAULT_TOKEN"]
        Vault(address, token).write("keys/k")
        longest = json.dumps({"plaintext": b64(bytes(LONGEST))}).encode()
        items = json.dumps({"batch_input": [{"plaintext": b64(bytes(600))}] * 1000}).encode()
        values = json.dumps({"plaintext": DATA, "ignored": [[]] * 4900}).encode()
        before = peak(node)
        with ThreadPoolExecutor(100) as pool:
            bodies = [longest] * 300 + [values] * 300 + [items] * 20
            replies = list(pool.map(status_of, bodies))
        # On a busy machine, a client can be so slow that its time runs out, or the node evicts it.
        late = str({"errors": ["The request body did not arrive in time."]})
        assert {200} <= set(replies) <= {200, 429, late, "closed"}
        assert replies.count("closed") <= node.output().count("closed a connection to free memory")
        assert peak(node) - before < 300
        assert Vault(address, token).send("POST", "encrypt/k", longest + bytes(1 << 19))[0] == 413

"""What anonymous callers, and users with a part of the rights, cannot do."""

import base64
import json
import uuid

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from protocols.tang.tang_site import POINT, decode, enrol, gateway_of, jwk_of, key_id, keys_of, tang
from support.audit_trail import exported, failed, output
from support.node import ACCOUNT
from support.people import new_user
from support.policies import allow, deny

PRIME = 2**521 - 1
X, Y = (int.from_bytes(decode(POINT[name])) for name in "xy")
OTHER = ec.derive_private_key(17, ec.SECP256R1()).public_key().public_numbers()
SOME_THUMBPRINT = "A" * 43
MARK, ADDRESSES = "keystead:tang", "keystead:tang-addresses"
DERIVE, ROOT = "kms:DeriveSharedSecret", f"arn:aws:iam::{ACCOUNT}:root"
HEADER = "x-keystead-tang-client"


def new_key(node, usage="KEY_AGREEMENT", **more):
    created = node.client().create_key(KeySpec="ECC_NIST_P521", KeyUsage=usage, **more)
    return created["KeyMetadata"]["KeyId"]


def unlocks_of(node, machine):
    key = key_id(node, machine.alias)
    records = exported(node, "--operation=DeriveSharedSecret", f"--key-id={key}")
    return [
        (record["additionalEventData"]["keysteadTangClient"], record.get("errorCode"))
        for record in records
    ]


def test_bad_requests_get_an_error_and_reach_no_node(node, machine):
    for body, status in [
        (jwk_of(X, Y + 1), 400),
        (jwk_of(0, 0), 400),
        (jwk_of(X + PRIME, Y), 400),
        (jwk_of(X, Y, length=67), 400),
        (jwk_of(OTHER.x, OTHER.y, "P-256", 32), 400),
        (jwk_of(OTHER.x, OTHER.y, "P-521", 32), 400),
        (POINT | {"alg": "ECDH"}, 400),
        (b"[" * 4000, 400),
        (b"", 400),
        (POINT | {"padding": "x" * 4096}, 413),
    ]:
        assert machine.server.recover(machine.key, body).status == status, body
    assert machine.server.request("GET", f"/rec/{machine.key}").status == 405
    assert unlocks_of(node, machine) == []
    assert machine.unlock() == 200
    assert machine.server.recover(SOME_THUMBPRINT).status == 404


def test_aliases_do_not_mark_a_key(node, gateway, machine):
    kms, exchange = node.client(), new_key(node)
    for alias, key in [
        ("unmarked", exchange),
        (f"unmarked/{SOME_THUMBPRINT}", exchange),
        ("unmarked/signing", new_key(node, "SIGN_VERIFY")),
        (f"{machine.name}/{SOME_THUMBPRINT}", exchange),
    ]:
        kms.create_alias(AliasName=f"alias/tang/{alias}", TargetKeyId=key)
    assert gateway.of("unmarked").request("GET", "/adv").status == 403
    for server in gateway.of("unmarked"), machine.server:
        reply = server.recover(SOME_THUMBPRINT)
        assert reply.status == 403 and exchange not in reply.data.decode()
    gateway.await_log(f"{exchange} lacks the tag")
    signer = key_id(node, "alias/tang/unmarked/signing")
    kms.update_alias(AliasName=f"{machine.alias}/signing", TargetKeyId=signer)
    assert machine.server.request("GET", "/adv").status == 403


def test_the_right_to_tag_neither_marks_a_key_nor_lifts_a_limit(node):
    key = new_key(node, Tags=[{"TagKey": ADDRESSES, "TagValue": "10.0.0.1"}])
    kms = new_user(node, allow("kms:*"), deny("kms:PutKeyPolicy")).client()
    kms.tag_resource(KeyId=key, Tags=[{"TagKey": "team", "TagValue": "web"}])
    for name in MARK, MARK.upper(), ADDRESSES:
        for reply in (
            failed(kms.tag_resource, KeyId=key, Tags=[{"TagKey": name, "TagValue": "web1"}]),
            failed(kms.untag_resource, KeyId=key, TagKeys=["team", name]),
        ):
            assert "kms:PutKeyPolicy" in reply["Error"]["Message"]


def test_the_addresses_hold_for_older_keys_and_the_trail_has_each_attempt(node, gateway):
    machine = enrol(node, gateway, uuid.uuid4().hex, "--from=127.0.0.2/31")
    claim = {"X-Forwarded-For": "127.0.0.2", HEADER: "127.0.0.2"}
    assert (machine.unlock(**claim), machine.unlock(source="127.0.0.3")) == (403, 200)
    assert machine.server.request("GET", "/adv").status == 403
    assert set(unlocks_of(node, machine)) == {("127.0.0.1", "AccessDenied"), ("127.0.0.3", None)}
    output(tang(node, "rotate", machine.name))
    assert (machine.unlock(), machine.unlock(source="127.0.0.2")) == (403, 200)
    output(tang(node, "allow", machine.name, "--from=127.0.0.4,::1"))
    assert (machine.unlock(source="127.0.0.2"), machine.unlock(source="127.0.0.4")) == (403, 200)
    output(tang(node, "allow", machine.name, "--anywhere"))
    assert machine.unlock() == 200
    node.client().disable_key(KeyId=key_id(node, machine.alias))
    assert machine.unlock(source="127.0.0.9") == 403
    # A node that is slow for 400 ms is asked again, so a record may be repeated.
    assert set(unlocks_of(node, machine)) == {
        *((f"127.0.0.{host}", None) for host in (1, 2, 4)),
        *((f"127.0.0.{host}", "AccessDenied") for host in (1, 2)),
        ("127.0.0.9", "DisabledException"),
    }


def test_a_lockout_outlasts_a_rotation_and_holds_in_the_aws_api(node, machine):
    kms, older = node.client(), key_id(node, machine.alias)
    point = kms.get_public_key(KeyId=older)["PublicKey"]
    output(tang(node, "rotate", machine.name))
    kms.disable_key(KeyId=key_id(node, machine.alias))
    assert "is Disabled" in tang(node, "rotate", machine.name).stderr
    assert "already exists" in tang(node, "enrol", machine.name, "--url=http://a").stderr
    assert machine.unlock() == 403
    request = {"KeyId": older, "KeyAgreementAlgorithm": "ECDH", "PublicKey": point}
    assert failed(kms.derive_shared_secret, **request)["Error"]["Code"] == "DisabledException"
    explained = node.run("explain", "--key-id", older, "--principal", ROOT, "--action", DERIVE)
    assert "has no enabled key" in explained.stdout, explained.stderr


def test_a_name_that_is_used_again_does_not_let_the_stolen_machine_in(node, gateway, machine):
    output(tang(node, "rotate", machine.name))
    node.client().delete_alias(AliasName=machine.alias)
    assert machine.unlock() == 403
    assert "would work again" in tang(node, "enrol", machine.name, "--url=http://a").stderr
    assert tang(node, "remove", machine.name).returncode != 0
    removed = output(tang(node, "remove", machine.name, "--yes")).split()
    described = [node.client().describe_key(KeyId=key)["KeyMetadata"] for key in removed]
    assert [key["KeyState"] for key in described] == ["Disabled"] * 4
    assert enrol(node, gateway, machine.name).unlock() == 200
    assert machine.unlock() == 404


def test_the_current_key_counts_as_used_and_the_report_names_it(node, machine):
    output(tang(node, "rotate", machine.name))
    assert machine.unlock() == 200
    usage = node.client().get_key_last_usage(KeyId=key_id(node, machine.alias))
    assert usage["KeyLastUsage"]["Operation"] == "DeriveSharedSecret"
    reported = json.loads(output(node.run("report", "--json")))["TangMachines"]
    assert [row["Addresses"] for row in reported if row["Name"] == machine.name] == ["any"]


def test_a_node_checks_the_header_the_point_and_the_permission(node, machine):
    point = node.client().get_public_key(KeyId=machine.alias)["PublicKey"]
    body = {"KeyId": machine.alias, "KeyAgreementAlgorithm": "ECDH"}
    body["PublicKey"] = base64.b64encode(point).decode()
    assert node.call("DeriveSharedSecret", body, headers={HEADER: "::1"}).status == 200
    assert HEADER in node.call("DeriveSharedSecret", body, headers={HEADER: "web1"}).message
    off_the_curve = {"PublicKey": base64.b64encode(point[:-1] + bytes([point[-1] ^ 1])).decode()}
    refused = node.call("DeriveSharedSecret", body | off_the_curve, headers={HEADER: "::1"})
    assert refused.code == "ValidationException"
    key, secret = new_user(node, allow("kms:*"), deny(DERIVE)).access_key
    how = {"headers": {HEADER: "::1"}, "access_key": key, "secret": secret}
    assert node.call("DeriveSharedSecret", body, **how).code == "AccessDeniedException"


def test_the_rate_is_limited_by_the_address_that_a_trusted_proxy_reports(node, machine, tmp_path):
    options = "--calls-per-minute=2", "--trusted-proxy=127.0.0.2", "--path-prefix=/a/b"
    with gateway_of([node], tmp_path, *options) as gateway:
        server = gateway.of(f"a/b/{machine.name}")

        def status(client, source="127.0.0.2"):
            return server.recover(machine.key, source=source, **{"X-Forwarded-For": client}).status

        assert [status("10.0.0.1") for _ in range(3)] == [200, 200, 429]
        assert status("10.0.0.2") == 200
        assert [status(f"10.0.1.{host}", "127.0.0.3") for host in range(3)] == [200, 200, 429]
        assert gateway.request("GET", "/healthz", source="127.0.0.3").status == 200
    assert {one for one, _ in unlocks_of(node, machine)} == {"10.0.0.1", "10.0.0.2", "127.0.0.3"}


def test_new_credentials_need_no_restart(node, machine, tmp_path):
    def write(key, secret):
        file.write_text(f"[default]\naws_access_key_id={key}\naws_secret_access_key={secret}\n")

    file = tmp_path / "credentials"
    write("AKIA" + "A" * 16, "wrong")
    shared = {"AWS_SHARED_CREDENTIALS_FILE": str(file)}
    with gateway_of([node], tmp_path, "--profile=default", **shared) as gateway:
        gateway.await_log("cannot call its cluster")
        assert gateway.of(machine.name).recover(machine.key).status == 503
        write(*new_user(node, allow("kms:DeriveSharedSecret")).access_key)
        assert gateway.of(machine.name).recover(machine.key).status == 200
        gateway.await_log("has reached its cluster")


def test_a_failed_enrolment_can_be_repeated(node, gateway):
    name = uuid.uuid4().hex
    last_step = deny("kms:CreateAlias", f"arn:aws:kms:*:*:alias/tang/{name}")
    user = new_user(node, allow("kms:*"), last_step)
    done = tang(node, "enrol", name, "--url", gateway.url, user=user)
    assert done.returncode != 0 and "scheduled for deletion" in done.stderr and not done.stdout
    assert enrol(node, gateway, name).unlock() == 200


def test_a_rotation_keeps_the_policy_and_the_tags(node, machine):
    kms, old = node.client(), key_id(node, machine.alias)
    policy = json.loads(kms.get_key_policy(KeyId=old)["Policy"]) | {"Id": "ours"}
    kms.put_key_policy(KeyId=old, Policy=json.dumps(policy))
    kms.tag_resource(KeyId=old, Tags=[{"TagKey": "rack", "TagValue": "7"}])
    output(tang(node, "rotate", machine.name))
    new = keys_of(node, machine.name)[0]["KeyId"]
    assert new != old and json.loads(kms.get_key_policy(KeyId=new)["Policy"]) == policy
    assert kms.list_resource_tags(KeyId=new)["Tags"] == kms.list_resource_tags(KeyId=old)["Tags"]
    listed = json.loads(output(tang(node, "list", "--output=json")))["Machines"]
    [row] = [row for row in listed if row["Name"] == machine.name]
    assert (row["KeyId"], row["State"], row["OlderKeys"]) == (new, "Enabled", 2)


@pytest.mark.parametrize(
    "arguments, cause",
    [
        (["web1.example", "--url=http://a"], "cannot have a dot"),
        (["adv", "--url=http://a"], "paths of the Tang protocol"),
        (["web1", "--url=tang.example:9476"], "expected http://"),
        (["web1", "--url=http://a/'$(id)'"], "expected http://"),
        (["web1", "--url=http://a", "--from=::ffff:10.0.0.1"], "without ::ffff:"),
        (["web1", "--url=http://a", "--from=web1"], "address range"),
        (["web1", "--url=http://a", "--from=" + ",".join(["10.0.0.1"] * 30)], "a tag has 256"),
    ],
)
def test_bad_arguments_create_nothing(node, arguments, cause):
    before = node.client().list_keys(Limit=1000)["Keys"]
    assert cause in tang(node, "enrol", *arguments).stderr
    assert node.client().list_keys(Limit=1000)["Keys"] == before

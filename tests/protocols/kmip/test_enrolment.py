"""Who gets in, with which rights, and until when."""

import datetime
import hashlib
import json
import ssl
import subprocess

import pytest
from kmip.core import enums
from protocols.kmip import ttlv
from protocols.kmip.kmip_site import done, enrol, key_id, run, site, stored_keys
from protocols.kmip.ttlv import Connection, Refusal, attribute, identifier, item
from support import archive_sites, health
from support.audit_trail import exported
from support.node import OTHER_ACCOUNT, eventually
from support.people import new_user
from support.policies import allow

EXPIRY = "keystead_kmip_certificate_expiry_timestamp_seconds"


def own_certificate(folder):
    """Like those of old appliances, it is of X.509 version 1."""
    certificate, key, request = (str(folder / name) for name in ("own.pem", "own.key", "own.csr"))
    new = ["req", "-new", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=array", "-keyout", key]
    subprocess.run(["openssl", *new, "-out", request], check=True, capture_output=True)
    sign = ["x509", "-req", "-in", request, "-signkey", key, "-days", "2", "-out", certificate]
    subprocess.run(["openssl", *sign], check=True, capture_output=True)
    return certificate, key


def fingerprint(certificate):
    with open(certificate) as file:
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(file.read())).hexdigest()


def as_user(user):
    return dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), user.access_key, strict=True))


def test_an_appliance_gets_in_with_its_own_certificate_until_that_is_removed(
    cluster, node, tmp_path
):
    certificate, key = own_certificate(tmp_path)
    other, expected = cluster.nodes[1], fingerprint(certificate)
    files = (other.kmip_port, certificate, key, node.authority)
    # Another account that comes first gets nothing.
    stranger = dict(
        zip(
            ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
            node.credentials(OTHER_ACCOUNT),
            strict=True,
        )
    )
    assert (
        "no KMIP listener"
        in run(node, "kmip", "enrol", "mine", "--fingerprint", expected, **stranger).stderr
    )
    with Connection(*files) as wire, pytest.raises(Refusal, match=f"AUTHENTICATION.*{expected}"):
        wire.locate()
    eventually(lambda: f"SHA-256 {expected}" in other.output(), 10, other.last_words)

    done(node, "kmip", "enrol", "array", "--certificate", certificate)
    listed = json.loads(done(node, "kmip", "list", "--json"))["Certificates"]
    assert [one["Subject"] for one in listed if one["Fingerprint"] == expected] == ["CN=array"]
    eventually(lambda: node.metric(f'{EXPIRY}{{region="{cluster.region}"}}') > 0, 30, str)
    with Connection(*files, newest=ssl.TLSVersion.TLSv1_2) as old, Connection(*files) as wire:
        uid = old.create()
        assert wire.get(uid) == old.get(uid)
        [before] = [one for one in listed if one["Fingerprint"] == expected]
        listed = json.loads(done(node, "kmip", "list", "--json"))["Certificates"]
        [after] = [one for one in listed if one["Fingerprint"] == expected]
        assert after["LastUsed"] and not before["LastUsed"]
        done(node, "kmip", "remove", "array", "--yes")
        with pytest.raises(Refusal, match="no longer enrolled"):
            wire.get(uid)
    with enrol(node, "array", "--key", "alias/kmip/array", command="renew").connect(node) as wire:
        assert wire.locate() == [uid]
    # The other account's certificate ends in two days, but no listener serves that account.
    eventually(lambda: not health.findings(node, "KmipCertificateExpires"), 10, node.last_words)
    assert run(node, "kmip", "remove", "mine", "--yes", **stranger).returncode == 0


def test_a_certificate_that_was_enrolled_by_fingerprint_warns_of_its_end(cluster, node, tmp_path):
    certificate, key = own_certificate(tmp_path)
    other, old = cluster.others(node)[0], fingerprint(certificate)
    done(node, "kmip", "enrol", "pinned", "--fingerprint", old)
    assert health.see(node, "KmipExpiryUnknown")["Subject"] == old
    with Connection(other.kmip_port, certificate, key, node.authority) as wire:
        wire.create()
    health.see_end(other, "KmipExpiryUnknown", asked=node)

    other.restart()
    finding = health.see(other, "KmipCertificateExpires", asked=node)
    assert (finding["Subject"], finding["Severity"]) == (old, "Critical")
    assert finding["Commands"][0]["Run"].startswith("keystead kmip renew pinned --out ")
    renewed = enrol(node, "pinned", command="renew")
    assert health.findings(node, "KmipCertificateExpires")[0]["Commands"] == []
    with renewed.connect(other) as wire:
        wire.locate()
    [finding] = health.findings(node, "KmipCertificateExpires")
    health.follow(node, finding, lambda _, words: done(node, *words[1:]))
    health.see_end(other, "KmipCertificateExpires", asked=node)


def test_the_return_of_a_removed_certificate_is_audited_but_not_a_stranger(node, client, tmp_path):
    stranger = own_certificate(tmp_path)
    done(node, "kmip", "remove", client.name, "--yes")
    for files in (*stranger, node.authority), client.files:
        with Connection(node.kmip_port, *files) as wire, pytest.raises(Refusal, match="enrolled"):
            wire.locate()
    recorded = exported(node, "--operation", "Connect")
    [record] = [one for one in recorded if fingerprint(client.files[0]) in str(one)]
    assert "was removed" in record["errorMessage"]
    assert fingerprint(stranger[0]) not in str(recorded)
    done(
        node, "kmip", "renew", client.name, "--key", client.alias, "--certificate", client.files[0]
    )
    with client.connect(node) as wire:
        wire.locate()


def test_an_expired_certificate_is_audited(cluster, node, tmp_path):
    issued = cluster.operators.issue(dns=["old"], ends=-datetime.timedelta(hours=1))
    files = issued.write(tmp_path / "old.pem", tmp_path / "old.key")
    done(node, "kmip", "enrol", "expired", "--fingerprint", fingerprint(files[0]))
    with Connection(node.kmip_port, *files, node.authority) as wire, pytest.raises(Refusal):
        wire.locate()
    done(node, "kmip", "remove", "expired", "--yes")
    assert "has expired" in str(exported(node, "--operation", "Connect"))


def test_a_client_without_a_certificate_is_logged(node):
    with pytest.raises(OSError), Connection(node.kmip_port, None, None, node.authority) as wire:
        wire.locate()
    eventually(lambda: "sent no certificates" in node.output(), 10, node.last_words)


def test_a_failed_enrolment_leaves_nothing_behind(node, client, tmp_path):
    roles = node.client("iam").list_roles()["Roles"]
    again = run(node, "kmip", "enrol", client.name, "--out", tmp_path / "again")
    assert again.returncode == 1 and "already exists" in again.stderr
    twice = run(node, "kmip", "enrol", "twice", "--certificate", client.files[0])
    assert twice.returncode == 3 and "enrolled already" in twice.stderr
    signing = node.client().create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    wrong = ["--key", signing["KeyMetadata"]["KeyId"], "--out", tmp_path / "wrong"]
    assert "symmetric encryption key" in run(node, "kmip", "enrol", "wrong", *wrong).stderr
    assert node.client("iam").list_roles()["Roles"] == roles and not list(tmp_path.iterdir())


def test_a_further_certificate_needs_the_right_to_pass_the_role(node, client, tmp_path):
    for missing, rights in (
        ("iam:PassRole", ["keystead:*"]),
        ("EnrolKmip", ["keystead:List*", "iam:*", "kms:*"]),
    ):
        user = as_user(new_user(node, allow(rights)))
        refused = run(node, "kmip", "renew", client.name, "--out", tmp_path / "new", **user)
        assert refused.returncode == 3 and missing in refused.stderr


def test_a_policy_can_allow_encrypt_without_get_and_the_trail_tells_them_apart(node, client, wire):
    uid = wire.create(attribute("Activation Date", 1, ttlv.DATE))
    wire.get(uid)
    condition = {"StringEquals": {"keystead:StoredKeyUse": ["Encrypt", "Decrypt"]}}
    policy = {"Version": "2012-10-17", "Statement": [allow("kms:Decrypt", Condition=condition)]}
    node.client("iam").put_role_policy(
        RoleName=f"kmip-{client.name}", PolicyName="stored-keys", PolicyDocument=json.dumps(policy)
    )
    mode = [item("BLOCK_CIPHER_MODE", enums.BlockCipherMode.GCM), item("RANDOM_IV", True)]
    wire.call(
        "ENCRYPT", identifier(uid), item("CRYPTOGRAPHIC_PARAMETERS", mode), item("DATA", b"a")
    )
    for denied in lambda: wire.get(uid), lambda: wire.get("missing"), wire.locate, wire.create:
        with pytest.raises(Refusal, match="PERMISSION_DENIED"):
            denied()
    records = exported(node, "--key", key_id(node, client.alias), "--operation", "Decrypt")
    uses = [
        (one["additionalEventData"]["keysteadStoredKeyUse"], one.get("errorCode"))
        for one in records
    ]
    assert uses == [("Fetch", None), ("Encrypt", None), ("Fetch", "AccessDenied")]
    assert records[0]["requestParameters"]["encryptionContext"] == {"keystead:stored-key": uid}
    assert f"assumed-role/kmip-{client.name}/" in records[0]["userIdentity"]["arn"]
    who_can = ["who-can", "--key-id", key_id(node, client.alias), "--action", "kms:Decrypt"]
    for use, is_allowed in ("Encrypt", True), ("Fetch", False):
        allowed = node.done(*who_can, "--context", f"keystead:StoredKeyUse={use}")
        assert (f"kmip-{client.name}" in allowed) == is_allowed


def test_a_destroyed_key_can_be_restored_but_not_by_its_client(cluster, node, client, wire):
    uid = wire.register(b"secret", ttlv.name("disk"))
    wire.call("DESTROY", identifier(uid))
    with client.connect(cluster.nodes[2]) as other, pytest.raises(Refusal, match="ITEM_NOT_FOUND"):
        other.get(uid)
    [listed] = stored_keys(node, client.alias)
    assert (listed["State"], listed["Names"]) == ("Destroyed", ["disk"]) and listed[
        "RestorableUntil"
    ]
    user = as_user(
        new_user(node, allow(["kms:Describe*", "kms:List*", "kms:Decrypt", "kms:Update*"]))
    )
    assert (
        "kms:RestoreStoredKey"
        in run(node, "stored-key", "restore", client.alias, uid, **user).stderr
    )
    done(node, "stored-key", "restore", client.alias, uid)
    assert wire.locate(ttlv.name("disk")) == [uid] and wire.get(uid) == b"secret"
    warning = run(node, "key", "schedule-deletion", key_id(node, client.alias), "--yes").stderr
    assert "1 stored keys" in warning


def test_a_client_that_may_only_encrypt_cannot_choose_the_iv_of_gcm(node, client, wire):
    uid = wire.create(attribute("Activation Date", 1, ttlv.DATE))
    condition = {"StringEquals": {"keystead:StoredKeyUse": "Encrypt"}}
    policy = {"Version": "2012-10-17", "Statement": [allow("kms:Decrypt", Condition=condition)]}
    node.client("iam").put_role_policy(
        RoleName=f"kmip-{client.name}", PolicyName="stored-keys", PolicyDocument=json.dumps(policy)
    )
    gcm, data = item("BLOCK_CIPHER_MODE", enums.BlockCipherMode.GCM), item("DATA", b"a")
    random_iv = item("CRYPTOGRAPHIC_PARAMETERS", [gcm, item("RANDOM_IV", True)])
    iv = item(
        "IV_COUNTER_NONCE",
        wire.call("ENCRYPT", identifier(uid), random_iv, data)["IV_COUNTER_NONCE"],
    )
    with pytest.raises(Refusal, match="PERMISSION_DENIED"):
        wire.call("ENCRYPT", identifier(uid), item("CRYPTOGRAPHIC_PARAMETERS", [gcm]), data, iv)


@pytest.mark.slow
def test_stored_keys_are_at_risk_until_the_archive_comes_first(tmp_path):
    with site() as cluster:
        node, place = cluster.nodes[0], tmp_path / "place"
        # The advice comes before the first client, whose first key could be lost.
        health.see(node, "StoredKeysAtRisk")
        place.mkdir()
        cluster.settings |= archive_sites.settings(tmp_path, place, archive_before_use=True)
        for member in cluster.nodes:
            member.configure().restart()
        health.see_end(node, "StoredKeysAtRisk")


def test_a_revoked_certificate_stays_out_and_its_attempts_are_recorded(cluster, node, tmp_path):
    certificate, key = own_certificate(tmp_path)
    other, revoked = cluster.nodes[1], fingerprint(certificate)
    files = (other.kmip_port, certificate, key, node.authority)
    done(node, "kmip", "enrol", "stolen", "--certificate", certificate)
    with Connection(*files) as wire:
        wire.locate()
        node.done("credentials", "revoke", revoked, "--yes")
        with pytest.raises(Refusal, match="AUTHENTICATION"):
            wire.locate()
    assert "revoked" in run(node, "kmip", "enrol", "again", "--certificate", certificate).stderr
    with Connection(*files) as wire, pytest.raises(Refusal, match="AUTHENTICATION"):
        wire.locate()
    refusals = [record for record in exported(node) if "errorCode" in record]
    named = [record["additionalEventData"].get("keysteadCertificate") for record in refusals]
    assert named.count(revoked) == 2

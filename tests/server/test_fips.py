"""The settings, records and report of docs/operate/fips.md, in either build.

In the FIPS build the records come from the module's indicator, so `scripts/long fips` compares the
page with that.
"""

import json
import re
import subprocess

import pytest
import urllib3
from support.approval import PAGE, ROWS, Requests, fips_fields, records
from support.nitro import Nitro
from support.node import ACCOUNT, Node, Server, binary, clean_environment, fips_module, serving

REFUSING = {"KEYSTEAD_FIPS_REFUSE_UNAPPROVED": "true"}
DIGEST = {"SigningAlgorithm": "ECDSA_SHA_256", "MessageType": "DIGEST", "Message": bytes(32)}


def signing_key(kms, spec="ECC_NIST_P256"):
    return kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]


def expected_fields(module, unapproved):
    return module, module and not unapproved, unapproved


def test_records_and_refusals_follow_the_page(tmp_path):
    nitro, module = Nitro(), fips_module()
    (tmp_path / "nitro.pem").write_bytes(nitro.pem)
    with serving(tmp_path, {"attestation": {"ca_file": str(tmp_path / "nitro.pem")}}) as server:
        # Large RSA keys take long, and only the module could treat them differently.
        requests = Requests(server, nitro.enclave, () if module else ("RSA_3072", "RSA_4096"))
        assert [row for row in ROWS if all(one.row is not row for one in requests)] == []
        assert server.stop() == 0
        server.environment |= REFUSING
        server.start()
        replies = [server.call(one.operation, one.body) for one in requests]
    trail, wrong = records(server), []
    for request, reply in zip(requests, replies, strict=True):
        ids = request.request_id, reply.headers["x-amzn-RequestId"]
        found = [fips_fields(trail[one]) for one in ids]
        if request.unapproved:
            is_right = reply.status == 400 and reply.code == "UnsupportedOperationException"
            is_right = is_right and reply.message.startswith(f"{request.unapproved[0]} (")
        else:
            is_right = reply.status == 200
        if not is_right or found != [expected_fields(module, request.unapproved)] * 2:
            wrong.append(f"{request}: {found} {reply.text[:200]}")
    assert not wrong, "\n".join(wrong)
    print(f"{len(requests)} requests, {sum(reply.status != 200 for reply in replies)} refused")


def test_a_failed_call_and_a_dry_run_are_judged_by_their_algorithm(tmp_path):
    with serving(tmp_path) as server:
        kms = server.client()
        key = signing_key(kms)
        for kind in "RAW", "DIGEST":
            with pytest.raises(kms.exceptions.KMSInvalidSignatureException):
                kms.verify(KeyId=key, Signature=b"wrong", **DIGEST | {"MessageType": kind})
            with pytest.raises(kms.exceptions.DryRunOperationException):
                kms.sign(KeyId=key, DryRun=True, **DIGEST | {"MessageType": kind})
    for name in "Verify", "Sign":
        found = [fips_fields(one) for one in records(server).values() if one["eventName"] == name]
        assert found == [expected_fields(fips_module(), names) for names in ([], ["ECDSA-DIGEST"])]


def test_a_refusal_comes_after_authorisation_and_in_a_dry_run():
    node = Node(["--ephemeral"], REFUSING).start()
    try:
        kms = node.client(credentials=("test", "test"))
        key = signing_key(kms)
        with pytest.raises(kms.exceptions.UnsupportedOperationException, match="MessageType"):
            kms.sign(KeyId=key, DryRun=True, **DIGEST)
        iam = node.client("iam", credentials=("test", "test"))
        iam.create_user(UserName="nobody")
        made = iam.create_access_key(UserName="nobody")["AccessKey"]
        stranger = node.client(credentials=(made["AccessKeyId"], made["SecretAccessKey"]))
        with pytest.raises(kms.exceptions.ClientError, match="AccessDeniedException"):
            stranger.sign(KeyId=key, **DIGEST)
    finally:
        assert node.stop() == 0


def test_the_report_lists_keys_seals_and_callers(tmp_path):
    with serving(tmp_path) as server:
        kms = server.client()
        nist, koblitz = signing_key(kms), signing_key(kms, "ECC_SECG_P256K1")
        imported = kms.create_key(Origin="EXTERNAL")["KeyMetadata"]["Arn"]
        kms.encrypt(KeyId=kms.create_key()["KeyMetadata"]["Arn"], Plaintext="RSA-OAEP")
        signing_key(kms, "ECC_NIST_EDWARDS25519")
        for kind in "DIGEST", "RAW", "DIGEST":
            kms.sign(KeyId=nist, **DIGEST | {"MessageType": kind})
        assert server.run("seal", "add", "--shares", "2/3").returncode == 0

        found = json.loads(server.run("report", "--fips", "--json").stdout)["Fips"]
        keys = {key["KeyArn"]: key["Algorithm"] for key in found["Keys"]}
        assert keys == {nist: "ECDSA-DIGEST", koblitz: "secp256k1", imported: "RSA-OAEP"}
        assert [(seal["SealId"][:7], seal["Algorithm"]) for seal in found["Seals"]] == [
            ("shares-", "Shamir")
        ]
        callers = {(it["Operation"], it["Algorithm"]): it for it in found["Callers"]}
        assert {names: caller["Calls"] for names, caller in callers.items()} == {
            ("Sign", "ECDSA-DIGEST"): 2,
            ("CreateKey", "secp256k1"): 1,
            ("AddSeal", "Shamir"): 1,
        }
        assert callers["Sign", "ECDSA-DIGEST"]["Principal"] == f"arn:aws:iam::{ACCOUNT}:root"
        assert found["CallersIncomplete"] == []
        assert (koblitz in server.run("report").stdout) == bool(fips_module())
        searched = server.run("audit", "search", "--fips-unapproved", "--operation", "Sign")
        assert searched.stdout.count(" Sign ") == 2, searched.stderr


def test_the_flag_status_and_the_metric_name_the_module(tmp_path):
    module = fips_module()
    with serving(tmp_path, {"fips": {"refuse_unapproved": True}}) as server:
        status = json.loads(server.run("status", "--output", "json").stdout)
        assert (status["FipsModule"], status["FipsRefusesUnapproved"]) == (module, True)
        assert re.search(f"FIPS module +{module or 'none'}", server.run("status").stdout)
        metrics = urllib3.request("GET", f"{server.operations}/metrics").data.decode()
        form = r'^keystead_fips_module{module="(.+)",version="([\d.]+)"} ([01])$'
        name, version, value = re.search(form, metrics, re.M).groups()
        assert "\nkeystead_fips_refuses_unapproved 1\n" in metrics
        if module:
            assert (f"{name} {version}", value) == (module, "1") and f"| {module}," in PAGE
            assert server.await_logged("the FIPS module passed")["module"] == module
        else:
            assert (name, value) == ("AWS-LC", "0")
            assert "only a rehearsal" in server.run("config", "check").stderr


def test_only_the_fips_build_starts_with_require_module(tmp_path):
    server = Server(tmp_path, {"fips": {"require_module": True}}).configure()
    if fips_module():
        assert server.initialise().start().stop() == 0
        return
    commands = ("config", "check"), ("cluster", "init", "--account", ACCOUNT), ("server",)
    runs = [server.run(*command) for command in commands]
    variables = clean_environment(KEYSTEAD_FIPS_REQUIRE_MODULE="true")
    how = {"capture_output": True, "text": True, "timeout": 30, "cwd": tmp_path}
    runs.append(subprocess.run([binary(), "dev"], env=variables, check=False, **how))
    for done in runs:
        assert done.returncode == 1 and "fips.require_module is true" in done.stderr
    assert [file.name for file in tmp_path.iterdir()] == ["keystead.toml"]


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("KEYSTEAD_FIPS_REQUIRE_MODUL", "true", "did you mean KEYSTEAD_FIPS_REQUIRE_MODULE?"),
        ("KEYSTEAD_FIPS_REFUSE_UNAPPROVED", "maybe", "KEYSTEAD_FIPS_*"),
    ],
)
def test_a_mistake_in_a_variable_stops_the_command(name, value, cause):
    command = [binary(), "dev", "--ephemeral", "--listen=127.0.0.1:0"]
    how = {"capture_output": True, "text": True, "timeout": 30}
    done = subprocess.run(command, env=clean_environment(**{name: value}), check=False, **how)
    assert done.returncode == 1 and cause in done.stderr

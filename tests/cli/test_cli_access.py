"""`keystead app`, `user` and `access-key`, and real clients with the printed credentials."""

import json
import os
import subprocess

import boto3
import pytest
from botocore.exceptions import ClientError
from clients.sdks.test_cli_aws import AWS
from server.test_tls import Certificates
from support.audit_trail import development_node
from support.commands import Shell
from support.node import clean_environment, serving
from support.people import iam_of, new_user, unique_name
from support.policies import allow, deny


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A server with TLS, whose CA has a space in its path."""
    certificates = Certificates(tmp_path_factory.mktemp("private ca"))
    with serving(tmp_path_factory.mktemp("access"), certificates.settings) as server:
        server.authority = str(certificates.bundle)
        server.exports["AWS_CA_BUNDLE"] = server.authority
        yield server


@pytest.fixture
def shell(server, tmp_path):
    return Shell(server, tmp_path)


def result(shell, line, **variables):
    return json.loads(shell.output(*line.split(), "--json", **variables))


def client_of(printed, service="kms"):
    return boto3.client(
        service,
        endpoint_url=printed["Endpoint"],
        region_name=printed["Region"],
        verify=printed["CaBundle"],
        aws_access_key_id=printed["AccessKeyId"],
        aws_secret_access_key=printed["SecretAccessKey"],
    )


def variables_of(user):
    return {"AWS_ACCESS_KEY_ID": user.access_key[0], "AWS_SECRET_ACCESS_KEY": user.access_key[1]}


def assert_fails(call, code="AccessDenied", /, **parameters):
    with pytest.raises(ClientError, match=code):
        call(**parameters)


@pytest.mark.parametrize("form", ["shell", "env", "profile"])
def test_aws_needs_only_the_printed_credential(server, shell, form):
    name = unique_name()
    relative = os.path.relpath(server.authority, shell.folder)
    words = "app", "create", name, "--output", form, "--out", "credential"
    assert shell.output(*words, AWS_CA_BUNDLE=relative) == b""
    file = shell.folder / "credential"
    assert file.stat().st_mode & 0o777 == 0o600
    assert server.endpoint in file.read_text()
    command = f"{AWS} kms generate-data-key --key-id alias/{name} --key-spec AES_256"
    if form == "shell":
        variables = {"AWS_SESSION_TOKEN": "of-another-user", "AWS_PROFILE": "another"}
        command = f". {file} && {command}"
    elif form == "env":
        variables = dict(line.split("=", 1) for line in file.read_text().splitlines())
    else:
        file.write_text("[default]\nregion = elsewhere" + file.read_text())
        variables = {"AWS_CONFIG_FILE": str(file), "AWS_PROFILE": name}
    # A client that misses the endpoint must not reach AWS.
    offline = {"https_proxy": f"http://127.0.0.1:{server.port}", "no_proxy": server.host}
    environment = clean_environment(**variables, **offline)
    subprocess.run(["sh", "-c", command], env=environment, cwd="/", check=True, timeout=60)


def test_an_application_can_use_its_key_and_nothing_else(server, shell):
    name = unique_name()
    printed = result(shell, f"app create {name}")
    kms, key = client_of(printed), printed["KeyArn"]
    blob = kms.encrypt(KeyId=f"alias/{name}", Plaintext=b"a")["CiphertextBlob"]
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"a"

    root = server.client()
    other = root.create_key()["KeyMetadata"]["Arn"]
    foreign = root.encrypt(KeyId=other, Plaintext=b"b")["CiphertextBlob"]
    assert_fails(kms.decrypt, CiphertextBlob=foreign)
    assert_fails(kms.re_encrypt, CiphertextBlob=blob, DestinationKeyId=other)
    for call in kms.disable_key, kms.schedule_key_deletion, kms.get_key_policy:
        assert_fails(call, KeyId=key)
    assert_fails(kms.put_key_policy, KeyId=key, Policy=root.get_key_policy(KeyId=key)["Policy"])
    grantee = client_of(printed, "sts").get_caller_identity()["Arn"]
    assert_fails(kms.create_grant, KeyId=key, GranteePrincipal=grantee, Operations=["Decrypt"])
    iam = client_of(printed, "iam")
    for call in kms.create_key, kms.list_keys, iam.list_users, iam.create_access_key:
        assert_fails(call)
    root.update_alias(AliasName=f"alias/{name}", TargetKeyId=other)
    assert_fails(kms.encrypt, KeyId=f"alias/{name}", Plaintext=b"a")

    reader = client_of(result(shell, f"app create {unique_name()} --key {key} --allow Decrypt"))
    assert reader.decrypt(CiphertextBlob=blob)["Plaintext"] == b"a"
    assert_fails(reader.encrypt, KeyId=key, Plaintext=b"a")


def test_signing_and_mac_keys(shell):
    signer = result(shell, f"app create {unique_name()} --spec ECC_NIST_P256 --usage SIGN_VERIFY")
    request = {"KeyId": signer["KeyArn"], "Message": b"a", "SigningAlgorithm": "ECDSA_SHA_256"}
    signature = client_of(signer).sign(**request)["Signature"]
    checker = result(shell, f"app create {unique_name()} --key {signer['KeyArn']} --allow Verify")
    assert client_of(checker).verify(**request, Signature=signature)["SignatureValid"]
    assert_fails(client_of(checker).sign, **request)

    hooks = result(shell, f"app create {unique_name()} --spec HMAC_256 --usage GENERATE_VERIFY_MAC")
    kms = client_of(hooks)
    request = {"KeyId": hooks["KeyArn"], "Message": b"a", "MacAlgorithm": "HMAC_SHA_256"}
    assert kms.verify_mac(**request, Mac=kms.generate_mac(**request)["Mac"])["MacValid"]


def test_a_second_run_or_a_mistake_changes_nothing(shell):
    shell.output("app", "create", "first", "--out", "first.env")
    before = result(shell, "user list"), shell.output("key", "list")
    for line, words in {
        "app create first --out first.env --force": "alias/first already exists",
        "app create second --alias first": "alias/first already exists",
        "app create FIRST": "EntityAlreadyExists",
        "user create first --admin": "EntityAlreadyExists",
        "app create second --out first.env": "exists already",
        "access-key create first --out missing/file": "folder does not exist",
        "app create second --allow PutKeyPolicy": "not a use of this key",
        "app create second --spec HMAC_256 --usage SIGN_VERIFY": "KeyUsage",
        "app create second --output env --ca-path /a$b": "cannot hold",
        "app create shop.example": "use --alias",
        "user create second --key alias/missing": "nothing was created",
        "user create second --group missing": "Deleted the new user",
        "user delete first": "--yes",
        "access-key create first --out /dev/full": "so it was deleted",
        "access-key deactivate AKIAIOSFODNN7EXAMPLE": "no such access key",
        "access-key deactivate ASIAIOSFODNN7EXAMPLE": "revoke-sessions",
    }.items():
        assert words in shell.error(*line.split()), line
    assert (result(shell, "user list"), shell.output("key", "list")) == before


def test_the_life_of_a_colleague(server, shell):
    name, iam = unique_name(), iam_of(server)
    iam.create_group(GroupName=name)
    printed = result(shell, f"user create {name} --admin --group {name}")
    kms, key_id = client_of(printed), printed["AccessKeyId"]
    assert result(shell, f"access-key list --user {name}")[0]["LastUsedDate"] is None
    kms.list_keys()
    assert result(shell, f"access-key deactivate {key_id}")["UserName"] == name
    assert_fails(kms.list_keys, "UnrecognizedClient")
    [row] = result(shell, f"access-key list --user {name}")
    assert (row["Status"], row["ServiceName"]) == ("Inactive", "kms")
    shell.output("access-key", "activate", key_id)
    assert "--yes" in shell.error("access-key", "delete", key_id)
    kms.list_keys()
    second = client_of(result(shell, f"access-key create {name}"))
    assert "First delete one" in shell.error("access-key", "create", name)
    shell.output("access-key", "delete", key_id, "--yes")
    assert_fails(kms.list_keys, "UnrecognizedClient")
    second.list_keys()
    shell.output("user", "delete", name, "--yes")
    assert_fails(iam.get_user, "NoSuchEntity", UserName=name)


def test_your_own_access_key_and_the_roots(server, shell):
    admin = new_user(server, allow("*"), Path="/staff/")
    as_admin = variables_of(admin)
    deactivate = "access-key", "deactivate"
    assert "break-glass" in shell.error(*deactivate, server.credentials()[0])
    spare = iam_of(server).create_access_key()["AccessKey"]["AccessKeyId"]
    assert "only the root" in shell.error(*deactivate, spare, **as_admin)
    assert b"root is inactive" in shell.output(*deactivate, spare)
    assert "another administrator" in shell.error("user", "delete", admin.name, "--yes", **as_admin)
    assert "you are using" in shell.error(*deactivate, admin.access_key[0], **as_admin)
    shell.output(*deactivate, admin.access_key[0], "--yes", **as_admin)
    assert_fails(admin.client().list_keys, "UnrecognizedClient")


def test_a_caller_who_may_not_read_everything(server, shell):
    hidden, visible = new_user(server), new_user(server)
    actions = ["iam:ListUsers", "iam:ListAccessKeys", "iam:UpdateAccessKey"]
    caller = variables_of(new_user(server, allow(actions), deny("iam:List*", hidden.arn)))
    rows = {row["UserName"]: row for row in result(shell, "access-key list", **caller)}
    assert rows[hidden.name] == {"UserName": hidden.name, "Error": "AccessDenied"}
    assert rows[visible.name]["Status"] == "Active" and "LastUsedDate" not in rows[visible.name]
    assert b"(access denied)" in shell.output("user", "list", **caller)
    shell.output("access-key", "deactivate", visible.access_key[0], **caller)
    words = "access-key", "deactivate", hidden.access_key[0]
    assert "--user" in shell.error(*words, **caller)
    shell.output(*words, "--user", hidden.name, **caller)

    alone = new_user(server, allow("iam:ListAccessKeys"))
    [row] = result(shell, "access-key list", **variables_of(alone))
    assert row["UserName"] == alone.name


def test_lists_have_all_pages(server, shell):
    names = {f"many-{number}" for number in range(101)}
    for name in names:
        iam_of(server).create_user(UserName=name)
    last = new_user(server, name="zoe")
    assert names < {row["UserName"] for row in result(shell, "user list")}
    rows = result(shell, "access-key list")
    assert (rows[0]["UserName"], rows[-1]["UserName"]) == (None, last.name)


def test_the_short_access_key_id_of_a_development_node_is_listed(tmp_path):
    with development_node("--ephemeral") as node:
        [row] = result(Shell(node, tmp_path), "access-key list")
        assert row["AccessKeyId"] == "test"

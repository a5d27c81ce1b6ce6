"""Scripts keep working beside the files and variables of other tools. The released programs are
the judges: what one of them does in such an environment, the program under test must do alike."""

import contextlib
import json
import os
import subprocess
from unittest import mock

import boto3
import pytest
import urllib3
from support.link import Link
from support.node import ACCOUNT, binary, eventually
from support.releases import RELEASES
from upgrades.untidy import Machine, Shell, at_default_address

pytestmark = pytest.mark.release

PLAINTEXT = b"the plaintext"


def key_of(node):
    return {
        "AWS_ACCESS_KEY_ID": f"{{{node}_key[0]}}",
        "AWS_SECRET_ACCESS_KEY": f"{{{node}_key[1]}}",
    }


def variables_of(node):
    return key_of(node) | {"AWS_ENDPOINT_URL_KMS": f"{{{node}}}"}


def profile_of(node, name="default"):
    return f"[{name}]\n" + "".join(f"{k.lower()} = {v}\n" for k, v in key_of(node).items())


def web_identity(token="token"):
    return {"AWS_ROLE_ARN": "{role}", "AWS_WEB_IDENTITY_TOKEN_FILE": f"{{folder}}/{token}"}


def default(*lines):
    return {"config": "\n".join(["[default]", *lines, ""])}


STORE, OTHER_REGION = "endpoint_url = {store}", "region = eu-west-1"
COMPANY_CA = "ca_bundle = {folder}/company.pem"
FOREIGN_ROLE = "role_arn = arn:aws:iam::123456789012:role/admin"
ROLE_AT_AWS = f"{FOREIGN_ROLE}\nsource_profile = company"
OLD_KEY = "[company]\naws_access_key_id = AKIAIOSFODNN7EXAMPLE\naws_secret_access_key = old\n"
NOT_UTF8 = "# geändert\n"
WORK = {"config": f"[profile work]\n{STORE}\n{OTHER_REGION}", "AWS_PROFILE": "work"}
NAMED, NEAR_IN_FILE = {"AWS_PROFILE": "default"}, {"credentials": profile_of("near")}
CLOSED = "endpoint_url = {closed}"
# By the release for which the scripts were written.
ENVIRONMENTS = {
    "0.3.0": {
        "store": default(STORE, "region = auto") | key_of("near"),
        "store and key in a file": default(STORE) | {"credentials": profile_of("near")},
        "store and token": default(STORE) | web_identity(),
        "STS of a store": default("services = s", "[services s]", "sts =", f"  {STORE}")
        | web_identity(),
        "store that is off": default("endpoint_url = {closed}") | key_of("near"),
        "malformed endpoint": default("endpoint_url = <your URL>") | key_of("near"),
        "AWS_PROFILE of another tool": WORK | key_of("near"),
        "named store": default(STORE, OTHER_REGION) | NEAR_IN_FILE | NAMED,
        "other JSON service": default("endpoint_url = {json_service}") | key_of("near"),
        "other Region": default(OTHER_REGION) | variables_of("near"),
        "Region with a comment": default("region = eu-west-1 # a/b, c") | variables_of("near"),
        "company's CA": default(STORE, COMPANY_CA) | variables_of("tls"),
        "missing CA": default("ca_bundle = {folder}/gone.pem") | variables_of("tls"),
        "not UTF-8": {"config": NOT_UTF8, "credentials": NOT_UTF8} | variables_of("tls"),
        "unreadable config": {"AWS_CONFIG_FILE": "{folder}", "credentials": profile_of("near")},
        "role at AWS": default(ROLE_AT_AWS) | {"credentials": OLD_KEY + profile_of("near")},
        "role at AWS and token": default(ROLE_AT_AWS) | {"credentials": OLD_KEY} | web_identity(),
        "role without a source": default(FOREIGN_ROLE) | NEAR_IN_FILE,
        "role without a key": default(FOREIGN_ROLE, "credential_source=Environment") | NEAR_IN_FILE,
        "role without a token": default(FOREIGN_ROLE, "web_identity_token_file=x") | NEAR_IN_FILE,
        "two keys": {"credentials": profile_of("near") + profile_of("far")} | NAMED,
        "indented lines": {"credentials": profile_of("near").replace("\naws_s", "\n  aws_s")},
        "mistakes": default(OTHER_REGION, "region = x", "services = s", "sso_role_name = a")
        | NEAR_IN_FILE,
        "claimed name": web_identity("named-token") | {"AWS_ROLE_SESSION_NAME": "job-1"},
        "invalid claimed name": web_identity("badly-named-token"),
    },
    "0.4.0": {
        "cluster in the profile": default("endpoint_url = {far}", OTHER_REGION) | key_of("far"),
        "Region in the profile": default(OTHER_REGION) | variables_of("far"),
        "CA in the profile": default("ca_bundle = {folder}/system.pem")
        | variables_of("tls")
        | {"SSL_CERT_FILE": "{folder}/company.pem"},
        "token for the profile's cluster": default("endpoint_url = {near}") | web_identity(),
    },
}
CASES = [
    pytest.param(version, environment, id=name)
    for version, named in ENVIRONMENTS.items()
    for name, environment in named.items()
]


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Machine(tmp_path_factory.mktemp("untidy"), stack)


@pytest.fixture(autouse=True)
def default_address(machine):
    with at_default_address(machine.nodes["near"]) as link:
        yield link


def run_script(shell, program):
    """Returns the results of the steps that succeed, without what is random, and all messages."""
    results, messages = {}, []

    def step(line, stdin=b"", result=bytes):
        done = shell.run(program, line, stdin)
        messages.append(done.stderr.decode())
        if done.returncode == 0:
            results[line] = result(done.stdout)
        return done.stdout

    step("key describe alias/app --output json", result=json.loads)
    step("key decrypt", step("key encrypt alias/app", PLAINTEXT, bool))
    step("decrypt", step("encrypt --key alias/app", PLAINTEXT, bool))
    step("token", result=bool)
    if "AWS_ROLE_ARN" in shell.variables:
        for line in "credentials", "credentials --endpoint {near}":
            step(line, result=lambda printed: sorted(json.loads(printed)))
    return results, "".join(messages)


@pytest.mark.parametrize(("version", "environment"), CASES)
def test_what_works_with_a_release_works_alike(machine, tmp_path, version, environment):
    shell = Shell(machine, tmp_path, **environment)
    machine.store.requests.clear()
    results, messages = run_script(shell, binary())
    for headers, body in machine.store.requests:
        assert (headers["X-Amz-Target"], body) == ("TrentService.ListKeys", b'{"Limit":1}')
        assert "X-Amz-Security-Token" not in headers
        assert machine.values["near_key"][0] not in str(headers)
    if version == "0.4.0":
        assert "warning" not in messages
    for release in RELEASES:
        expected, its_messages = run_script(shell, release.program())
        if release.version == version:
            assert expected.get("key decrypt") == expected.get("decrypt") == PLAINTEXT, its_messages
        assert {line: results.get(line) for line in expected} == expected, f"{release}: {messages}"


@pytest.mark.parametrize(
    ("line", "warning", "error"),
    [
        (STORE, "does not answer as a KMS", "not with AWS JSON"),
        (OTHER_REGION, "refuses the Region eu-west-1", "The Region is eu-west-1"),
        (ROLE_AT_AWS, "role of profile default is not used", "there is no [company]"),
        ("region = us-east-1\nregion = x", "region is given twice", "region is given twice"),
    ],
    ids=["endpoint", "Region", "role", "mistake"],
)
def test_a_warning_becomes_an_error_with_the_option(machine, tmp_path, line, warning, error):
    shell = Shell(machine, tmp_path, **default(line), credentials=profile_of("near"))
    done = shell.run(binary(), "key list")
    assert (done.returncode, done.stderr.decode().count(warning)) == (0, 1), done.stderr
    done = shell.run(binary(), "key list --profile default")
    assert done.returncode != 0 and error in done.stderr.decode()


def role_in(account, *lines):
    role = default(f"role_arn = arn:aws:iam::{account}:role/job", *lines)
    return role | {"credentials": OLD_KEY + profile_of("near")}


OWN_SOURCE, OTHER_SOURCE = "source_profile = default", "source_profile = company"
NEAR, FOREIGN = "endpoint_url = {near}", "123456789012"
# In each of these, a fallback would succeed. The text is a part of the error.
FAILURES = {
    "denied role": (role_in(FOREIGN, OWN_SOURCE), "AccessDenied"),
    "role in another Region": (role_in(ACCOUNT, OWN_SOURCE, OTHER_REGION), "AccessDenied"),
    "invalid role": (role_in(FOREIGN, OWN_SOURCE, "duration_seconds = 1"), "ValidationError"),
    "role of this account": (role_in(ACCOUNT, OTHER_SOURCE), "InvalidClientTokenId"),
    "role at this endpoint": (role_in(FOREIGN, OTHER_SOURCE, NEAR), "InvalidClientTokenId"),
    "expired token": (
        role_in(ACCOUNT, "web_identity_token_file = {folder}/expired-token"),
        "ExpiredToken",
    ),
    "STS is off": (
        role_in(FOREIGN, OTHER_SOURCE) | {"AWS_ENDPOINT_URL_STS": "{closed}"},
        "connect to",
    ),
    "cluster is off": (default(CLOSED) | NEAR_IN_FILE, "connect to"),
    "named cluster is off": (default(CLOSED) | NAMED | key_of("near"), "connect to"),
    "cluster is busy": (default("endpoint_url = {busy}") | key_of("near"), "status 503"),
    "wrong CA": (default("endpoint_url = {tls}", COMPANY_CA) | key_of("near"), "TLS handshake"),
    "endpoint for KMS": (
        default("services = s", "[services s]", "kms =", f"  {STORE}") | key_of("near"),
        "does not answer as a KMS",
    ),
    "named and unreadable": ({"AWS_CONFIG_FILE": "{folder}"} | NAMED | NEAR_IN_FILE, "directory"),
    "Region of the endpoint": (default(NEAR, OTHER_REGION) | key_of("near"), "Region is eu-west-1"),
    "named endpoint": ({"config": profile_of("near") + STORE} | NAMED, "does not answer as a KMS"),
    "named Region": ({"config": profile_of("near") + OTHER_REGION} | NAMED, "Region is eu-west-1"),
}


@pytest.mark.parametrize("name", FAILURES)
def test_a_setting_that_may_be_for_keystead_is_not_skipped(machine, tmp_path, name):
    environment, error = FAILURES[name]
    done = Shell(machine, tmp_path, **environment).run(binary(), "key list")
    assert done.returncode != 0 and error in done.stderr.decode(), done.stderr


@pytest.mark.parametrize("file", ["config", "credentials"])
def test_the_error_names_the_file_with_a_dead_endpoint(machine, tmp_path, file):
    files = {"config": "[default]\n", "credentials": profile_of("near")}
    files[file] += CLOSED
    done = Shell(machine, tmp_path, **files).run(binary(), "key list")
    assert f"profile default in {tmp_path}/.aws/{file}: " in done.stderr.decode()


def test_a_comment_in_latin_1_hides_no_setting(machine, tmp_path):
    profile = default(NOT_UTF8, "endpoint_url = {tls}")
    done = Shell(machine, tmp_path, **profile, **key_of("tls")).run(binary(), "key list")
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("key encrypt alias/app", b"use the default address"),
        ("credentials --role-arn {role} --token-file {folder}/token", b"with --endpoint"),
        ("login --role-arn {role} --issuer {closed} --client-id cli", b"not answer as a KMS"),
    ],
    ids=["encrypt", "credentials", "login"],
)
def test_a_store_at_both_addresses_gets_no_secret(machine, tmp_path, default_address, line, error):
    default_address.target = machine.store.server_address
    machine.store.requests.clear()
    shell = Shell(machine, tmp_path, **default(STORE), **key_of("near"), **NAMED)
    done = shell.run(binary(), line, PLAINTEXT)
    assert done.returncode == 1 and error in done.stderr, done.stderr
    assert {body for _, body in machine.store.requests} == {b'{"Limit":1}'}


def test_an_unknown_key_is_not_tried_in_another_region(machine, tmp_path, default_address):
    default_address.target, default_address.kept = ("127.0.0.1", machine.nodes["far"].port), []
    shell = Shell(machine, tmp_path, **default(OTHER_REGION), **key_of("near"))
    assert b"UnrecognizedClientException" in shell.run(binary(), "key list").stderr
    assert len(default_address.kept) == 1


def test_decrypt_looks_for_replicas_in_the_clusters_region(machine, tmp_path, default_address):
    key = machine.nodes["near"].client().create_key(MultiRegion=True)["KeyMetadata"]["Arn"]
    shell = Shell(machine, tmp_path, **default(OTHER_REGION), **key_of("near"))
    encrypted = shell.run(binary(), f"encrypt --key {key}", PLAINTEXT).stdout
    default_address.kept = []
    assert shell.run(binary(), "decrypt", encrypted).stdout == PLAINTEXT
    assert any(key.encode() in sent for sent, _ in default_address.kept)
    assert not any(b"arn:aws:kms:eu-west-1" in sent for sent, _ in default_address.kept)


@pytest.mark.parametrize("bundle", [default("ca_bundle = ~/ca.pem"), {"AWS_CA_BUNDLE": "~/ca.pem"}])
def test_cas_in_the_home_directory_work_as_with_boto3(machine, tmp_path, bundle):
    (tmp_path / "ca.pem").symlink_to(machine.values["folder"] / "system.pem")
    others = {"SSL_CERT_FILE": "{folder}/company.pem", "no_proxy": "*"}
    shell = Shell(machine, tmp_path, **bundle, **variables_of("tls"), **others)
    with mock.patch.dict(os.environ, shell.variables, clear=True):
        assert boto3.Session().client("kms", "us-east-1").list_keys()["Keys"]
    done = shell.run(binary(), "key list")
    assert (done.returncode, done.stderr) == (0, b"")


def test_only_the_profiles_cas_count_for_its_own_endpoint(machine, tmp_path):
    profile = default("endpoint_url = {tls}", COMPANY_CA)
    done = Shell(machine, tmp_path, **profile, **variables_of("tls")).run(binary(), "key list")
    assert done.returncode == 1 and b"TLS handshake" in done.stderr


@pytest.mark.parametrize(
    ("value", "bundle", "error"),
    [
        ("false", "company", b""),
        ("true", "system", b""),
        ("true", "company", b"TLS handshake"),
        ("true", "gone", b"read ca_bundle"),
        ("yes", "system", b"must be true or false"),
    ],
)
def test_a_variable_excludes_the_systems_cas(machine, tmp_path, value, bundle, error):
    settings = default(f"ca_bundle = {{folder}}/{bundle}.pem") | NAMED | variables_of("tls")
    shell = Shell(machine, tmp_path, **settings, KEYSTEAD_CA_BUNDLE_ONLY=value)
    done = shell.run(binary(), "key list")
    assert done.returncode == (1 if error else 0) and error in done.stderr, done.stderr


def test_migrate_reads_the_source_in_the_region_of_the_cluster(machine, tmp_path):
    files = default(STORE, OTHER_REGION, COMPANY_CA) | {"credentials": profile_of("tls", "old")}
    shell = Shell(machine, tmp_path, **files, **key_of("near"))
    done = shell.run(binary(), "migrate --from {tls} --from-profile old --plan")
    assert b" in us-east-1, to the account" in done.stdout, done.stderr


@pytest.mark.parametrize("falls_back", [False, True])
def test_a_gateway_finds_a_cluster_that_starts_later(machine, tmp_path, falls_back):
    node = machine.nodes["near"]
    key = node.client().create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    key_id, keys_of_aws = key["KeyMetadata"]["KeyId"], tmp_path / "xks"
    keys_of_aws.write_text(f"{'A' * 20} {'s' * 43}")
    command = [binary(), "xks", "--listen=127.0.0.1:0", "--credentials", keys_of_aws]
    command += ["--key", key_id, "--health-key", key_id]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Link(f"127.0.0.1:{node.port}")))
        target, cluster.target = cluster.target, machine.store.server_address
        cluster.is_cut, cluster.kept = not falls_back, []
        profile = default(f"endpoint_url = http://{cluster.address}")
        variables = Shell(machine, tmp_path, **profile, **key_of("near")).variables
        gateway = subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True)
        stack.enter_context(gateway)
        stack.callback(gateway.terminate)
        url = f"http://{gateway.stdout.readline().split()[-1]}/readyz"
        assert urllib3.request("GET", url).status == (200 if falls_back else 503)
        cluster.target = target
        cluster.heal()

        def uses_the_cluster():
            is_ready = urllib3.request("GET", url).status == 200
            return is_ready and any(key_id.encode() in sent for sent, _ in cluster.kept)

        eventually(uses_the_cluster, 30, lambda: "the gateway does not call the profile's cluster")

"""Scripts keep working beside the files and variables of other tools. The released programs are
the judges: what one of them does in such an environment, the program under test must do alike."""

import contextlib
import json
import subprocess

import pytest
import urllib3
from link import Link
from node import binary, eventually
from releases import RELEASES
from untidy import Machine, Shell, at_default_address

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
ROLE_AT_AWS = "role_arn = arn:aws:iam::123456789012:role/admin\nsource_profile = company"
OLD_KEY = "[company]\naws_access_key_id = AKIAIOSFODNN7EXAMPLE\naws_secret_access_key = old\n"
NOT_UTF8 = "# geändert\n"
WORK = {"config": f"[profile work]\n{STORE}\n{OTHER_REGION}", "AWS_PROFILE": "work"}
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
        "other Region": default(OTHER_REGION) | variables_of("near"),
        "Region with a comment": default("region = eu-west-1 # a/b, c") | variables_of("near"),
        "company's CA": default(STORE, COMPANY_CA) | variables_of("tls"),
        "missing CA": default("ca_bundle = {folder}/gone.pem") | variables_of("tls"),
        "not UTF-8": {"config": NOT_UTF8, "credentials": NOT_UTF8} | variables_of("tls"),
        "unreadable config": {"AWS_CONFIG_FILE": "{folder}", "credentials": profile_of("near")},
        "role at AWS": default(ROLE_AT_AWS) | {"credentials": OLD_KEY + profile_of("near")},
        "role at AWS and token": default(ROLE_AT_AWS) | {"credentials": OLD_KEY} | web_identity(),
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
        (NOT_UTF8, "is not UTF-8", "is not UTF-8"),
    ],
    ids=["endpoint", "Region", "role", "file"],
)
def test_a_warning_becomes_an_error_with_the_option(machine, tmp_path, line, warning, error):
    shell = Shell(machine, tmp_path, **default(line), credentials=profile_of("near"))
    done = shell.run(binary(), "key list")
    assert (done.returncode, done.stderr.decode().count(warning)) == (0, 1), done.stderr
    done = shell.run(binary(), "key list --profile default")
    assert done.returncode != 0 and error in done.stderr.decode()


def test_only_the_profiles_cas_count_for_its_own_endpoint(machine, tmp_path):
    profile = default("endpoint_url = {tls}", COMPANY_CA)
    done = Shell(machine, tmp_path, **profile, **variables_of("tls")).run(binary(), "key list")
    assert done.returncode == 1 and b"TLS handshake" in done.stderr


def test_migrate_reads_the_source_in_the_region_of_the_cluster(machine, tmp_path):
    files = default(STORE, OTHER_REGION, COMPANY_CA) | {"credentials": profile_of("tls", "old")}
    shell = Shell(machine, tmp_path, **files, **key_of("near"))
    done = shell.run(binary(), "migrate --from {tls} --from-profile old --plan")
    assert b" in us-east-1, to the account" in done.stdout, done.stderr


def test_a_gateway_finds_a_cluster_that_starts_later(machine, tmp_path, default_address):
    node = machine.nodes["near"]
    key = node.client().create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    key_id, keys_of_aws = key["KeyMetadata"]["KeyId"], tmp_path / "xks"
    keys_of_aws.write_text(f"{'A' * 20} {'s' * 43}")
    command = [binary(), "xks", "--listen=127.0.0.1:0", "--credentials", keys_of_aws]
    command += ["--key", key_id, "--health-key", key_id]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Link(f"127.0.0.1:{node.port}")))
        cluster.cut()
        default_address.cut()
        profile = default(f"endpoint_url = http://{cluster.address}", OTHER_REGION)
        variables = Shell(machine, tmp_path, **profile, **key_of("near")).variables
        gateway = subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True)
        stack.enter_context(gateway)
        stack.callback(gateway.terminate)
        url = f"http://{gateway.stdout.readline().split()[-1]}/readyz"
        cluster.heal()
        eventually(lambda: urllib3.request("GET", url).status == 200, 20, lambda: "not ready")

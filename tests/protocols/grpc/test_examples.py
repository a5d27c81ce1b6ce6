"""The examples for gRPC clients, from an empty folder and as docs/use/grpc.md says."""

import datetime
import json
import re
import shutil
import sys
from unittest import mock

import pytest
from cluster.machine_clock import MachineClock, needs_libfaketime
from support.certificates import Authority
from support.grpc_examples import EXAMPLES, PAGE, TOOLS, Example
from support.line_client import LineClient
from support.node import ACCOUNT, REGION, Server, example, whole_lines
from support.oidc import AUDIENCE, Issuer
from support.pages import blocks, page_text
from support.people import new_user
from support.policies import allow, policy, statement, text_of
from support.sessions import new_role, trust

ISSUER = Issuer("https://by-file.example.com")
# Other projects use these numbers for options of their own.
OWN_OPTIONS = """
syntax = "proto3";
package own;
import "google/protobuf/descriptor.proto";
option go_package = "example/own";
extend google.protobuf.FieldOptions { optional int64 mine = 50002; }
"""


def start_server(folder, environment=None):
    """A server with TLS, and a key for the examples."""
    authority = Authority("servers")
    certificate, key = authority.issue(dns=["localhost"]).write(
        folder / "own.pem", folder / "own.key"
    )
    (folder / "ca.pem").write_bytes(authority.pem)
    tls = {"certificate": certificate, "key": key}
    (folder / "jwks.json").write_text(ISSUER.jwks())
    issuers = [{"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")}]
    settings = {"tls": tls, "security": {"require_token_proof": True}, "oidc.issuer": issuers}
    server = Server(folder, settings, environment or {}).initialise()
    server.authority = str(folder / "ca.pem")
    server.start()
    kms = server.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName="alias/first", TargetKeyId=key)
    return server


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    server = start_server(tmp_path_factory.mktemp("server"))
    yield server
    assert server.stop() == 0


@pytest.fixture(scope="module")
def python_example(tmp_path_factory):
    """The example in Python, built with the packages of the tests so that nothing is downloaded."""
    copy = Example("Python", tmp_path_factory.mktemp("python"))
    shutil.copytree(EXAMPLES / "python", copy.sources)
    shutil.copy(EXAMPLES / "service-config.json", copy.sources)
    _install, generate = copy.build_commands.splitlines()
    copy.run(generate.replace("python", sys.executable, 1))
    return copy


def new_caller(server, *actions):
    """The variables of an example, for a new user who may do only these actions."""
    user = new_user(server, allow(list(actions or ("kms:Encrypt", "kms:Decrypt"))))
    access_key_id, secret = user.credentials
    return {
        "AWS_ACCESS_KEY_ID": access_key_id,
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_REGION": REGION,
        "AWS_CA_BUNDLE": server.authority,
        "KEYSTEAD_TARGET": f"dns:///localhost:{server.port}",
    }


def with_line_ends(variables):
    """The variables as they come from the files of a Secret."""
    return {name: f"{value}\n" for name, value in variables.items()}


def prepared(language, folder):
    if not shutil.which(TOOLS[language]):
        pytest.skip(f"{TOOLS[language]} is not installed")
    return Example(language, folder).prepare()


def check_example(command, folder, variables):
    """It answers line by line, ends with its input, and fails with the error of a call."""
    with LineClient(command, folder, variables) as client:
        client.echo("hello")
        client.echo("a second line")
        client.process.stdin.close()
        assert client.receive() is None
        assert client.process.wait() == 0, client.error_text()
    with LineClient(command, folder, variables | {"AWS_SECRET_ACCESS_KEY": "wrong"}) as client:
        assert "unauthenticated" in client.failure().lower()


def identities(server):
    """The callers of Encrypt in the audit trail, oldest first."""
    records = map(json.loads, whole_lines(server.folder / "audit.json").splitlines())
    return [record["userIdentity"] for record in records if record.get("eventName") == "Encrypt"]


@pytest.mark.slow
@pytest.mark.parametrize("language", TOOLS)
def test_an_example(server, tmp_path, language):
    copy = prepared(language, tmp_path)
    copy.run(copy.build_commands)
    variables = copy.variables | with_line_ends(new_caller(server))
    check_example(copy.start_command, copy.sources, variables)


def test_the_example_in_python(server, python_example):
    variables = with_line_ends(new_caller(server))
    check_example(f"{sys.executable} main.py", python_example.sources, variables)


def test_the_example_in_rust(server, tmp_path):
    """It is built with the workspace: from an empty folder that would take minutes."""
    node = f"https://localhost:{server.port}"
    # A node that is down: calls go to the other one.
    nodes = {"KEYSTEAD_NODES": f"https://localhost:1,{node}"}
    check_example(example("grpc"), tmp_path, new_caller(server) | nodes)


def test_the_example_in_rust_with_the_token_of_a_pod(server, tmp_path):
    iam = server.client("iam")
    provider = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])
    trusted = {"Federated": provider["OpenIDConnectProviderArn"]}
    trust = statement(Principal=trusted, Action="sts:AssumeRoleWithWebIdentity", Resource=None)
    role = new_role(server, allow("kms:*"), document=text_of(policy(trust)))
    (tmp_path / "token").write_text(ISSUER.token())
    variables = {
        "AWS_CA_BUNDLE": server.authority,
        "AWS_ROLE_ARN": role["Arn"],
        "AWS_WEB_IDENTITY_TOKEN_FILE": "token",
        "KEYSTEAD_NODES": f"https://localhost:{server.port}",
    }
    with LineClient(example("grpc"), tmp_path, variables) as client:
        client.echo("hello")
    assert identities(server)[-1]["arn"].endswith("/keystead-client")


def test_the_values_on_the_page_give_its_token(python_example):
    """The other tests show that a node accepts the tokens of this function."""
    values = dict(re.findall(r"^\| ([\w ]+) \| `(.+)` \|$", page_text(PAGE, "Timed tokens"), re.M))
    code = f"import main; main.time.time = lambda: {values['time']}; print(main.timed_token())"
    printed = python_example.run(
        f"{sys.executable} -c '{code}'",
        AWS_ACCESS_KEY_ID=values["access key id"],
        AWS_SECRET_ACCESS_KEY=values["secret access key"],
        AWS_REGION=values["Region"],
    )
    assert printed.strip() == values["token"]


@needs_libfaketime
def test_the_session_of_a_role_is_renewed(python_example, tmp_path):
    [program] = blocks(PAGE, ["python"])["Use and renew a role's session"]
    (python_example.sources / "role.py").write_text(program)
    clock = MachineClock(tmp_path)
    server = start_server(tmp_path, clock.environment)
    role = new_role(server, allow(["kms:Encrypt", "kms:Decrypt"]))
    variables = new_caller(server, "sts:AssumeRole") | {"AWS_ROLE_ARN": role["Arn"]}
    variables = with_line_ends(variables) | clock.environment

    def start():
        return LineClient(f"{sys.executable} role.py", python_example.sources, variables)

    def run(*arguments):
        done = server.run(*arguments, **clock.environment)
        assert done.returncode == 0, done.stderr

    def session_after(client, minutes):
        """Lets time pass, and returns the session that the next call uses."""
        clock.advance(datetime.timedelta(minutes=minutes))
        client.echo("hello")
        return identities(server)[-1]["accessKeyId"]

    with start() as client, start() as early_client:
        first = session_after(client, minutes=0)
        assert session_after(client, minutes=0) == first

        # A session that ends early fails until the next renewal, which is a minute away.
        early_client.echo("hello")
        run("account", "revoke-sessions", "--account", ACCOUNT, "--role", role["RoleName"])
        assert "UNAUTHENTICATED" in early_client.failure()
        second = session_after(client, minutes=1)
        assert second != first
        run("root-key", "rotate", "--yes")
        assert session_after(client, minutes=1) != second

        # A session that has expired during a pause is replaced before the call.
        last = session_after(client, minutes=180)

        # While renewals fail, the session serves until it expires.
        nobody = trust(Effect="Deny")
        now = clock.now().replace(tzinfo=None)
        with mock.patch("botocore.auth.get_current_datetime", return_value=now):
            iam = server.client("iam")
            iam.update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=nobody)
        for minutes in 1, 0, 57:
            assert session_after(client, minutes) == last
        assert client.error_text().count("The old session stays in use") == 2
        clock.advance(datetime.timedelta(minutes=2))
        last_error = client.failure().rpartition("Traceback")[2]
        assert "UNAVAILABLE" in last_error and "PERMISSION_DENIED" in last_error, last_error
    assert server.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("language", ["Python", "Go"])
def test_a_program_with_options_of_its_own(server, tmp_path, language):
    """Both programs refuse two options with one number."""
    copy = prepared(language, tmp_path)
    (copy.sources / "own").mkdir()
    (copy.sources / "own/own.proto").write_text(OWN_OPTIONS)
    protoc = "protoc -I . --go_out=. --go_opt=paths=source_relative own/own.proto"
    if language == "Python":
        protoc = "python -m grpc_tools.protoc -I . --python_out=. own/own.proto"
        own, main = "import own.own_pb2\n", copy.sources / "main.py"
        main.write_text(main.read_text().replace("import grpc\n", f"import grpc\n{own}", 1))
    else:
        main = copy.sources / "main.go"
        text = main.read_text()
        main.write_text(text.replace("\tkmsv1 ", '\t_ "example/own"\n\tkmsv1 ', 1))
    generate = "python -m grpc_tools.protoc" if language == "Python" else "protoc"
    copy.run(copy.build_commands.replace(f"\n{generate}", f"\n{protoc}\n{generate}", 1))
    assert copy.run(f"echo hello | {copy.start_command}", **new_caller(server)) == "hello\n"

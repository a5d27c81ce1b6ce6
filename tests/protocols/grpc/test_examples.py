"""The examples for gRPC clients, from an empty folder and as docs/use/libraries.md#grpc says."""

import json
import os
import shutil
import subprocess
import venv

import pytest
from support.certificates import Authority
from support.node import ROOT, Server, binary, example, whole_lines
from support.oidc import AUDIENCE, Issuer
from support.pages import blocks
from support.policies import allow, policy, statement, text_of
from support.sessions import new_role

EXAMPLES, PROTOS = ROOT / "examples/grpc", ROOT / "proto/client"
# Packages are downloaded, and compiled.
RUN_SECONDS = 400
ISSUER = Issuer("https://by-file.example.com")
TOOLS = {"Python": "python3", "Go": "go", "Java": "mvn", "Node.js": "npm"}
# Other projects use these numbers for options of their own.
OWN_OPTIONS = """
syntax = "proto3";
package own;
import "google/protobuf/descriptor.proto";
option go_package = "example/own";
extend google.protobuf.FieldOptions { optional int64 mine = 50002; }
"""


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A server with TLS, and a key for the examples."""
    folder = tmp_path_factory.mktemp("server")
    authority = Authority("servers")
    certificate, key = authority.issue(dns=["localhost"]).write(
        folder / "own.pem", folder / "own.key"
    )
    (folder / "ca.pem").write_bytes(authority.pem)
    tls = {"certificate": certificate, "key": key}
    (folder / "jwks.json").write_text(ISSUER.jwks())
    issuers = [{"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")}]
    settings = {"tls": tls, "security": {"require_token_proof": True}, "oidc.issuer": issuers}
    server = Server(folder, settings).initialise()
    server.authority = str(folder / "ca.pem")
    server.start()
    kms = server.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName="alias/first", TargetKeyId=key)
    yield server
    assert server.stop() == 0


@pytest.fixture
def shell(server, tmp_path):
    """Runs commands in an empty folder; gives what they print."""
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "keystead").symlink_to(binary())
    folder = tmp_path / "work"
    folder.mkdir()
    environment = server.shell(
        AWS_CA_BUNDLE=server.authority,
        GOBIN=str(programs),
        KEYSTEAD_PROTOS=str(PROTOS),
        KEYSTEAD_TARGET=f"dns:///localhost:{server.port}",
        PATH=f"{tmp_path}/python/bin:{programs}:{os.environ['PATH']}",
    )

    def run(commands):
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", commands],
            cwd=folder,
            env=environment,
            capture_output=True,
            text=True,
            timeout=RUN_SECONDS,
        )
        assert done.returncode == 0, f"{commands}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"
        return done.stdout

    environment["KEYSTEAD_TOKEN"] = run("keystead credentials token").strip()
    run.folder = folder
    return run


def prepare(shell, tmp_path, language):
    """Copies an example; and makes what its page expects to be installed."""
    if not shutil.which(TOOLS[language]):
        pytest.skip(f"{TOOLS[language]} is not installed")
    name = language.lower().removesuffix(".js")
    shutil.copytree(EXAMPLES / name, shell.folder, dirs_exist_ok=True)
    shutil.copy(EXAMPLES / "service-config.json", shell.folder)
    if language in ("Python", "Go"):
        venv.create(tmp_path / "python", with_pip=True)
    if language == "Go":
        # The compiler of the protos, by the name that it has in distributions.
        shell("pip install --quiet grpcio-tools")
        protoc = tmp_path / "bin/protoc"
        protoc.write_text('#!/bin/sh\nexec python -m grpc_tools.protoc "$@"\n')
        protoc.chmod(0o755)


@pytest.mark.slow
@pytest.mark.parametrize("language", TOOLS)
def test_an_example(shell, tmp_path, language):
    prepare(shell, tmp_path, language)
    [commands] = blocks("docs/use/libraries.md")[f"gRPC in {language}"]
    assert "hello" in shell(commands).splitlines()


def test_the_example_in_rust(shell, server):
    """It is built with the workspace: from an empty folder that would take minutes."""
    program = example("grpc")
    nodes = f"https://localhost:{server.port}"
    assert shell(f"KEYSTEAD_NODES={nodes} {program}") == "hello\n"
    # A node that is down: calls go to the other one.
    assert shell(f"KEYSTEAD_NODES=https://localhost:1,{nodes} {program}") == "hello\n"


def test_the_example_in_rust_with_the_token_of_a_pod(shell, server):
    iam = server.client("iam")
    provider = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])
    trusted = {"Federated": provider["OpenIDConnectProviderArn"]}
    trust = statement(Principal=trusted, Action="sts:AssumeRoleWithWebIdentity", Resource=None)
    role = new_role(server, allow("kms:*"), document=text_of(policy(trust)))
    (shell.folder / "token").write_text(ISSUER.token())
    pod = f"AWS_ROLE_ARN={role['Arn']} AWS_WEB_IDENTITY_TOKEN_FILE=token"
    program = example("grpc")
    assert shell(f"{pod} KEYSTEAD_NODES=https://localhost:{server.port} {program}") == "hello\n"
    last = json.loads(whole_lines(server.folder / "audit.json").splitlines()[-1])
    assert last["userIdentity"]["arn"].endswith("/keystead-client")


@pytest.mark.slow
@pytest.mark.parametrize("language", ["Python", "Go"])
def test_a_program_with_options_of_its_own(shell, tmp_path, language):
    """Both programs refuse two options with one number."""
    prepare(shell, tmp_path, language)
    [commands] = blocks("docs/use/libraries.md")[f"gRPC in {language}"]
    (shell.folder / "own").mkdir()
    (shell.folder / "own/own.proto").write_text(OWN_OPTIONS)
    protoc = "protoc -I . --go_out=. --go_opt=paths=source_relative own/own.proto"
    if language == "Python":
        protoc = "python -m grpc_tools.protoc -I . --python_out=. own/own.proto"
        own, main = "import own.own_pb2\n", shell.folder / "main.py"
        main.write_text(main.read_text().replace("import grpc\n", f"import grpc\n{own}", 1))
    else:
        main = shell.folder / "main.go"
        text = main.read_text()
        main.write_text(text.replace("\tkmsv1 ", '\t_ "example/own"\n\tkmsv1 ', 1))
    generate = "python -m grpc_tools.protoc" if language == "Python" else "protoc"
    commands = commands.replace(f"\n{generate}", f"\n{protoc}\n{generate}", 1)
    assert "hello" in shell(commands).splitlines()

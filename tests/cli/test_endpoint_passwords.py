"""No command prints the password in the URL of an endpoint."""

import socket

import pytest
from support.commands import Shell

ROLE = "--role-arn=arn:aws:iam::000000000000:role/a"
PROFILE = "[profile old]\naws_access_key_id = test\naws_secret_access_key = test\n"


@pytest.fixture
def closed_address():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.mark.parametrize("password", ["hunter2", 'hunter2 "x', "a@hunter2", "a b/hunter2"])
def test_errors(node, tmp_path, closed_address, password):
    url = f"http://user:{password}@{closed_address}"
    (tmp_path / "config").write_text(f"{PROFILE}endpoint_url = {url}\n")
    (tmp_path / "token").write_text("token")
    credentials = ["credentials", ROLE, "--token-file=token"]
    cases = [
        (["key", "list", "--endpoint-url", url], {}),
        (["key", "list"], {"AWS_ENDPOINT_URL_KMS": url}),
        (["key", "list", "--profile=old"], {"AWS_ENDPOINT_URL_KMS": ""}),
        (["migrate", "--plan", "--from-profile=old", f"--from={url}"], {}),
        (["audit", "search", "--endpoint-url", url], {}),
        (["token"], {"AWS_ENDPOINT_URL_STS": url}),
        ([*credentials, "--endpoint", url], {}),
        (credentials, {"AWS_ENDPOINT_URL_STS": url}),
        (["login", ROLE, "--client-id=a", "--profile=new", "--issuer", url], {}),
    ]
    for arguments, variables in cases:
        done = Shell(node, tmp_path).run(*arguments, AWS_CONFIG_FILE="config", **variables)
        said = (done.stdout + done.stderr).decode()
        assert done.returncode != 0 and "hunter2" not in said, arguments
        assert closed_address in said or "before its @" in said, arguments


def test_such_an_endpoint_works(node, tmp_path, key):
    url = node.endpoint.replace("//", "//user:hunter2@")
    shown = Shell(node, tmp_path).output("key", "describe", key["KeyId"], "--endpoint-url", url)
    assert key["Arn"].encode() in shown

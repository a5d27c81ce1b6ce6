"""An option of a command is not dropped without a word."""

import subprocess

import pytest
from support.node import binary


def run(server, line, stdin="", **variables):
    how = {"input": stdin, "capture_output": True, "text": True, "timeout": 60}
    command = [binary(), *line.format(server=server).split()]
    return subprocess.run(command, env=server.shell(**variables), check=False, **how)


def test_a_variable_allows_a_repeated_name_only_for_decryption(server):
    key = server.client().create_key()["KeyMetadata"]["KeyId"]
    ciphertext = run(server, f"key encrypt {key} --context a=2", "text").stdout
    twice, allowed = "--context a=1 --context a=2", {"KEYSTEAD_DECRYPT_REPEATED_NAMES": "true"}
    assert run(server, f"key decrypt {twice}", ciphertext, **allowed).stdout == "text"
    assert run(server, f"key encrypt {key} {twice}", "text", **allowed).returncode == 1


def test_a_name_of_the_context_has_one_value(server):
    key = server.client().create_key()["KeyMetadata"]["KeyId"]
    ciphertext = run(server, f"key encrypt {key} --context a=2 --context a=2", "text").stdout
    assert run(server, "key decrypt --context a=2", ciphertext).stdout == "text"
    for command in f"key encrypt {key}", "key decrypt", f"encrypt --key {key}", "decrypt":
        done = run(server, f"{command} --context a=1 --context a=2", ciphertext)
        assert (done.returncode, done.stdout) == (1, "")
        assert "--context has a twice" in done.stderr


NODE = "--config {server.configuration}"
REFUSED = {
    f"audit verify --proof forged {NODE}": "--verifier-key",
    f"audit verify --directory altered {NODE}": "--verifier-key",
    # 0.0.0.0 reaches the server of this test, but is no loopback address.
    "key list --endpoint-url htps://0.0.0.0:{server.port}": "unknown scheme",
    "key create --tag a=1 --tag a=2": "Duplicate tag keys",
}


@pytest.mark.parametrize("line", REFUSED)
def test_an_option_that_cannot_apply_is_refused(server, line):
    done = run(server, line)
    assert done.returncode != 0 and REFUSED[line] in done.stderr, done.stderr


@pytest.mark.parametrize(("scheme", "warns"), [("h2c", False), ("TCP", False), ("kms", True)])
def test_other_schemes_mean_plain_http(server, scheme, warns):
    done = run(server, f"key create --endpoint-url {scheme}://127.0.0.1:{server.port}")
    assert done.returncode == 0 and ("unknown scheme" in done.stderr) == warns


@pytest.mark.parametrize("command", ["withdraw", "erasure-status"])
@pytest.mark.parametrize("multi_region", [False, True])
def test_an_endpoint_for_all_key_commands_gets_a_warning(server, command, multi_region):
    key = server.client().create_key(MultiRegion=multi_region)["KeyMetadata"]["KeyId"]
    done = run(server, f"key --endpoint-url {server.endpoint} {command} --key-id {key} {NODE}")
    assert done.returncode == 0 and key in done.stdout, done.stderr
    assert "--endpoint-url is not used" in done.stderr


@pytest.mark.parametrize("command", ["search", "export"])
def test_key_id_comes_before_key(server, command):
    other, key = (server.client().create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
    done = run(server, f"audit {command} --key {other} --key-id {key} {NODE}")
    assert done.returncode == 0 and key in done.stdout and other not in done.stdout, done.stderr
    assert "--key is not used" in done.stderr


def test_the_token_of_a_session_warns_of_a_duration(server):
    session = server.client("sts").get_session_token()["Credentials"]
    done = run(
        server,
        "token --duration 900",
        AWS_ACCESS_KEY_ID=session["AccessKeyId"],
        AWS_SECRET_ACCESS_KEY=session["SecretAccessKey"],
        AWS_SESSION_TOKEN=session["SessionToken"],
    )
    assert done.returncode == 0 and "--duration is not used" in done.stderr

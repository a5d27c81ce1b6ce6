"""What commands print is complete, and does not act on the terminal."""

import json
import re
import subprocess

import pytest
from support.node import binary, serving
from support.people import new_user
from support.policies import ROOT, allow, policy, statement, text_of

TEXT = "before\x1b[2J\x9b31m\u202e\u2066\rafter"
ACTING = re.compile("[\x1b\x9b\u202e\u2066\r]")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A server without the keys of other tests."""
    with serving(tmp_path_factory.mktemp("output")) as server:
        yield server


@pytest.fixture(scope="module")
def key(server):
    """Its description has the text, and so has a condition of its policy."""
    condition = {"StringEquals": {"kms:EncryptionContext:a": TEXT}}
    denial = statement(Effect="Deny", Action="kms:GenerateDataKey", Condition=condition)
    document = text_of(policy(statement(), denial))
    return server.client().create_key(Description=TEXT, Policy=document)["KeyMetadata"]["Arn"]


def run(server, *words, stdin=b"", **variables):
    how = {"input": stdin, "capture_output": True, "timeout": 60}
    return subprocess.run([binary(), *words], env=server.shell(**variables), check=False, **how)


QUESTION = "--action kms:GenerateDataKey --key-id {key} --config {config}"


@pytest.mark.parametrize(
    "line",
    [
        "key list",
        "key list --output json",
        "key describe {key}",
        f"who-can {QUESTION}",
        f"explain --principal {ROOT} {QUESTION}",
        "key describe {text}",
        "key put-policy {key} {text}",
        "key list --output {text}",
    ],
)
def test_results_and_errors_are_escaped(server, key, line):
    words = [word.format(key=key, config=server.configuration, text=TEXT) for word in line.split()]
    done = run(server, *words, CLICOLOR_FORCE="1")
    printed = (done.stdout + done.stderr).decode()
    assert "before" in printed and not ACTING.search(printed), ascii(printed)


def test_json_and_plaintexts_keep_their_values(server, key):
    described = run(server, "key", "describe", key, "--output=json").stdout
    assert json.loads(described)["Description"] == TEXT
    assert not ACTING.search(described.decode())
    ciphertext = run(server, "key", "encrypt", key, stdin=TEXT.encode()).stdout
    assert run(server, "key", "decrypt", stdin=ciphertext).stdout == TEXT.encode()


def test_the_list_marks_a_key_that_the_caller_may_not_read(server, key):
    owner = new_user(server, allow(["kms:CreateKey", "kms:CreateAlias"]))
    document = text_of(policy(statement(Principal={"AWS": owner.arn})))
    private = owner.client().create_key(Policy=document)["KeyMetadata"]
    owner.client().create_alias(AliasName="alias/private", TargetKeyId=private["KeyId"])
    done = run(server, "key", "list")
    assert done.returncode == 0 and b"may not describe 1 of" in done.stderr, done.stderr
    assert re.search(rf"{private['KeyId']} +\(access denied\) +alias/private", done.stdout.decode())
    rows = json.loads(run(server, "key", "list", "--output=json").stdout)
    errors = {row["Arn"]: row.get("Error") for row in rows}
    assert errors == {key: None, private["Arn"]: "AccessDeniedException"}


def test_the_list_fails_without_the_right_to_list_aliases(server):
    key_id, secret = new_user(server, allow("kms:ListKeys")).access_key
    done = run(server, "key", "list", AWS_ACCESS_KEY_ID=key_id, AWS_SECRET_ACCESS_KEY=secret)
    assert (done.returncode, done.stdout) == (3, b"") and b"kms:ListAliases" in done.stderr


def test_joiners_are_escaped_only_within_ascii(server, key):
    joined = "\u0645\u06cc\u200c\u062e \U0001f469\u200d\U0001f4bb"
    server.client().update_key_description(KeyId=key, Description=f"{TEXT} {joined} a\u200db")
    printed = run(server, "key", "list").stdout.decode()
    server.client().update_key_description(KeyId=key, Description=TEXT)
    assert rf"{joined} a\u200db" in printed and not ACTING.search(printed)

"""KEYSTEAD_PROFILE names production, while the user tries something on a development node."""

import subprocess

import pytest
from support.audit_trail import development_node
from support.node import ACCOUNT, EXPORT, REGION, binary, clean_environment
from support.typist import Typist


@pytest.fixture(scope="module")
def trial():
    with development_node("--ephemeral") as node:
        yield node


@pytest.fixture
def profile(server, tmp_path):
    key, secret = server.credentials(ACCOUNT)
    (tmp_path / "aws-config").write_text(
        f"[profile admin]\nendpoint_url = {server.endpoint}\nregion = {REGION}\n"
        f"aws_access_key_id = {key}\naws_secret_access_key = {secret}\n"
    )
    return {"KEYSTEAD_PROFILE": str(tmp_path)}


def count_keys(node):
    return len(node.client().list_keys(Limit=1000)["Keys"])


def test_the_printed_lines_override_the_profile(server, trial, profile):
    in_production, in_trial = count_keys(server), count_keys(trial)
    script = f". {trial.printed.name}; {binary()} key create </dev/null"
    subprocess.run(["sh", "-ec", script], env=clean_environment(**profile), check=True, timeout=60)
    assert (count_keys(server), count_keys(trial)) == (in_production, in_trial + 1)


@pytest.mark.parametrize(
    "line", ["key create", "user list", "token", "status", "audit search", "encrypt --key a b"]
)
def test_a_user_at_a_terminal_can_decline(server, trial, profile, tmp_path, line):
    before = count_keys(server)
    person = Typist(f"{binary()} {line}", tmp_path, trial.shell(**profile))
    assert person.answer(["no"]) == 1 and "nothing was changed" in person.said, person.said
    assert server.endpoint in person.said and trial.endpoint in person.said
    assert count_keys(server) == before


@pytest.mark.parametrize(
    ("line", "answers"),
    [
        ("{create}", ["yes"]),
        ("{create} </dev/null", []),
        ("{create} 2>/dev/null", []),
        ('{create} --profile "$KEYSTEAD_PROFILE"', []),
        ("{create} --endpoint-url {production}", []),
        ("AWS_ENDPOINT_URL_KMS={production}/ {create}", []),
    ],
)
def test_the_profile_counts_otherwise(server, trial, profile, tmp_path, line, answers):
    before = count_keys(server)
    line = line.format(create=f"{binary()} key create", production=server.endpoint)
    person = Typist(line, tmp_path, trial.shell(**profile))
    assert (person.answer(answers), person.answered) == (0, len(answers)), person.said
    assert count_keys(server) == before + 1


def test_a_script_with_yes_is_not_asked_at_a_terminal(server, trial, profile, tmp_path):
    key = server.client().create_key()["KeyMetadata"]["KeyId"]
    line = f"{binary()} key schedule-deletion {key} --yes"
    person = Typist(line, tmp_path, trial.shell(**profile))
    assert (person.answer(["no"]), person.answered) == (0, 0), person.said
    assert "AWS_ENDPOINT_URL_KMS is not used" in person.said


def test_a_bare_access_key_comes_with_a_warning(server, profile):
    done = server.run("account", "create", "970000000097", **profile)
    names = [match[1] for match in map(EXPORT.match, done.stdout.splitlines()) if match]
    assert names == ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
    assert "KEYSTEAD_PROFILE overrides this access key" in done.stderr

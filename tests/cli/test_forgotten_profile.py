"""KEYSTEAD_PROFILE names production, while the user tries something on a development node."""

import contextlib
import subprocess

import pytest
from cluster.test_finding_a_node import machines_of, write_profile
from support import ports
from support.archive_sites import spare_machine
from support.audit_trail import development_node
from support.cluster import running
from support.link import Link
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
    "line", ["key create", "user create ann", "account create 970000000098", "console"]
)
def test_a_user_at_a_terminal_can_decline(server, trial, profile, tmp_path, line):
    before = count_keys(server)
    person = Typist(f"{binary()} {line}", tmp_path, trial.shell(**profile))
    assert person.answer(["no"]) == 1 and "nothing was changed" in person.said, person.said
    assert server.endpoint in person.said and trial.endpoint in person.said
    assert count_keys(server) == before


@pytest.mark.parametrize(
    "line",
    ["key list", "user list", "token", "encrypt --key {key} aws-config", "key describe {key}"],
)
def test_a_command_that_changes_nothing_only_warns(server, trial, profile, tmp_path, line):
    key = server.client().create_key()["KeyMetadata"]["KeyId"]
    person = Typist(f"{binary()} {line.format(key=key)}", tmp_path, trial.shell(**profile))
    assert (person.answer(["no"]), person.answered) == (0, 0), person.said
    assert "AWS_ENDPOINT_URL_KMS is not used" in person.said


@pytest.mark.parametrize(
    ("line", "answers"),
    [
        ("{create}", ["yes"]),
        ("{create} </dev/null", []),
        ("{create} 2>/dev/null", []),
        ('{create} --profile "$KEYSTEAD_PROFILE"', []),
        ("{create} --endpoint-url {production}", []),
        ("AWS_ENDPOINT_URL_KMS={production}/ {create}", []),
        ("AWS_ENDPOINT_URL_KMS=http://127.0.0.1:{port} {create}", []),
    ],
)
def test_the_profile_counts_otherwise(server, trial, profile, tmp_path, line, answers):
    before = count_keys(server)
    create = f"{binary()} key create"
    line = line.format(create=create, production=server.endpoint, port=server.port)
    person = Typist(line, tmp_path, trial.shell(**profile))
    assert (person.answer(answers), person.answered) == (0, len(answers)), person.said
    assert count_keys(server) == before + 1


@pytest.fixture(scope="module")
def production():
    with running(size=1) as cluster:
        yield cluster


@pytest.fixture
def is_asked(production, tmp_path):
    """Runs a command at a terminal, with a profile as `cluster prepare` writes it. The profile also
    lists a machine that is down."""
    [port] = ports.take(1)
    write_profile(tmp_path, production, [*machines_of(production), ("127.0.0.1", port, port)])

    def is_asked(line, endpoint):
        shell = clean_environment(KEYSTEAD_PROFILE=str(tmp_path), AWS_ENDPOINT_URL_KMS=endpoint)
        person = Typist(f"{binary()} {line}", tmp_path, shell)
        assert person.answer(["no"]) == person.answered, person.said
        return person.answered == 1

    is_asked.machine_that_is_down = f"https://127.0.0.1:{port}"
    return is_asked


def drop_access_key(folder):
    """Leaves the profile of an operator."""
    file = folder / "aws-config"
    file.write_text(file.read_text().partition("aws_access_key_id")[0])


def test_another_name_of_the_same_cluster_causes_no_question(production, is_asked, tmp_path):
    other_name = f"https://localhost:{production.nodes[0].port}"
    assert not is_asked("key create", other_name)
    assert not is_asked("key create", is_asked.machine_that_is_down)
    with contextlib.closing(Link(f"127.0.0.1:{production.nodes[0].port}")) as balancer:
        assert not is_asked("key create", f"https://{balancer.address}")
    drop_access_key(tmp_path)
    assert not is_asked("account create 970000000099", other_name)


def test_a_restored_copy_is_another_cluster(production, is_asked, tmp_path):
    """It has the same CA and the same access keys."""
    backup = tmp_path / "production.backup"
    production.nodes[0].done("backup", "create", backup)
    copy = spare_machine(production)
    try:
        copy.done("backup", "restore", backup, "--yes", "--drill")
        assert count_keys(copy.start()) == count_keys(production.nodes[0])
        assert is_asked("key create", copy.endpoint)
    finally:
        production.nodes.remove(copy)
        if copy.is_running:
            copy.kill()


def test_an_operator_is_asked_only_before_a_change(trial, is_asked):
    assert not is_asked("status", trial.endpoint)
    assert not is_asked("audit search", trial.endpoint)
    assert is_asked("root-key rotate-domain-key", trial.endpoint)


def test_a_shared_ca_does_not_make_two_clusters_one(production, is_asked, tmp_path):
    with running(size=1) as staging:
        endpoint = staging.nodes[0].endpoint
        assert is_asked("key create", endpoint)
        (tmp_path / "ca.pem").write_bytes(production.authority.pem + staging.authority.pem)
        assert is_asked("key create", endpoint)
        drop_access_key(tmp_path)
        assert is_asked("account create 970000000096", endpoint)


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

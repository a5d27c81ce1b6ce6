"""The module finds credentials and machines as the commands do, and logs why a signature fails."""

import contextlib
import datetime
import json
import os
import pathlib
import re
import signal
import socket
import time

import pytest
from cluster.machine_clock import MachineClock, needs_libfaketime
from protocols.pkcs11.guest import Key, Result, signals_in, status_field, variables_of
from protocols.pkcs11.guest.fixtures import (  # noqa: F401
    host_program,
    signing_key,
    start_host,
    tls_node,
)
from support.audit_trail import in_file
from support.certificates import Authority
from support.link import Link
from support.node import ACCOUNT, OTHER_REGION, eventually, serving
from support.people import iam_of, new_user
from support.policies import allow
from support.sessions import new_role
from support.vault_api import Vault, lasting_token

# ruff: noqa: F811

MAY_SIGN = allow(["kms:Sign", "kms:GetPublicKey"])
NO_KEY = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
# The module's limit is 10 s. The rest is for a busy machine.
LIMIT_SECONDS = 20


@pytest.fixture
def user(tls_node):
    return new_user(tls_node, MAY_SIGN)


@pytest.fixture
def links(tls_node):
    """Two further addresses of the node, which stand for two machines."""
    with contextlib.ExitStack() as stack:
        target = f"127.0.0.1:{tls_node.port}"
        yield [stack.enter_context(contextlib.closing(Link(target))) for _ in range(2)]


@pytest.fixture
def silent_url():
    """An address that accepts connections, and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"https://127.0.0.1:{listener.getsockname()[1]}"


def url_of(link):
    return f"https://{link.address}"


def key_lines(user):
    key_id, secret = user.access_key
    return f"aws_access_key_id = {key_id}\naws_secret_access_key = {secret}\n"


def process_output(user):
    key_id, secret = user.access_key
    return json.dumps({"Version": 1, "AccessKeyId": key_id, "SecretAccessKey": secret})


def with_config(folder, text):
    """Writes AWS's configuration file, and returns the variables of a host that has only that."""
    (folder / "aws-config").write_text(text)
    return NO_KEY | {"AWS_CONFIG_FILE": str(folder / "aws-config")}


def with_process(folder, script):
    """Like `with_config`, for a credential_process that runs a shell script in the folder."""
    (folder / "process.sh").write_text(f"cd '{folder}'\n{script}\n")
    return with_config(folder, f"[default]\ncredential_process = bash '{folder}/process.sh'\n")


def calls_of(node, arn):
    """Returns the operations of a caller in the audit trail, each with its error if it failed."""
    records = [record for record in in_file(node) if record["userIdentity"].get("arn") == arn]
    return [f"{record['eventName']} {record.get('errorCode', '')}".strip() for record in records]


def is_running(process_id):
    try:
        return not status_field(pathlib.Path(f"/proc/{process_id}"), "State").startswith("Z")
    except FileNotFoundError, ProcessLookupError:
        return False


def failure_line(host, result, *secrets):
    """Returns the one line that a failing signature adds to the log. It may have no secret."""
    earlier = host.log()
    began = time.monotonic()
    assert host.result_of("sign") == result, host.describe()
    assert time.monotonic() - began < LIMIT_SECONDS
    [line] = host.log().removeprefix(earlier).splitlines()
    for secret in secrets:
        assert secret not in host.log() + host.stderr()
    return line


class TestSources:
    def test_variables_sign_with_one_call_and_the_region_of_the_key(
        self, start_host, tls_node, user
    ):
        host = start_host(**variables_of(user), AWS_REGION=OTHER_REGION).open()
        host.succeed("sign", "sign", "finalize")
        assert calls_of(tls_node, user.arn) == ["Sign", "Sign"]

    def test_the_profile_of_the_file_comes_before_the_variables(
        self, start_host, tls_node, user, tmp_path
    ):
        config = with_config(tmp_path, f"[profile signer]\n{key_lines(user)}")["AWS_CONFIG_FILE"]
        start_host("--profile=signer", AWS_CONFIG_FILE=config).open().succeed("sign")
        calls = calls_of(tls_node, user.arn)
        assert calls == ["GetPublicKey", "Sign DryRunOperationException", "Sign"]

    def test_a_profile_gives_the_endpoint_and_the_ca(
        self, start_host, tls_node, user, links, tmp_path
    ):
        settings = f"endpoint_url = {url_of(links[0])}\nca_bundle = {tls_node.authority}\n"
        variables = with_config(tmp_path, f"[profile signer]\n{key_lines(user)}{settings}")
        variables |= {"AWS_PROFILE": "signer", "AWS_ENDPOINT_URL_KMS": None, "AWS_CA_BUNDLE": None}
        start_host(**variables).open().succeed("sign")
        assert calls_of(tls_node, user.arn) == ["Sign"]
        assert links[0].carried

    def test_a_replaced_access_key_is_read_again(self, start_host, tls_node, user, tmp_path):
        host = start_host(**with_config(tmp_path, f"[default]\n{key_lines(user)}")).open()
        host.succeed("sign")
        successor = new_user(tls_node, MAY_SIGN)
        with_config(tmp_path, f"[default]\n{key_lines(successor)}")
        iam_of(tls_node).delete_access_key(UserName=user.name, AccessKeyId=user.access_key[0])
        host.succeed("sign")
        assert calls_of(tls_node, successor.arn) == ["Sign"]

    @pytest.mark.slow
    @needs_libfaketime
    def test_the_session_of_a_role_is_renewed(self, start_host, tmp_path):
        clock = MachineClock(tmp_path)
        with serving(tmp_path / "node", environment=clock.environment) as server:
            user = new_user(server, allow("sts:AssumeRole"))
            role = new_role(server, MAY_SIGN)
            config = f"[default]\nrole_arn = {role['Arn']}\nrole_session_name = build\n"
            config += f"source_profile = own\n[profile own]\n{key_lines(user)}"
            variables = with_config(tmp_path, config) | clock.environment
            host = start_host(node=server, key=Key.create(server.client()), **variables).open()
            host.succeed("sign", "sign")
            assert calls_of(server, user.arn) == ["AssumeRole"]
            clock.advance(datetime.timedelta(minutes=61))
            host.succeed("sign", "sign")
            assert calls_of(server, user.arn) == ["AssumeRole"] * 2
            session = f"arn:aws:sts::{ACCOUNT}:assumed-role/{role['RoleName']}/build"
            assert calls_of(server, session).count("Sign") == 4


class TestCredentialProcess:
    def test_it_runs_once_for_all_threads(self, start_host, tls_node, user, tmp_path):
        script = f"echo run >>runs; echo '{process_output(user)}'"
        host = start_host(**with_process(tmp_path, script)).open()
        host.ask("start-signing 16")
        assert set(host.stop_threads()) == {Result.OK}, host.describe()
        assert (tmp_path / "runs").read_text() == "run\n"
        assert len(calls_of(tls_node, user.arn)) >= 16

    def test_it_starts_with_no_blocked_signal(self, start_host, tmp_path):
        # A shell could change its mask, so `cp` is the process. It prints no credentials.
        config = f"[default]\ncredential_process = cp /proc/self/status '{tmp_path}'\n"
        host = start_host(**with_config(tmp_path, config)).open()
        assert "printed no JSON" in failure_line(host, Result.FUNCTION_FAILED)
        assert signals_in(status_field(tmp_path, "SigBlk")) == set()
        assert signal.SIGTERM not in signals_in(status_field(tmp_path, "SigIgn"))

    def test_it_does_not_read_the_input_of_the_host(self, start_host, user, tmp_path):
        script = f"readlink /proc/self/fd/0 >input; echo '{process_output(user)}'"
        start_host(**with_process(tmp_path, script)).open().succeed("sign")
        assert (tmp_path / "input").read_text() == "/dev/null\n"

    @pytest.mark.matrix
    @pytest.mark.parametrize("handling", ["ignore", "reap"])
    def test_a_host_that_takes_its_exit_status(self, start_host, user, tmp_path, handling):
        host = start_host(**with_process(tmp_path, f"echo '{process_output(user)}'"))
        host.ask(f"sigchld {handling}")
        for _ in range(5):
            host.open().succeed("sign", "finalize")

    def test_a_missing_one_is_named_in_a_host_that_ignores_sigchld(self, start_host, tmp_path):
        config = "[default]\ncredential_process = /absent/helper\n"
        host = start_host(**with_config(tmp_path, config))
        host.ask("sigchld ignore")
        assert host.open().result_of("sign") == Result.FUNCTION_FAILED
        assert "/absent/helper" in host.log()

    def test_a_child_gives_it_the_variables_of_the_parent(self, start_host, user, tmp_path):
        variables = with_process(tmp_path, 'echo "$CREDENTIALS"')
        start_host(**variables, CREDENTIALS=process_output(user)).open().fork("clears-variables")

    def test_it_gets_the_variables_under_rtld_deepbind(self, start_host, user, tmp_path):
        variables = with_process(tmp_path, 'echo "$CREDENTIALS"')
        host = start_host(**variables, CREDENTIALS=process_output(user))
        host.ask("load-deeply")
        host.open().succeed("sign")
        host.fork("starts-again")

    def test_its_output_stays_out_of_the_log(self, start_host, user, tmp_path):
        secret = user.access_key[1]
        host = start_host(**with_process(tmp_path, f"echo '{secret}'; exit 7")).open()
        assert "credential_process" in failure_line(host, Result.FUNCTION_FAILED, secret)
        with_process(tmp_path, f"echo '{process_output(user)}'")
        host.succeed("sign")

    def test_finalize_kills_it(self, start_host, tmp_path):
        host = start_host(**with_process(tmp_path, "echo $$ >new; mv new pid; exec sleep 60"))
        host.open().ask("start-signing 1")
        eventually((tmp_path / "pid").exists, LIMIT_SECONDS, host.describe)
        host.succeed("finalize")
        assert Result.OK not in host.stop_threads()
        process_id = int((tmp_path / "pid").read_text())
        eventually(lambda: not is_running(process_id), LIMIT_SECONDS, host.describe)

    @pytest.mark.slow
    @pytest.mark.parametrize(
        "hang",
        ["exec sleep 60", "exec sleep 60 >&-", "trap '' TERM; sleep 60 & echo $! >>pids; wait"],
        ids=["silent", "with its output closed", "with a child that holds its output"],
    )
    def test_one_that_hangs_is_killed(self, start_host, user, tmp_path, hang):
        # The module also kills the children of the process, if the host has no terminal.
        variables = with_process(tmp_path, f"echo $$ >pids; {hang}")
        host = start_host(wrapper=["setsid"], **variables).open()
        began = time.monotonic()
        assert host.result_of("sign") == Result.DEVICE_ERROR
        assert time.monotonic() - began < LIMIT_SECONDS
        assert re.search("credential_process.* bash", host.log())
        process_ids = (tmp_path / "pids").read_text().split()
        eventually(lambda: not any(map(is_running, process_ids)), 5, host.describe)
        with_process(tmp_path, f"echo '{process_output(user)}'")
        host.succeed("sign")
        assert not pathlib.Path(f"/proc/{process_ids[0]}").exists(), "a zombie is left"


class TestMachines:
    def test_each_endpoint_stands_in_for_the_other(self, start_host, links):
        host = start_host(*(f"--endpoint-url={url_of(link)}" for link in links)).open()
        for broken, working in (links, reversed(links), links):
            working.heal()
            broken.cut()
            carried = working.carried
            host.succeed("sign")
            assert working.carried > carried

    @pytest.mark.slow
    def test_a_machine_that_falls_silent_is_passed_over(self, start_host, links):
        host = start_host(*(f"--endpoint-url={url_of(link)}" for link in links)).open()
        links[1].cut()
        host.succeed("sign")
        links[1].heal()
        links[0].delay = 3 * LIMIT_SECONDS
        host.succeed("sign", "sign")

    def test_the_machines_of_a_profile_in_a_folder(
        self, start_host, tls_node, user, links, tmp_path
    ):
        folder = tmp_path / "admin"
        folder.mkdir()
        with_config(folder, f"[profile admin]\n{key_lines(user)}endpoint_url = {url_of(links[0])}")
        (folder / "ca.pem").write_bytes(tls_node.cluster.authority.pem)
        lines = [
            f"{link.address.replace(':', ' ')} {tls_node.ports['operators']}" for link in links
        ]
        (folder / "machine-addresses").write_text("\n".join(lines))
        host = start_host(KEYSTEAD_PROFILE=str(folder), AWS_CA_BUNDLE=None).open()
        links[0].cut()
        host.succeed("sign")
        assert calls_of(tls_node, user.arn) == ["Sign"]
        assert links[1].carried

    @pytest.mark.slow
    def test_no_machine_is_up(self, start_host, links):
        host = start_host(*(f"--endpoint-url={url_of(link)}" for link in links)).open()
        for link in links:
            link.cut()
        line = failure_line(host, Result.DEVICE_ERROR)
        assert all(link.address in line for link in links), line
        links[1].heal()
        host.succeed("sign")

    @pytest.mark.slow
    def test_the_only_machine_never_answers(self, start_host, silent_url):
        host = start_host(AWS_ENDPOINT_URL_KMS=silent_url).open()
        assert silent_url in failure_line(host, Result.DEVICE_ERROR)


def keep_signing_on_own_connections(host):
    """Returns when the host's threads have connections, which are the only blocking sockets."""

    def has_blocking_socket():
        for number, target in host.descriptors().items():
            with contextlib.suppress(FileNotFoundError):
                flags = re.search(r"flags:\s+(\d+)", (host.proc / f"fdinfo/{number}").read_text())
                if target.startswith("socket:") and not int(flags[1], 8) & os.O_NONBLOCK:
                    return True
        return False

    host.ask("start-signing 8")
    eventually(has_blocking_socket, 60, host.describe)


class TestBusyHost:
    @pytest.mark.parametrize("fault", ["cut", pytest.param("silent", marks=pytest.mark.slow)])
    def test_no_signature_fails_when_its_machine_does(self, start_host, links, fault):
        host = start_host(*(f"--endpoint-url={url_of(link)}" for link in links)).open()
        keep_signing_on_own_connections(host)
        if fault == "cut":
            links[0].cut()
        else:
            links[0].delay = 3 * LIMIT_SECONDS
        wanted = len(host.signatures()) + 50
        eventually(lambda: len(host.signatures()) >= wanted, LIMIT_SECONDS, host.describe)
        assert set(host.stop_threads()) == {Result.OK}, host.describe()

    def test_a_disabled_key_stops_the_next_signature(self, start_host, tls_node):
        kms = tls_node.client()
        host = start_host(key=Key.create(kms)).open()
        keep_signing_on_own_connections(host)
        host.stop_threads()
        kms.disable_key(KeyId=host.key.arn)
        assert "DisabledException" in failure_line(host, Result.FUNCTION_REJECTED)


class TestLog:
    def test_a_disabled_key(self, start_host, tls_node):
        kms = tls_node.client()
        host = start_host(key=Key.create(kms)).open()
        host.succeed("sign")
        kms.disable_key(KeyId=host.key.arn)
        line = failure_line(host, Result.FUNCTION_REJECTED, tls_node.credentials(ACCOUNT)[1])
        assert "DisabledException" in line and host.key.arn in line
        kms.enable_key(KeyId=host.key.arn)
        host.succeed("sign")

    def test_a_missing_permission(self, start_host, tls_node):
        user = new_user(tls_node, allow("kms:GetPublicKey"))
        host = start_host(**variables_of(user)).open()
        line = failure_line(host, Result.FUNCTION_REJECTED, user.access_key[1])
        assert "kms:Sign" in line and user.arn in line

    def test_a_wrong_secret(self, start_host):
        host = start_host(AWS_SECRET_ACCESS_KEY="wrong-secret").open()
        assert "InvalidSignature" in failure_line(host, Result.FUNCTION_REJECTED, "wrong-secret")

    def test_a_wrong_session_token(self, start_host, tls_node):
        session = tls_node.client("sts").get_session_token()["Credentials"]
        secrets = session["SecretAccessKey"], session["SessionToken"][:-8]
        host = start_host(
            AWS_ACCESS_KEY_ID=session["AccessKeyId"],
            AWS_SECRET_ACCESS_KEY=secrets[0],
            AWS_SESSION_TOKEN=secrets[1],
        )
        assert "token" in failure_line(host.open(), Result.FUNCTION_REJECTED, *secrets)

    def test_no_credentials(self, start_host):
        host = start_host(**NO_KEY).open()
        assert "no credentials" in failure_line(host, Result.FUNCTION_FAILED)

    def test_another_ca(self, start_host, tmp_path):
        (tmp_path / "ca.pem").write_bytes(Authority("another one").pem)
        host = start_host(AWS_CA_BUNDLE=str(tmp_path / "ca.pem")).open()
        assert "certificate" in failure_line(host, Result.FUNCTION_FAILED)

    @pytest.mark.slow
    def test_a_key_that_was_rotated_through_transit(self, start_host, tls_node):
        token = lasting_token(tls_node, new_user(tls_node, allow("*")))
        vault = Vault(tls_node.endpoint, token, tls_node.authority)
        vault.write("keys/rotated", type="ecdsa-p256")
        host = start_host(key=Key.find(tls_node.client(), "transit/rotated")).open()
        host.succeed("sign")
        vault.write("keys/rotated/rotate")
        # AWS's API keeps the first version, so this signature fits the public key in the file.
        host.succeed("sign")
        vault.write("keys/rotated/config", min_encryption_version=2)
        assert "version" in failure_line(host, Result.FUNCTION_REJECTED, token)

    def test_a_file_with_the_public_key_of_another_key(self, start_host, tls_node):
        host = start_host()
        file = host.folder / "pkcs11.toml"
        file.write_text(file.read_text().replace(host.key.arn, Key.create(tls_node.client()).arn))
        host.open()
        for _ in range(2):
            assert "public key" in failure_line(host, Result.FUNCTION_FAILED)

    def test_a_damaged_file(self, start_host):
        host = start_host()
        file = host.folder / "pkcs11.toml"
        file.write_text(file.read_text()[:-30])
        host.ask("load")
        assert host.result_of("initialize") == Result.FUNCTION_FAILED
        [line] = host.log().splitlines()
        assert str(file) in line

    @pytest.mark.matrix
    @pytest.mark.parametrize("log", ["stderr", None, "absent/module.log"])
    def test_standard_error_has_the_log_only_on_request(self, start_host, log):
        host = start_host(**NO_KEY, KEYSTEAD_PKCS11_LOG=log).open()
        assert host.result_of("sign") == Result.FUNCTION_FAILED
        assert len(host.stderr().splitlines()) == (log == "stderr")
        assert host.log() == ""

"""`keystead cluster bench`: its figures agree with the node, and it leaves no key behind."""

import json
import re
import signal
import subprocess

import pytest
from support.audit_trail import keystead, output
from support.node import binary, eventually, serving
from support.people import new_user
from support.policies import allow

pytestmark = pytest.mark.dev("it calls one node, with its exports")

SHORT = ("--seconds", "1", "--connections", "2", "--rate", "20", "--output", "json")


def bench(node, *arguments, **environment):
    return keystead("bench", *arguments, env=node.shell(**environment))


def variables_of(user):
    return dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), user.credentials, strict=True))


def state_of_created_key(kms, stderr):
    key = re.search(r"Created the key (\S+)\.", stderr)[1]
    return kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"]


@pytest.mark.parametrize(
    "arguments",
    ["encrypt", "decrypt", "decrypt --spec RSA_2048", "generate-data-key", "sign", "generate-mac"],
)
def test_each_operation(node, kms, arguments):
    done = bench(node, *arguments.split(), *SHORT)
    report = json.loads(output(done))
    assert report["Failed"] == {} and 1 <= report["Succeeded"] <= 20
    latencies = report["LatencyMilliseconds"]
    assert 0 < latencies["p50"] <= latencies["p99"] <= latencies["max"]
    assert state_of_created_key(kms, done.stderr) == "PendingDeletion"


def test_it_counts_what_the_node_records_and_keeps_a_given_key(tmp_path):
    with serving(tmp_path, {"request_quota": [{"symmetric": 5}]}) as server:
        key = server.client().create_key()["KeyMetadata"]["KeyId"]
        table = output(bench(server, "--key", key, "--seconds", "1", "--connections", "2"))
        events = map(json.loads, (tmp_path / "audit.json").read_text().splitlines())
        codes = [event.get("errorCode") for event in events if event["eventName"] == "Encrypt"]
        assert server.client().describe_key(KeyId=key)["KeyMetadata"]["Enabled"]
    # One call tries the arguments first.
    assert f"succeeded  {codes.count(None) - 1} calls" in table
    assert f"{codes.count('ThrottlingException')} calls: ThrottlingException" in table
    assert "request quota" in table


def test_it_says_when_it_misses_the_rate(node, key):
    for rate, is_missed in (("1000000", True), ("1", False)):
        table = output(bench(node, "--key", key["Arn"], "--seconds", "1", "--rate", rate))
        assert ("did not reach" in table) == is_missed, table


def test_an_interrupt_deletes_the_key(node, kms):
    command = [binary(), "bench", "--seconds", "600", "--rate", "20"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=node.shell(), **pipes) as process:
        created = process.stderr.readline()
        process.send_signal(signal.SIGINT)
        eventually(lambda: process.poll() is not None, 60, process.kill)
        assert process.returncode == 1 and "interrupted" in process.stderr.read()
    assert state_of_created_key(kms, created) == "PendingDeletion"


def test_a_mistake_deletes_the_key(node, kms):
    done = bench(node, "generate-data-key", "--spec", "RSA_2048", *SHORT)
    assert done.returncode == 3 and "InvalidKeyUsage" in done.stderr and not done.stdout
    assert state_of_created_key(kms, done.stderr) == "PendingDeletion"


def test_a_data_key_that_is_too_long_creates_nothing(node):
    done = bench(node, "generate-data-key", "--bytes", "2000", *SHORT)
    assert done.returncode == 1 and "at most 1024" in done.stderr and "Created" not in done.stderr


def test_an_application_needs_only_its_own_right(node, key):
    user = new_user(node, allow(["kms:Encrypt"]))
    done = bench(node, "--key", key["Arn"], *SHORT, **variables_of(user))
    assert json.loads(output(done))["Succeeded"] > 0


@pytest.mark.slow
def test_the_rate_leaves_out_the_wait_for_a_frozen_node(tmp_path):
    with serving(tmp_path, {}) as server:
        key = server.client().create_key()["KeyMetadata"]["KeyId"]
        command = [binary(), "bench", "--key", key, "--seconds", "3", "--output", "json"]
        trail = tmp_path / "audit.json"
        with subprocess.Popen(command, env=server.shell(), stdout=subprocess.PIPE) as process:
            eventually(lambda: trail.read_text().count('"Encrypt"') > 20, 60, process.kill)
            server.process.send_signal(signal.SIGSTOP)
            try:
                report = json.load(process.stdout)
            finally:
                server.process.send_signal(signal.SIGCONT)
    assert report["Failed"]["NoAnswer"] > 0 and report["Seconds"] < 10


def test_a_key_for_something_else(node, key):
    done = bench(node, "sign", "--key", key["Arn"], *SHORT)
    assert done.returncode == 1 and "Sign needs a key for SIGN_VERIFY" in done.stderr


def test_it_names_a_key_that_it_may_not_delete(node, kms):
    user = new_user(node, allow(["kms:CreateKey", "kms:PutKeyPolicy", "kms:Enc*"]))
    done = bench(node, *SHORT, **variables_of(user))
    assert done.returncode == 3 and "keystead key schedule-deletion " in done.stderr
    assert state_of_created_key(kms, done.stderr) == "Enabled"

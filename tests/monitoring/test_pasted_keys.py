"""No command shows a private key that was pasted in the place of a file name."""

import base64
import json
import subprocess
import uuid

import pytest
from support.certificates import Authority
from support.node import Server, binary, clean_environment

ISSUED = Authority("pasted").issue(dns=["localhost"])
KEY = ISSUED.key.decode()
BOTH = ISSUED.certificate.decode() + KEY
BODY = [line for line in KEY.splitlines() if not line.startswith("-")]
FORMS = {
    "PEM": BOTH,
    "one line": BOTH.replace("\n", " "),
    "base64": base64.b64encode(KEY.encode()).decode(),
    "without armor": "".join(BODY),
}
# The start of the key: as text, in base64, and as a list of bytes.
TRACES = (BODY[0][-24:], FORMS["base64"][100:124], str(list(BODY[0][-24:].encode()))[1:-1])


def assert_hidden(done):
    said = done.stdout + done.stderr
    assert not [trace for trace in TRACES if trace in said], said
    return said


def diagnose(node, log="", **environment):
    (node.folder / "log").write_text(log)
    done = node.run("diagnose", "--log", node.folder / "log", **environment)
    assert done.returncode == 0, done.stderr
    return assert_hidden(done)


def assert_no_command_shows_it(node, **environment):
    diagnose(node, **environment)
    for command in (["server"], ["config", "check"]):
        done = node.run(*command, **environment)
        assert done.returncode == 1
        said = assert_hidden(done)
    return said


@pytest.mark.parametrize("form", FORMS)
def test_in_the_certificate_setting(tmp_path, form):
    node = Server(tmp_path, {"tls": {"certificate": FORMS[form], "key": "tls.key"}}).configure()
    said = assert_no_command_shows_it(node)
    assert "tls.certificate contains PEM text" in said or form == "without armor"
    assert json.loads(diagnose(node))["Settings"]["tls"]["certificate"] == "(redacted)"


@pytest.mark.parametrize(
    "settings",
    [
        {"attestation": {"ca_file": BOTH}},
        {"client_ca": [{"file": BOTH, "accounts": ["000000000000"]}]},
        {"backup": {"every": BOTH}},
        {"seal": {"path": [BOTH]}},
    ],
    ids=lambda settings: next(iter(settings)),
)
def test_in_other_settings(tmp_path, settings):
    assert "contains PEM text" in assert_no_command_shows_it(Server(tmp_path, settings).configure())


def test_in_a_variable(tmp_path):
    variables = {"KEYSTEAD_TLS_CERTIFICATE": BOTH, "KEYSTEAD_TLS_KEY": KEY}
    assert_no_command_shows_it(Server(tmp_path).configure(), **variables)


def test_in_a_line_that_is_no_toml(tmp_path):
    node = Server(tmp_path).configure()
    node.configuration.write_text(f"\ntls.key = {FORMS['without armor']}\n")
    assert "line 2, column 11" in assert_no_command_shows_it(node)


def test_in_a_file_that_lost_its_line_breaks(tmp_path):
    (tmp_path / "both.pem").write_text(FORMS["one line"])
    settings = {"tls": dict.fromkeys(("certificate", "key"), str(tmp_path / "both.pem"))}
    said = assert_no_command_shows_it(Server(tmp_path, settings).configure())
    assert "both.pem" in said and "BEGIN line" in said


def test_in_the_log_of_an_earlier_version(tmp_path):
    entry = {"level": "WARN", "fields": {"message": "it failed", "error": f"{BOTH}: too long"}}
    listed = f"keystead: missing section end marker: {list(FORMS['one line'].encode())}"
    report = diagnose(Server(tmp_path).configure(), f"{json.dumps(entry)}\n{listed}\n")
    assert json.loads(report)["Log"][0]["fields"]["error"].endswith("(redacted)\n: too long")


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("joined", [True, False])
def test_in_an_argument(form, joined):
    key = KEY if form == "PEM" else FORMS[form]
    command = [
        binary(),
        "xks",
        f"--key={uuid.uuid4()}",
        "--credentials=none",
        "--listen=127.0.0.1:0",
    ]
    command += ["--tls-key=none"]
    command += [f"--tls-certificate={key}"] if joined else ["--tls-certificate", key]
    done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True)
    assert done.returncode in (1, 2) and "(redacted)" in assert_hidden(done)


@pytest.mark.parametrize(
    "settings",
    [
        {"cluster": {"join_secret": "s3cr3t-pasted-by-mistake"}},
        {"backup": {"s3_endpoint": "ftp://me:s3cr3t@localhost"}},
    ],
    ids=["join secret", "password"],
)
def test_other_secrets(tmp_path, settings):
    node = Server(tmp_path, settings).configure()
    for command in (["server"], ["config", "check"]):
        said = node.run(*command).stderr
        assert "s3cr3t" not in said and "(redacted)" in said

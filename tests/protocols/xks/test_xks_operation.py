"""What AWS recommends for a proxy, in `keystead xks serve`: logs, checks and limits."""

import json
import signal
import ssl
import subprocess

import pytest
import trustme
import urllib3
from protocols.xks.test_xks import CAUSE, FIRST, PATH, SECOND, Xks
from support.node import binary, eventually, serving
from support.people import new_user
from support.policies import allow
from support.ports import take
from support.walk_world import MAC, Account

REFUSED, AWS_NAME = "AuthenticationFailedException", "cks.kms.eu-west-1.amazonaws.com"
UNAUTHENTICATED = "the XKS proxy cannot authenticate a client"


@pytest.fixture
def key(server):
    return Account(server).key(MAC)


@pytest.fixture
def xks(tmp_path, server, key):
    """A proxy that has not started yet."""
    return Xks(tmp_path, server, [f"main={key.id}"])


def logged(xks, message, count):
    """Waits for so many lines with the message, and returns the fields of all such lines."""

    def lines():
        return [line for line in xks.output().split("\n")[:-1] if message in line]

    eventually(lambda: len(lines()) >= count, 10, xks.output)
    return [json.loads(line)["fields"] for line in lines()]


def status(xks, path):
    return xks.pool.request("GET", f"https://{xks.address}{path}").status


def test_each_reason_for_a_refusal_is_logged_once(xks):
    reasons = {
        "not signed": {"credential": None},
        "the secret is wrong": {"credential": (FIRST[0], SECOND[1])},
        "not in the file": {"credential": FIRST[::-1]},
        "5 minutes": {"age": -360},
        "not for kms-xks-proxy": {"scope": "us-east-1/kms"},
    }
    with xks:
        for how in reasons.values():
            assert {xks.health(**how) for _ in range(3)} == {REFUSED}
    for words, line in zip(reasons, logged(xks, UNAUTHENTICATED, 5), strict=True):
        assert words in line["reason"]
        assert line["peer"] == "127.0.0.1"
    assert FIRST[1] not in xks.output()


def test_each_signed_request_is_logged(xks):
    with xks:
        xks.encrypt(requestMetadata=CAUSE | {"awsSourceVpce": "vpce-2"})
        xks.post("keys/main/encrypt", body=b'{"plaintext": "attack at dawn"')
        sound, malformed = logged(xks, "XKS request", 2)
    assert (sound["aws_source_vpc"], sound["aws_source_vpce"]) == ("vpc-1", "vpce-2")
    assert 0 < sound["duration_ms"] < 5000
    assert (sound.get("error"), malformed["error"]) == (None, "ValidationException")
    assert "attack at dawn" not in xks.output()


def test_it_is_ready_while_its_cluster_answers(tmp_path):
    with (
        serving(tmp_path, {"listen": {"clients": f"127.0.0.1:{take(1)[0]}"}}) as server,
        Xks(tmp_path, server, [Account(server).key(MAC).id]) as xks,
    ):
        assert {status(xks, "/readyz") for _ in range(40)} == {200}
        assert server.stop() == 0
        assert (tmp_path / "audit.json").read_text().count("DescribeKey") < 20
        eventually(lambda: status(xks, "/readyz") == 503, 20, xks.output)
        assert status(xks, "/healthz") == 200
        server.start()
        eventually(lambda: status(xks, "/readyz") == 200, 20, xks.output)


def test_the_health_check_encrypts_with_its_own_key(tmp_path, server, key):
    probe = Account(server).key(MAC)
    user = new_user(server, allow(["kms:GenerateMac", "kms:DescribeKey"], probe.arn))
    names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
    xks = Xks(tmp_path, server, [key.id], **dict(zip(names, user.access_key, strict=True)))
    xks.arguments += ["--health-key", probe.arn]
    with xks:
        assert xks.health() == "ACTIVE"
        probe.become("Disabled")
        assert (xks.health(), status(xks, "/readyz")) == ("DEGRADED", 200)
        assert xks.encrypt(probe.id) == "KeyNotFoundException"


def test_what_aws_would_refuse_gets_a_warning(xks):
    short, path = (SECOND[0], "s" * 42), f"/{'a' * 117}/kms/xks/v1"
    xks.file.write_text(f"{' '.join(FIRST)}\n{' '.join(short)}")
    xks.arguments[xks.arguments.index(PATH)] = path
    with xks:
        assert "ekmVendor" in xks.post(f"{path}/health", credential=short)
        xks.process.send_signal(signal.SIGHUP)
        assert [line["line"] for line in logged(xks, "too short for AWS", 2)] == [2, 2]
        logged(xks, "--uri-path is too long for AWS", 1)
    assert short[1] not in xks.output()


def test_a_key_for_certain_callers(tmp_path, server, key):
    keys = [f"main={key.id}", f"twin={key.arn}", f"open={Account(server).key(MAC).id}"]
    xks, role = Xks(tmp_path, server, keys), CAUSE["awsPrincipalArn"]
    xks.arguments += [f"--allow-caller=main={role}", "--allow-caller=main=arn:aws:iam::1:*"]

    def by(principal):
        return {"requestMetadata": CAUSE | {"awsPrincipalArn": principal}}

    with xks:
        made, stranger = xks.encrypt(), by(f"{role}2")
        assert xks.decrypt(made | by("arn:aws:iam::1:user/a")) == {"plaintext": b"attack at dawn"}
        denied = [
            xks.encrypt(**stranger),
            xks.decrypt(made | stranger),
            xks.decrypt(made | stranger, "twin"),
            xks.post("keys/main/metadata", stranger),
            xks.encrypt(**by("arn:aws:iam::12:user/a")),
        ]
        assert denied == ["AccessDeniedException"] * 5
        assert "ciphertext" in xks.encrypt("open", **stranger)
        assert xks.health(members=stranger) == "ACTIVE"
        line = logged(xks, "denies a caller", 5)[0]
    assert (line["aws_principal_arn"], line["allowed"]) == (f"{role}2", f"{role} arn:aws:iam::1:*")


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_client_certificates(tmp_path, xks, version):
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "clients.pem")
    xks.arguments += ["--client-ca", tmp_path / "clients.pem", "--client-name", AWS_NAME]

    def show(issuer, name):
        context = ssl.create_default_context(cafile=xks.ca_file)
        context.maximum_version = version
        issuer.issue_cert(name, common_name=name).configure_cert(context)
        xks.pool.clear()
        xks.pool = urllib3.PoolManager(ssl_context=context, retries=False)

    with xks:
        assert (xks.health(), status(xks, "/readyz")) == (REFUSED, 200)
        for issuer, name in [(trustme.CA(), AWS_NAME), (authority, f"a.{AWS_NAME}")]:
            show(issuer, name)
            with pytest.raises(urllib3.exceptions.HTTPError):
                xks.health()
        show(authority, AWS_NAME)
        assert (xks.health(), xks.health(credential=SECOND)) == ("ACTIVE", REFUSED)
    reasons = ["no certificate", "--client-ca", "--client-name", "--credentials"]
    for words, line in zip(reasons, logged(xks, UNAUTHENTICATED, 4), strict=True):
        assert words in line["reason"]


def test_starts_that_are_refused(server, xks, key):
    for words, *arguments in [
        ("no --key has the name other", "--allow-caller=other=a"),
        ("NAME=PRINCIPAL", "--allow-caller=main="),
        ("the last character", "--allow-caller=main=arn:*:role/a"),
        ("create one with the spec HMAC_256", f"--health-key={Account(server).key().id}"),
        ("--tls-certificate", f"--client-ca={xks.ca_file}", "--client-name=a"),
        ("--client-ca", "--client-name=a"),
        ("cannot be used", f"--client-ca={xks.ca_file}", "--client-name=a", "--allow-plain-http"),
    ]:
        command = [binary(), "xks", "--credentials", xks.file, "--listen=127.0.0.1:0"]
        command += [f"--key=main={key.id}", *arguments]
        done = subprocess.run(command, env=server.shell(), capture_output=True, timeout=30)
        assert done.returncode != 0
        assert words in done.stderr.decode()

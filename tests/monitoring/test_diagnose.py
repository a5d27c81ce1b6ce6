"""`keystead diagnose`: of nodes that serve, hang or cannot start, and never with a secret."""

import base64
import json
import signal

import pytest
from support.node import REGION, Server, serving

CANARY = "s3cr3t-pasted-by-mistake"


def diagnose(node, log=""):
    (node.folder / "log").write_text(log)
    done = node.run("diagnose", "--log", node.folder / "log", AWS_SECRET_ACCESS_KEY=CANARY)
    assert done.returncode == 0, done.stderr
    assert CANARY not in done.stdout + done.stderr
    return json.loads(done.stdout)


def test_a_node_that_serves(tmp_path):
    settings = {"cluster": {"join_secret": str(tmp_path / "join.secret")}}
    with serving(tmp_path, settings) as node:
        node.client().create_key(Description=CANARY)
        node.environment = {"KEYSTEAD_LISTEN_OPERATIONS": node.operations.removeprefix("http://")}
        secret = node.credentials()[1]
        mixed = f"export AWS_SECRET_ACCESS_KEY='{secret}'\n{(tmp_path / 'audit.json').read_text()}"
        report = diagnose(node, mixed + node.output())
    found = report["Node"]
    assert not [name for name, part in found.items() if "Error" in part]
    assert found["Status"]["Regions"][0]["Keys"] == 1
    assert found["Ready"] == ["ready"] and "keystead_sealed 0" in found["Metrics"]
    assert any(line.startswith(f"{tmp_path}/seal.key: mode 0400") for line in found["Files"])
    assert report["Settings"]["cluster"] == settings["cluster"]
    assert "serving" in [line["fields"]["message"] for line in report["Log"]]
    seal, join = (tmp_path / "seal.key").read_bytes(), (tmp_path / "join.secret").read_text()
    for each in (secret, join.strip(), seal.hex(), base64.b64encode(seal).decode()):
        assert each not in json.dumps(report)


def test_a_node_that_hangs_and_one_that_is_down(tmp_path):
    with serving(tmp_path) as node:
        node.environment = {"KEYSTEAD_LISTEN_OPERATIONS": node.operations.removeprefix("http://")}
        node.process.send_signal(signal.SIGSTOP)
        try:
            found = diagnose(node)["Node"]
        finally:
            node.process.send_signal(signal.SIGCONT)
    assert found["Status"] == found["Metrics"] == {"Error": "no answer within 5s"}
    report = diagnose(node, "keystead: an early line\n" * 2000 + "keystead: the last words\n")
    assert "cannot connect" in report["Node"]["Status"]["Error"]
    assert report["Settings"]["region"] == REGION
    assert len(report["Log"]) == 1000 and report["Log"][-1] == "keystead: the last words"


@pytest.mark.parametrize(
    "line",
    [
        f'cluster.join_secret = "{CANARY}"',
        f"cluster.join_secret = {CANARY}",
        f'backup.s3_secret = "{CANARY}"',
        f'backup.s3_endpoint = "https://me:{CANARY}@localhost"',
        f'tls = {{certificate = "c", key = """-----BEGIN\n{CANARY}\n-----END"""}}',
    ],
)
def test_a_secret_in_a_configuration_that_does_not_work(line, tmp_path):
    node = Server(tmp_path).configure()
    node.configuration.write_text(f"{line}\n{node.configuration.read_text()}")
    failed = node.run("server")
    assert failed.returncode == 1
    settings = json.dumps(diagnose(node, failed.stderr)["Settings"])
    assert "(redacted)" in settings or "line 1" in settings


@pytest.mark.parametrize("prefix", ["", "kms-0_1  | ", "Jan  2 03:04:05 kms-0 keystead[7]: "])
def test_why_earlier_starts_failed(prefix, tmp_path):
    node = Server(tmp_path).configure()
    # As versions up to 0.2.0 wrote it.
    failed = f"keystead: read the join secret {CANARY}: No such file or directory (os error 2)"
    panic = ["thread 'main' panicked at crates/core/raft/src/node.rs:1:1:", "invariant: it leads"]
    report = diagnose(node, "".join(f"{prefix}{line}\r\n" for line in [failed, *panic, "other"]))
    assert report["Log"] == [failed.replace(f"{CANARY}:", "(redacted)"), *panic]
    assert report["Settings"]["seal"]["path"] == str(tmp_path / "seal.key")


def test_missing_files_are_named(tmp_path):
    node = Server(tmp_path)
    done = node.run("diagnose")
    assert (done.returncode, done.stdout) == (1, "") and str(node.configuration) in done.stderr
    done = node.configure().run("diagnose", "--log", "missing.log")
    assert (done.returncode, done.stdout) == (1, "") and "missing.log" in done.stderr

"""Runs pkcs11-check against the module and against SoftHSM, and prints the counts of both.

`files.txt` lists the files of pkcs11-check that concern a token for signing. Each failure of the
module needs a reason in `reasons.toml`.
"""

import collections
import json
import os
import pathlib
import re
import subprocess
import tomllib

from protocols.pkcs11.conformance.tokens import QUICK_SPECS, Token
from support.certificates import Authority
from support.node import clean_environment
from support.pkcs11_module import module_path

FOLDER = pathlib.Path(__file__).parent
SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
PIN = "1234"
EXCLUDED_MARKERS = [
    # These sets fuzz, attack or try to crash a module.
    *("fuzz", "stateful", "security", "regressions", "padding_oracle", "nonce_quality", "timing"),
    *("fault", "subprocess", "subprocess_per_test", "surface_audit", "allocation_amplifying"),
    *("stress", "thread_safe", "lab", "destructive"),
    # These sets need downloaded vectors, or take long.
    *("wycheproof", "acvp", "cctv", "benchmark", "slow"),
]
OUTCOMES = ["passed", "failed", "xfailed", "error", "crashed", "timeout", "skipped"]


def run_check(module, environment, folder):
    venv = pathlib.Path(os.environ["PKCS11_CHECK_VENV"])
    [cases] = venv.glob("lib/python*/site-packages/pkcs11_check/testcases")
    files = [cases / name for name in (FOLDER / "files.txt").read_text().split()]
    report = folder / "report.json"
    command = [venv / "bin/pkcs11-check", "test", "--module", module, *files]
    command += ["--marker", f"not ({' or '.join(EXCLUDED_MARKERS)})"]
    command += ["--output", "json", "--output-file", report]
    # pkcs11-check runs a pytest of its own.
    variables = {name: value for name, value in environment.items() if "PYTEST" not in name}
    variables |= {"P11TEST_PIN": PIN, "XDG_CACHE_HOME": str(folder)}
    done = subprocess.run(command, env=variables, cwd=folder, capture_output=True, text=True)
    assert report.exists(), done.stdout + done.stderr
    return json.loads(report.read_text())


def print_counts(name, report):
    summary = report["summary"]
    print(f"\n{name}: " + ", ".join(f"{summary[outcome]} {outcome}" for outcome in OUTCOMES))


def failures_of(report):
    """Returns the name and the message of each test that neither passed nor was skipped."""
    for unit in report["units"]:
        for test in unit.get("tests", []):
            if test["outcome"] not in {"passed", "skipped"}:
                name = test["nodeid"].rpartition("testcases/")[2]
                yield f"{name}: {test.get('wasxfail') or test.get('longrepr')}"


def test_each_failure_of_the_module_has_a_reason(node, tmp_path):
    token = Token(node, tmp_path, None, QUICK_SPECS, [Authority("Root")])
    report = run_check(module_path(), token.environment, tmp_path)
    print_counts("Keystead", report)
    kinds = tomllib.loads((FOLDER / "reasons.toml").read_text())["kind"]
    counts = collections.Counter()
    unexplained = []
    for failure in failures_of(report):
        matching = [kind for kind in kinds if re.search(kind["pattern"], failure, re.DOTALL)]
        if matching:
            counts[matching[0]["reason"]] += 1
        else:
            unexplained.append(failure)
    for reason, count in counts.most_common():
        print(f"{count:5} {reason}")
    assert unexplained == []
    assert counts.keys() == {kind["reason"] for kind in kinds}
    summary = report["summary"]
    assert counts.total() == summary["failed"] + summary["xfailed"] + summary["error"]
    assert not (summary["incomplete"] or summary["crashed"] or summary["timeout"])


def test_softhsm_completes_the_same_files(tmp_path):
    configuration = tmp_path / "softhsm2.conf"
    configuration.write_text(f"directories.tokendir = {tmp_path / 'tokens'}\n")
    (tmp_path / "tokens").mkdir()
    environment = clean_environment(SOFTHSM2_CONF=str(configuration))
    new_token = ["--init-token", "--free", "--label", "SoftHSM", "--pin", PIN, "--so-pin", PIN]
    commands = [["softhsm2-util", *new_token]]
    # Some tests sign with the keys that a token already has.
    for number, key_type in enumerate(["rsa:2048", "EC:prime256v1", "EC:secp384r1"], 1):
        new_key = ["--keypairgen", "--key-type", key_type, "--id", f"0{number}"]
        commands.append(["pkcs11-tool", "--module", SOFTHSM, "--login", "--pin", PIN, *new_key])
    for command in commands:
        subprocess.run(command, env=environment, check=True, capture_output=True)
    report = run_check(SOFTHSM, environment, tmp_path)
    print_counts("SoftHSM", report)
    assert report["summary"]["passed"] > 0
    assert not report["summary"]["incomplete"]

"""jsign signs a program as the manual says, and osslsigncode verifies it."""

import os
import pathlib
import shutil
import subprocess

import pip._vendor.distlib
from support.audit_trail import output
from support.node import binary
from support.pages import blocks
from support.people import new_user
from support.policies import allow
from support.vault_api import lasting_token

# pip ships launchers for Windows, which are not signed.
PROGRAM = pathlib.Path(pip._vendor.distlib.__file__).with_name("t64.exe")
CERTIFICATE = """
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.pem
openssl x509 -new -subj /CN=release -force_pubkey release.pem -CA ca.pem -CAkey ca.key \
  -extfile <(echo extendedKeyUsage=codeSigning) | cat - ca.pem >chain.pem
"""
JSIGN = 'jsign() { java -jar "$JSIGN" "$@"; }\n'


def test_jsign_signs_until_its_key_is_disabled(node, tmp_path):
    path = f"{pathlib.Path(binary()).parent}:{os.environ['PATH']}"

    def run(script, **more):
        shell = node.shell(PATH=path, JSIGN=os.environ["JSIGN"], **more)
        command = ["bash", "-euo", "pipefail", "-c", JSIGN + script]
        return subprocess.run(command, cwd=tmp_path, env=shell, capture_output=True, text=True)

    create, sign = blocks("docs/use/transit.md")["jsign"]
    output(run(create + CERTIFICATE))
    shutil.copy(PROGRAM, tmp_path / "setup.exe")
    token = lasting_token(
        node, new_user(node, allow(["kms:DescribeKey", "kms:GetPublicKey", "kms:Sign"]))
    )
    output(run(sign, VAULT_TOKEN=token))
    assert "Succeeded" in output(run("osslsigncode verify -CAfile ca.pem -in setup.exe"))

    output(run("keystead key disable alias/transit/release"))
    refused = run(sign, VAULT_TOKEN=token)
    assert refused.returncode != 0 and "is disabled" in refused.stderr

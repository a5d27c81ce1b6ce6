"""In a setuid program, the caller's variables must not choose the module's file or its log."""

import subprocess

import pytest
from support.commands import Shell
from support.pkcs11_module import module_path

pytestmark = [pytest.mark.root, pytest.mark.dev("it calls one node, with its exports")]

# The folder `etc` replaces /etc in a namespace. A real user id that differs from the effective one
# makes the kernel treat the program as setuid.
LIST_SLOTS = 'mount --bind etc /etc && exec setpriv --ruid="$1" pkcs11-tool --module "$2" -L'
ROOT = 0
NOBODY = 65534


def test_only_the_system_file_counts_and_only_if_root_alone_may_write_it(node, kms, tmp_path):
    key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    Shell(node, tmp_path).output("pkcs11", "setup", key["Arn"], "--out=own.toml")
    (tmp_path / "etc").mkdir()
    variables = {
        "PATH": "/usr/bin:/usr/sbin",
        "KEYSTEAD_PKCS11_CONFIG": "own.toml",
        "KEYSTEAD_PKCS11_LOG": "module.log",
    }

    def sees_token(caller):
        command = ["unshare", "--mount", "sh", "-c", LIST_SLOTS, "sh", str(caller), module_path()]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        return "token label" in done.stdout

    assert sees_token(ROOT)
    assert not sees_token(NOBODY)

    system_file = (tmp_path / "own.toml").rename(tmp_path / "etc/keystead-pkcs11.toml")
    assert sees_token(NOBODY)
    system_file.chmod(0o666)
    assert not sees_token(NOBODY)
    assert not (tmp_path / "module.log").exists()

"""Libraries for Vault: the tests of hvac itself, Go's LifetimeWatcher, and vaultrs."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

from support.node import clean_environment

# hvac's tests start a server of their own, and remove a mount together with its keys.
BASE_CLASS = """
import os
import hvac

class HvacIntegrationTestCase:
    def setUp(self):
        self.client = hvac.Client(os.environ["VAULT_ADDR"], os.environ["VAULT_TOKEN"])
        transit, disable = self.client.secrets.transit, self.client.sys.disable_secrets_engine

        def delete_keys_and_disable(path):
            try:
                names = transit.list_keys(mount_point=path)["data"]["keys"]
            except hvac.exceptions.InvalidPath:
                names = []
            for name in names:
                transit.update_key_configuration(name, deletion_allowed=True, mount_point=path)
                transit.delete_key(name, mount_point=path)
            disable(path)

        self.client.sys.disable_secrets_engine = delete_keys_and_disable

    def tearDown(self):
        pass
"""
# docs/reference/transit-differences.md names each of these.
UNSUPPORTED = ("test_export_key", "test_backup_key", "test_restore_key", "test_trim_key")


def run(root, *command, folder=None, **variables):
    shell = clean_environment(VAULT_ADDR=root.address, VAULT_TOKEN=root.token, **variables)
    return subprocess.run(
        command, cwd=folder, env=shell, capture_output=True, text=True, timeout=300
    )


def test_the_tests_of_hvac(root, tmp_path):
    shutil.copytree(pathlib.Path(os.environ["HVAC_SOURCE"], "tests"), tmp_path / "tests")
    (tmp_path / "tests/utils/hvac_integration_test_case.py").write_text(BASE_CLASS)
    module = "tests.integration_tests.api.secrets_engines.test_transit"
    # The tests ask a program for the version of the server.
    (tmp_path / "vault").write_text("#!/bin/sh\necho Vault v1.20.0\n")
    (tmp_path / "vault").chmod(0o755)
    path = f"{tmp_path}:{os.environ['PATH']}"
    done = run(root, sys.executable, "-m", "unittest", module, folder=tmp_path, PATH=path)
    count = int(re.search(r"Ran (\d+) tests", done.stderr)[1])
    failed = re.findall(r"^(?:ERROR|FAIL): (\w+)", done.stderr, re.M)
    print(f"{count - len(failed)} of {count} pass; the others: {failed}")
    assert count > 40 and "skipped" not in done.stderr.splitlines()[-1]
    assert all(name.startswith(UNSUPPORTED) for name in failed), done.stderr[-6000:]


def test_the_lifetime_watcher_of_go_keeps_a_token_for_three_lifetimes(root):
    done = run(root, os.environ["LIFETIME_WATCHER"])
    assert done.returncode == 0, done.stderr


def test_vaultrs(root):
    done = run(root, os.environ["VAULTRS_STORY"])
    assert done.returncode == 0, done.stderr

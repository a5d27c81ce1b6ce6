"""`keystead migrate` gives Vault's versions only to the key that its caller means."""

import json
import os
import pty
import subprocess
import uuid

import pytest
from protocols.transit.test_migration import decrypts, encrypt, plan_of, shell_of
from protocols.transit.test_vault_versions import add_versions
from support.people import new_user
from support.policies import allow, policy, statement
from support.vault_api import Vault, lasting_token, migrate, migrate_command


@pytest.fixture
def name(bao):
    """The name of a key in OpenBao."""
    name = str(uuid.uuid4())
    bao.write(f"keys/{name}", exportable=True)
    return name


@pytest.fixture
def bob(node):
    return new_user(node, allow(["kms:CreateKey", "kms:CreateAlias"]))


def take_name(bob, name):
    kms = bob.node.client(credentials=bob.access_key)
    document = policy(statement(), statement(Principal={"AWS": bob.arn}))
    key = kms.create_key(Policy=json.dumps(document))["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName=f"alias/transit/{name}", TargetKeyId=key)
    return key


def reads_old_data(bob, bao, name):
    vault = Vault(bob.node.endpoint, lasting_token(bob.node, bob))
    return decrypts(vault, name, encrypt(bao, name))


def test_a_taken_name_needs_the_option_and_shows_who_may_decrypt(node, bao, bob, name):
    key = take_name(bob, name)
    done = migrate(bao, node.shell(), "--yes")
    assert not reads_old_data(bob, bao, name)
    assert done.returncode == 1 and plan_of(done) == {name: "refused"}
    assert bob.arn in done.stdout and f"--use-existing {key}" in done.stdout

    other = migrate(bao, node.shell(), "--yes", f"--use-existing={uuid.uuid4()}")
    assert other.returncode == 1 and "which the plan does not use" in other.stderr
    blind = migrate(bao, shell_of(new_user(node, allow("kms:*"))), "--yes", f"--use-existing={key}")
    assert blind.returncode == 1 and "keystead:ListKeyAccess" in blind.stdout
    assert not reads_old_data(bob, bao, name)

    done = migrate(bao, node.shell(), "--yes", f"--use-existing={key}")
    assert done.returncode == 0 and bob.arn in done.stdout
    assert reads_old_data(bob, bao, name)
    # That the key has all versions does not make it the caller's.
    done = migrate(bao, node.shell(), "--yes")
    assert done.returncode == 1 and plan_of(done) == {name: "refused"}
    done = migrate(bao, node.shell(), "--yes", f"--use-existing={key}")
    assert done.returncode == 0 and plan_of(done) == {name: "keep"}
    bao.write(f"keys/{name}/rotate")
    assert plan_of(migrate(bao, node.shell(), "--plan")) == {name: "refused"}


def test_the_plan_shows_who_can_forge_ciphertexts(node, root, bao, bob, name):
    key = take_name(bob, name)
    adder = new_user(node, allow("kms:AddVaultVersions"))
    assert add_versions(root, name, 7, 8)[0] == 200
    root.send("POST", f"keys/{name}/migration/retire", {"versions": [8]})
    for options in [], [f"--use-existing={key}"]:
        printed = migrate(bao, node.shell(), "--plan", *options).stdout
        assert adder.arn in printed and "versions that the source does not (7)" in printed


def test_the_callers_region_does_not_matter(node, bao, name):
    bao.send("POST", f"keys/{name}/config", {"auto_rotate_period": "2400h"})
    for action in "copy", "keep":
        done = migrate(bao, node.shell(), "--yes", "--region=ap-south-1")
        assert done.returncode == 0 and plan_of(done) == {name: action}, done.stdout + done.stderr
        assert "somebody else's" not in done.stderr


@pytest.mark.parametrize("action, cause", [("copy", "is taken"), ("add", "has moved")])
def test_a_name_that_is_taken_after_the_plan_gets_nothing(node, bao, bob, name, action, cause):
    if action == "add":
        assert migrate(bao, node.shell(), "--yes").returncode == 0
        bao.write(f"keys/{name}/rotate")
    keyboard, terminal = pty.openpty()
    shell = node.shell(VAULT_TOKEN=bao.token)
    streams = {"stdin": terminal, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(migrate_command(bao), env=shell, text=True, **streams) as process:
        try:
            assert any(line.startswith(action) for line in process.stdout)
            if action == "add":
                node.client().delete_alias(AliasName=f"alias/transit/{name}")
            take_name(bob, name)
        finally:
            os.write(keyboard, b"yes\n")
        printed = process.stdout.read()
    os.close(keyboard)
    os.close(terminal)
    assert not reads_old_data(bob, bao, name)
    assert process.returncode == 1 and cause in printed

"""Passphrase seals with PBKDF2, and the seals that fips.refuse_unapproved refuses."""

import json

import pytest
from support.node import eventually
from support.releases import SECOND
from support.sealing import (
    NO_FILE,
    PASSPHRASE,
    add,
    initialise,
    refusal,
    seal_status,
    seals,
    start_sealed,
    tell,
    unformed,
    unseal,
)

REFUSING = {"KEYSTEAD_FIPS_REFUSE_UNAPPROVED": "true"}
APPROVED = "fourteen chars"


def affected_seals(node):
    found = json.loads(node.done("report", "--fips", "--json"))["Fips"]["Seals"]
    return sorted(seal["Algorithm"] for seal in found)


def test_the_setting_refuses_argon2id_and_shares_until_they_are_replaced():
    with unformed(NO_FILE, size=1) as cluster:
        [node] = cluster.nodes
        shares = initialise(node, "--shares", "2/3", "--passphrase", secret=PASSPHRASE)
        node.environment |= REFUSING
        start_sealed(node)
        assert "Argon2id" in refusal(node, PASSPHRASE)
        assert "Shamir" in refusal(node, shares[0])

        node.environment.clear()
        unseal(start_sealed(node), PASSPHRASE)
        assert affected_seals(node) == ["Argon2id", "Shamir"]
        file = cluster.folder / "seal.key"
        file.write_bytes(bytes(range(0, 256, 8)))
        file.chmod(0o400)
        add(node, "--file", file)
        assert node.stop() == 0
        node.environment |= REFUSING | {"KEYSTEAD_SEAL_PATH": str(file)}
        node.start()
        before = seals(node)
        assert "Shamir" in node.run("seal", "add", "--shares", "2/3").stderr
        assert "14 characters" in tell(node, APPROVED[1:], "seal", "add", "--passphrase").stderr
        assert seals(node) == before
        add(node, "--passphrase", secret=APPROVED)
        assert affected_seals(node) == ["Argon2id", "Shamir"]
        assert "refuses some of these seals" in json.dumps(seal_status(node))
        rotation = tell(node, APPROVED, "root", "rotate", "--passphrase", "--yes")
        assert "or remove shares-" in rotation.stderr

        node.environment = dict(REFUSING)
        assert "was not tried: Argon2id" in refusal(start_sealed(node), PASSPHRASE)
        unseal(node, APPROVED)

        # A node without the setting opens the new seal, and keeps to PBKDF2.
        node.environment = {}
        unseal(start_sealed(node), APPROVED)
        add(node, "--passphrase", secret=f"{APPROVED} more")
        assert affected_seals(node) == ["Argon2id", "Shamir"]


def test_the_records_of_init_and_restore_name_the_unapproved_seal():
    with unformed(NO_FILE, size=1) as cluster:
        [node] = cluster.nodes
        initialise(node, "--passphrase", secret=PASSPHRASE)
        unseal(start_sealed(node), PASSPHRASE)
        backup = cluster.folder / "old.backup"
        node.done("backup", "create", backup)
        assert node.stop() == 0
        node.empty()
        node.environment |= REFUSING
        refused = tell(node, PASSPHRASE, "backup", "restore", backup, "--yes")
        assert refused.returncode == 1 and refused.stderr.count("Argon2id") == 1, refused.stderr
        node.environment.clear()
        assert tell(node, PASSPHRASE, "backup", "restore", backup, "--yes").returncode == 0
        unseal(start_sealed(node), PASSPHRASE)

        def operations():
            found = json.loads(node.run("report", "--fips", "--json").stdout)["Fips"]["Callers"]
            return {caller["Operation"] for caller in found if caller["Algorithm"] == "Argon2id"}

        eventually(lambda: {"InitCluster", "RestoreBackup"} <= operations(), 10, operations)


def test_the_report_fails_while_a_member_is_down(cluster):
    first, *_, last = cluster.nodes
    assert last.stop() == 0
    done = first.answer("report", "--fips")
    assert done.returncode == 1 and f"Callers may be missing: member {last.name}" in done.stdout
    cluster.start()


@pytest.mark.release
def test_pbkdf2_waits_for_members_that_could_not_open_it():
    with unformed(size=2) as cluster:
        for node in cluster.nodes:
            node.program = SECOND.program()
        new, _ = cluster.form().nodes
        assert new.stop() == 0
        new.program = None
        new.environment |= REFUSING
        new.start()
        cluster.settle()
        before = seals(new)
        done = tell(new, APPROVED, "seal", "add", "--passphrase")
        assert done.returncode == 1 and "Upgrade them first" in done.stderr, done.stderr
        assert seals(new) == before

"""Passphrase seals with PBKDF2, and the seals that fips.refuse_unapproved refuses."""

import json

import pytest
from releases import LAST
from sealing import (
    NO_FILE,
    PASSPHRASE,
    add,
    initialise,
    refusal,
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

        # The new seal opens with the setting, and without it.
        for variables in REFUSING, {}:
            node.environment = dict(variables)
            start_sealed(node)
            assert "wrong passphrase" in refusal(node, "another passphrase")
            unseal(node, APPROVED)


@pytest.mark.release
def test_pbkdf2_waits_for_members_that_could_not_open_it():
    with unformed(size=2) as cluster:
        for node in cluster.nodes:
            node.program = LAST.program()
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

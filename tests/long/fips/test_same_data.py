"""Clusters move between the builds, and each build opens the seals and keys of the other."""

import itertools

import pytest
from long.fips.builds import FIPS, ORDINARY
from support.approval import Requests
from support.balancer import Balancer
from support.nitro import Nitro
from support.node import OTHER_REGION, Server
from support.regions import Connected, replicated
from support.releases import RELEASES
from support.sealing import NO_FILE, PASSPHRASE, initialise, start_sealed, unformed, unseal
from upgrades.upgrade_runs import Load, replace, run

BOTH_WAYS = pytest.mark.parametrize(
    ("first", "second"), [(ORDINARY, FIPS), (FIPS, ORDINARY)], ids=["to FIPS", "from FIPS"]
)


def test_a_cluster_moves_there_and_back_without_a_failed_call():
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = ORDINARY
        cluster.form()
        with Balancer(cluster.nodes) as balancer, Load(cluster, balancer.port) as load:
            for program, node in itertools.product([FIPS, ORDINARY], cluster.nodes):
                replace(node, program)
                node.lead()
        assert load.failures == [] and load.calls["decrypt"] > 100
        print(dict(load.calls))


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_a_cluster_of_a_release_moves_to_the_fips_build(release):
    calls, failures, _ = run(release, full=True)
    assert failures == [] and calls["decrypt"] > 100
    print(dict(calls))


@BOTH_WAYS
def test_keys_ciphertexts_and_signatures_of_every_algorithm(tmp_path, first, second):
    nitro = Nitro()
    (tmp_path / "nitro.pem").write_bytes(nitro.pem)
    server = Server(tmp_path, {"attestation": {"ca_file": str(tmp_path / "nitro.pem")}})
    server.program = first
    server.initialise().start()
    try:
        checks = "Decrypt", "Verify", "VerifyMac", "Decapsulate", "DeriveSharedSecret"
        requests = [
            one
            for one in Requests(server, nitro.enclave)
            if one.operation in (*checks, "GetPublicKey") and one.option != "Recipient"
        ]
        before = [server.call(one.operation, one.body).body for one in requests]
        assert server.stop() == 0
        server.program = second
        server.start()
        assert [server.call(one.operation, one.body).body for one in requests] == before
    finally:
        assert server.stop() == 0


@BOTH_WAYS
def test_passphrase_and_shares(first, second):
    with unformed(NO_FILE, size=1) as cluster:
        [node] = cluster.nodes
        node.program = first
        shares = initialise(node, "--shares", "2/3", "--passphrase", secret=PASSPHRASE)
        node.program = second
        for secrets in [PASSPHRASE], shares[1:]:
            assert unseal(start_sealed(node), *secrets).client().list_keys()["Keys"] == []


@pytest.mark.parametrize("other", [ORDINARY, RELEASES[-1]], ids=["ordinary", "release"])
def test_regions_of_two_builds_share_keys(other):
    with unformed(size=1) as here, unformed(size=1, region=OTHER_REGION) as there:
        there.nodes[0].program = other if other is ORDINARY else other.program()
        Connected(here.form(), there.form()).connect()
        for source, target in itertools.permutations([here, there]):
            kms, replica = (it.nodes[0].client(region=it.region) for it in (source, target))
            key = replicated(kms, replica, target.region)
            blob = kms.encrypt(KeyId=key, Plaintext="text")["CiphertextBlob"]
            assert replica.decrypt(CiphertextBlob=blob)["Plaintext"] == b"text"

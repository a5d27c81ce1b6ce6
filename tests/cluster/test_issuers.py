"""Each machine keeps its own issuer, and serves only a chain that it has proved."""

import base64
import shutil

import pytest
from cluster.issuer_search import IssuerSearch
from cluster.machine_clock import needs_libfaketime
from cluster.renewing_site import PASSPHRASE, prepared
from cluster.test_healing import HEAL, zero_manifest
from support import archive_sites, health, ports, sealing
from support.certificates import DAY
from support.releases import SIXTH
from support.remote_operators import records

pytestmark = needs_libfaketime


def with_archive(folder):
    (folder / "place").mkdir()
    return archive_sites.settings(folder, folder / "place")


def search_backup(site, issuers):
    """Makes a backup. Returns a search with its root keys, and the issuers that it has."""
    backup = site.folder / "searched.backup"
    backup.unlink(missing_ok=True)
    site.nodes[0].done("backup", "create", backup)
    search = IssuerSearch((site.folder / "seal.key").read_bytes(), backup, issuers)
    return search, search.in_backup(backup)


def test_no_backup_has_an_issuer_and_a_disk_keeps_its_own_through_healing(tmp_path):
    with prepared(size=3, settings=with_archive(tmp_path) | {"cluster": HEAL}) as site:
        damaged = site.followers[0]
        old_id = damaged.node_id
        zero_manifest(damaged)
        assert damaged.start().node_id != old_id
        site.clock.advance(400 * DAY)
        site.await_renewal()
        archive_sites.await_archived(site.settle().leader)
        search, in_backup = search_backup(site, site.issuers())
        assert in_backup == search.in_archive(tmp_path / "place") == set()
        for node in site.nodes:
            assert search.in_files(node.data) == {node.name}
        assert not health.findings(damaged, "IssuersInBackups")


@pytest.mark.slow
def test_a_restored_site_renews_again_and_a_new_root_key_protects_the_issuer():
    with prepared() as site:
        [node] = site.nodes
        first_root, _ = search_backup(site, site.issuers())
        assert first_root.in_files(node.data) == {node.name}
        rotated = sealing.tell(node, PASSPHRASE, "root", "rotate", "--passphrase", "--yes")
        assert rotated.returncode == 0, rotated.stderr
        site.clock.advance(400 * DAY)
        site.await_renewal()
        site.wait(lambda: not first_root.in_files(node.data))

        node.done("backup", "create", site.folder / "backup")
        site.stop()
        shutil.rmtree(node.data)
        node.done("backup", "restore", site.folder / "backup", "--yes")
        # The installed certificate has expired, and the state has its last renewal.
        site.start().await_renewal()
        health.follow(node, health.see(node, "NodeIssuerMissing"), site.take_step)
        health.see_end(node, "NodeIssuerMissing")
        site.clock.advance(400 * DAY)
        site.await_renewal()


@pytest.mark.release
def test_a_cluster_of_release_0_6_follows_the_advice_and_clients_keep_their_ca(tmp_path):
    old = SIXTH.program()
    settings = with_archive(tmp_path)
    with prepared(size=2, first_program=old, members_program=old, settings=settings) as site:
        first, second = site.nodes
        earlier = site.issuers()
        # A mixed cluster takes a folder of this program, and still renews after going back.
        site.from_kit("mixed")
        for program in (None, old):
            assert first.stop() == 0
            first.program = program
            if not program:
                site.install(first)
            site.start().await_issuers()
            site.clock.advance(100 * DAY)
            site.await_renewal()
        earlier[first.name] = site.issuers()[first.name]

        site.stop()
        first.program = second.program = None
        site.start()
        advice = health.see(first, "IssuersInBackups")
        outdated = health.see(second, "NodeIssuerOutdated")
        assert (outdated["Member"], outdated["Commands"]) == (second.name, advice["Commands"])
        search, in_backup = search_backup(site, earlier)
        assert in_backup == search.in_archive(tmp_path / "place") == set(earlier)

        for renews in (False, True):
            site.stop()
            for node in site.nodes:
                node.own["tls"]["renew"] = renews
                node.configure()
            site.start()
            commands = str(health.see(first, "IssuersInBackups")["Commands"])
            assert ("--auto-renew" in commands) != renews

        health.follow(first, advice, site.take_step)
        health.see_end(first, "IssuersInBackups")
        health.see_end(second, "NodeIssuerOutdated")
        for issuers in (earlier, site.issuers()):
            assert search_backup(site, issuers)[1] == set()
        assert records(first, "DropNodeIssuers") or records(second, "DropNodeIssuers")
        site.clock.advance(400 * DAY)
        site.await_renewal()


def test_a_node_serves_no_chain_that_fails_its_proof():
    with prepared() as site:
        [node] = site.nodes
        renewed = node.data / "tls-renewed.crt"
        site.clock.advance(40 * DAY)
        site.wait(renewed.exists)
        assert site.is_trusted(node, in_days=-40), "the clock was ahead"

        site.stop()
        _, own, *rest = renewed.read_text().split("-----", 2)
        text, end = rest[0].split("-----", 1)
        damaged = bytearray(base64.b64decode(text))
        damaged[-1] ^= 1
        renewed.write_text(f"-----{own}-----\n{base64.encodebytes(damaged).decode()}-----{end}")
        site.start()
        assert site.is_trusted(node)
        node.await_logged("the renewed TLS certificate is damaged, and is not used")
        site.await_renewal()

        certificate = site.issuers()[node.name].partition("-----BEGIN PRIVATE")[0]
        other_key = (node.folder / "tls.key").read_text()
        site.hand_over(node, certificate + other_key)
        failure = health.see(node, "NodeRenewalFails")
        assert site.is_trusted(node)
        health.follow(node, failure, site.take_step)
        health.see_end(node, "NodeRenewalFails")


@pytest.mark.slow
def test_an_installed_chain_that_has_lost_its_issuer_is_reported_and_not_served():
    with prepared() as site:
        [node] = site.nodes
        file = node.folder / "tls.crt"
        chain = file.read_text()
        file.write_text(chain[: chain.rindex("-----BEGIN")])
        assert "lacks its issuer" in health.see(node, "WouldNotStart")["Cause"]
        site.wait(lambda: "cannot load the new TLS certificate" in node.output())
        assert site.is_trusted(node)
        file.write_text(chain)
        health.see_end(node, "WouldNotStart")


@pytest.mark.slow
def test_a_monitor_with_a_profile_is_paged_for_an_expired_node_and_for_an_empty_one():
    with prepared() as site:
        [node] = site.nodes
        node.own["tls"]["renew"] = False
        node.configure().restart()
        site.clock.advance(300 * DAY)
        site.from_kit("monitor", "--reader=monitor")
        site.clock.advance(70 * DAY)
        done = site.use("monitor", "health", "--must-answer")
        assert (done.returncode, "has expired" in done.stdout) == (2, True), done.stdout

        site.kill()
        site.from_kit("renewed")
        node.empty()
        node.own["cluster"] = {"seeds": [node.peers, f"127.0.0.1:{ports.take(1)[0]}"]}
        site.install(node)
        node.launch()
        done = site.use("monitor", "health", "--must-answer")
        site.kill()
        assert (done.returncode, "waits to join" in done.stdout) == (2, True), done.stdout

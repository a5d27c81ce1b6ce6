"""A member that heals keeps its role, and a copy of a member never takes its place."""

import contextlib
import shutil
import time
from datetime import UTC, datetime, timedelta

import pytest
from cluster.test_healing import HEAL, SET_ASIDE, await_voters, new_key, zero_manifest
from cluster.test_node_certificate_ends import sign_externally
from support import archive_sites, audit_trail, health
from support.certificates import Authority
from support.cluster import SETTLE_SECONDS, Member, running
from support.node import eventually
from support.releases import CLUSTER_VERSION

IS_CLONE = "so this one is a clone, and never joins"


@contextlib.contextmanager
def healing_cluster(**settings):
    with running({"cluster": HEAL | settings}) as cluster:

        def is_raised():
            versions = {node.polled_status().cluster_version for node in cluster.nodes}
            return versions == {CLUSTER_VERSION}

        eventually(is_raised, SETTLE_SECONDS, cluster.describe)
        yield cluster


def roles(node):
    return {node_id: member.voter for node_id, member in node.polled_members().items()}


def await_output(node, text):
    eventually(lambda: text in node.output(), SETTLE_SECONDS, node.last_words)


@contextlib.contextmanager
def torn_copy(original, **cluster_settings):
    """Stops the original, and returns a copy at another address that has not been started."""
    settings = {"": {"name": original.name}, "cluster": cluster_settings}
    copy = Member(original.cluster, 9, settings).configure()
    assert original.stop() == 0
    shutil.copytree(original.data, copy.data, dirs_exist_ok=True)
    [manifest] = copy.data.glob("db/MANIFEST-*")
    manifest.write_bytes(bytes(manifest.stat().st_size))
    try:
        yield copy
    finally:
        if copy.is_running:
            copy.kill()


def test_a_torn_copy_waits_while_its_original_is_down_and_then_stays_refused():
    with healing_cluster(heal_after="5m") as cluster:
        original, witness = cluster.followers
        members = roles(witness)
        # The copy has the original's configuration, so its address leads to the original.
        with torn_copy(original, advertise=original.peers) as copy:
            copy.launch()
            await_output(copy, "does not answer at the member's recorded address")
            original.start()
            await_output(copy, IS_CLONE)

            # No process that has seen both machines is left.
            copy.kill()
            cluster.kill()
            cluster.settings = {"cluster": HEAL}
            for node in cluster.others(original):
                node.configure().launch()
            cluster.settle()
            copy.launch()
            finding = health.see(copy, "HealingWaits")
            assert IS_CLONE in finding["Cause"] and finding["Next"].startswith("Stop this node")
            assert not list(copy.data.glob(f"{SET_ASIDE}*"))

            # Without its database, it would join as a new node of the same name.
            copy.kill()
            shutil.rmtree(copy.data / "db")
            assert IS_CLONE in copy.run("server").stderr
        original.start()
        assert roles(witness) == members


@pytest.mark.slow
def test_a_copy_without_a_database_is_refused_while_its_original_runs():
    with healing_cluster() as cluster:
        original = cluster.followers[0]
        with torn_copy(original) as copy:
            shutil.rmtree(copy.data / "db")
            original.start()
            assert IS_CLONE in copy.run("server").stderr


@pytest.mark.slow
def test_a_torn_copy_is_refused_after_its_original_has_healed():
    with healing_cluster() as cluster:
        original = cluster.followers[0]
        with torn_copy(original) as copy:
            original.start()
            zero_manifest(original)
            original.start()
            copy.launch()
            assert IS_CLONE in health.see(copy, "HealingWaits")["Cause"]


@pytest.mark.slow
@pytest.mark.parametrize("has_database", [True, False])
def test_a_copy_that_has_joined_leaves_when_its_original_returns(has_database):
    with healing_cluster() as cluster:
        original, witness = cluster.followers
        members = roles(witness)
        with torn_copy(original, heal_after="5m") as copy:
            if not has_database:
                shutil.rmtree(copy.data / "db")
            copy.launch()
            eventually(lambda: len(roles(witness)) == 4, SETTLE_SECONDS, copy.last_words)
            # The leader would replace a namesake that has been silent for three seconds.
            time.sleep(6)
            original.start()
            await_output(copy, "so it leaves the cluster")
            eventually(lambda: roles(witness) == members, SETTLE_SECONDS, copy.last_words)


@pytest.mark.slow
def test_a_torn_copy_waits_while_its_original_is_sealed():
    with healing_cluster() as cluster:
        original, witness = cluster.followers
        members = roles(witness)
        with torn_copy(original) as copy:
            original.start().done("seal", "now")
            health.see(witness, "MemberUnreachable")
            copy.launch()
            await_output(copy, "does not answer at the member's recorded address")
            # This is several times `cluster.heal_after`.
            time.sleep(15)
            assert roles(witness) == members
            original.done("unseal", "--automatic")
            await_output(copy, IS_CLONE)


@pytest.mark.slow
def test_a_member_without_its_database_finds_the_members_that_its_seeds_lack():
    with healing_cluster() as cluster:
        node = cluster.followers[0]
        node.own = {"cluster": {"seeds": [node.peers, Member(cluster, 9).peers]}}
        node.configure().restart()
        remembered = node.data / "remembered-seeds"
        seeds = ",".join(node.own["cluster"]["seeds"])
        eventually(lambda: seeds in remembered.read_text(), SETTLE_SECONDS, remembered.read_text)
        node.kill()
        shutil.rmtree(node.data / "db")
        node.start()
        await_voters(cluster.nodes)


@pytest.mark.slow
def test_health_says_how_a_promoted_learner_with_a_new_disk_gets_its_vote_back():
    with healing_cluster() as cluster:
        witness = cluster.nodes[0]
        node = cluster.add(4, {"cluster": {"learner": True}}).configure().start()
        witness.done("cluster", "promote", node.name)
        node.kill()
        node.empty()
        node.start()
        command = f"cluster promote {node.node_id}"
        assert command in health.see(witness, "MemberUnreachable")["Next"]
        witness.done(*command.split())
        await_voters(cluster.nodes)


@pytest.mark.slow
def test_a_damaged_member_that_has_moved_heals_once_it_counts_as_dead():
    with healing_cluster() as cluster:
        node = cluster.followers[0]
        zero_manifest(node)
        node.ports["peers"] = Member(cluster, 9).ports["peers"]
        node.configure().start()
        await_voters(cluster.nodes)
        assert node.name in health.see(node, "RemovedDiskHasKeys")["Cause"]


def test_a_healed_learner_takes_the_role_and_the_place_of_its_old_id():
    with healing_cluster() as cluster:
        witness = cluster.nodes[0]
        node = cluster.add(4, {"cluster": {"learner": True}}).configure().start()
        for is_voter in (False, True):
            if is_voter:
                witness.done("cluster", "promote", node.name)
            key = new_key(node)
            zero_manifest(node)
            node.start()
            # It is ready only when it has its role.
            expected = {other.node_id: True for other in cluster.others(node)}
            assert roles(node) == expected | {node.node_id: is_voter}
            node.client().describe_key(KeyId=key)


def flip_bit(path, at_share):
    contents = bytearray(path.read_bytes())
    contents[int(len(contents) * at_share)] ^= 1
    path.write_bytes(contents)


@pytest.mark.slow
def test_a_member_replaces_the_damaged_files_of_its_certificate():
    with healing_cluster() as cluster:
        node = cluster.followers[0]
        key, node_id = new_key(node), node.node_id
        authority = node.data / "peer/authority.crt"
        trusted = authority.read_bytes()
        # The last flip is in the CA's own signature, which TLS does not check.
        flips = [("node.key", 0.4), ("node.crt", 0.9)]
        flips += [("authority.crt", 0.5), ("authority.crt", 0.9)]
        for name, at_share in flips:
            node.kill()
            flip_bit(node.data / "peer" / name, at_share)
            node.start()
            eventually(lambda: authority.read_bytes() == trusted, SETTLE_SECONDS, node.last_words)
            node.client().describe_key(KeyId=key)
        assert node.node_id == node_id


def test_health_reports_the_disk_of_a_removed_machine_until_it_is_acknowledged():
    with healing_cluster() as cluster:
        dead, second = cluster.followers
        dead_id = dead.node_id
        assert "no removed disk" in second.run("cluster", "acknowledge-disk", dead.name).stderr
        dead.kill()
        successor = cluster.add(4).configure().start()
        await_voters(cluster.others(dead))
        finding = health.see(successor, "RemovedDiskHasKeys")
        assert finding["Subject"] == dead_id and dead.name in finding["Cause"]
        assert len(health.findings(second, "RemovedDiskHasKeys")) == 1
        health.follow(second, finding)
        health.see_end(successor, "RemovedDiskHasKeys")
        records = audit_trail.parse_lines(second.run("audit", "export").stdout)
        assert dead_id in str(
            [record for record in records if record["eventName"] == "AcknowledgeDisk"][-1]
        )


def assert_advises_to_keep_the_folder(node):
    def advice():
        found = health.findings(node, "DataSetAside")
        return [finding for finding in found if "until this node serves" not in finding["Next"]]

    eventually(advice, SETTLE_SECONDS, node.last_words)
    [finding] = advice()
    assert "keep it" in finding["Next"] and not finding["Commands"], finding


def tear_after_power_cut(node, promised):
    """`promised` is what has reached the disk of that file, which the node does not sync."""
    (node.data / "db/promised").write_bytes(promised)
    [manifest] = node.data.glob("db/MANIFEST-*")
    manifest.write_bytes(bytes(manifest.stat().st_size))


def test_health_keeps_the_folder_with_the_only_copy_of_a_key():
    with healing_cluster() as cluster:
        node, *others = cluster.nodes
        promised = (node.data / "db/promised").read_bytes()
        new_key(node)
        cluster.stop()
        for other in others:
            shutil.copytree(other.data, other.folder / "snapshot")
        cluster.start()
        key = new_key(node)
        cluster.kill()
        tear_after_power_cut(node, promised)
        for other in others:
            other.empty()
            (other.folder / "snapshot").rename(other.data)
        cluster.start()
        assert key not in str(node.client().list_keys()["Keys"])
        assert_advises_to_keep_the_folder(node)


@pytest.mark.slow
def test_health_keeps_the_folder_if_the_others_are_rolled_back_after_their_confirmation():
    with healing_cluster() as cluster:
        node, *others = cluster.nodes
        cluster.stop()
        for other in others:
            shutil.copytree(other.data, other.folder / "snapshot")
        cluster.start()
        new_key(node)
        zero_manifest(node)
        # Without its seal, the node sets its database aside, but cannot join.
        node.own = {"seal": {"path": str(node.folder / "missing.key")}}
        node.configure().launch()
        await_output(node, "set the damaged database aside")
        cluster.kill()
        for other in others:
            other.empty()
            (other.folder / "snapshot").rename(other.data)
        node.own = {}
        node.configure()
        cluster.start()
        assert_advises_to_keep_the_folder(node)


@pytest.mark.slow
def test_a_member_keeps_its_database_although_the_others_have_repeated_its_log_ids():
    with healing_cluster() as cluster:
        leader, node, follower = cluster.leader, *cluster.followers

        def elect_the_leader():
            """The same node wins the same term each time, because the follower starts too late."""
            leader.launch()
            time.sleep(2)
            follower.launch()
            cluster.settle()

        cluster.stop()
        for other in (leader, follower):
            shutil.copytree(other.data, other.folder / "snapshot")
        elect_the_leader()
        node.start()
        new_key(node)
        zero_manifest(node)
        for other in (follower, leader):
            assert other.stop() == 0
            other.empty()
            (other.folder / "snapshot").rename(other.data)
        elect_the_leader()
        for _ in range(30):
            new_key(leader)
        node.launch()
        assert "may have been rolled back" in health.see(node, "HealingWaits")["Cause"]


@pytest.mark.slow
def test_a_member_heals_although_promised_has_never_reached_the_disk():
    with healing_cluster() as cluster:
        node = cluster.followers[0]
        key = new_key(node)
        node.kill()
        tear_after_power_cut(node, b"")
        node.start()
        node.client().describe_key(KeyId=key)
        assert_advises_to_keep_the_folder(node)
        assert not health.findings(node, "RemovedDiskHasKeys")


@pytest.mark.slow
def test_a_wrong_join_secret_has_its_own_next_step():
    with healing_cluster() as cluster:
        node = cluster.followers[0]
        zero_manifest(node)
        secret = node.folder / "other.secret"
        secret.write_text("x" * 64)
        secret.chmod(0o600)
        node.own = {"cluster": {"join_secret": str(secret)}}
        node.configure().launch()
        assert "Copy the join secret" in health.see(node, "HealingWaits")["Next"]


@pytest.mark.slow
def test_a_healed_member_keeps_its_strict_archive_and_its_accepted_settings(tmp_path):
    with healing_cluster() as cluster:
        node, witness = cluster.followers
        place = tmp_path / "place"
        place.mkdir()
        node.own = archive_sites.settings(tmp_path, place, archive_before_use=True)
        node.configure().restart()
        health.see(node, "SettingsDiffer")
        witness.done("cluster", "accept-settings")
        old_id = node.node_id
        zero_manifest(node)
        node.start()

        def switches():
            records = audit_trail.parse_lines(witness.run("audit", "export").stdout)
            found = (record for record in records if record["eventName"] == "SetStrictArchive")
            details = (record["serviceEventDetails"] for record in found)
            return [(detail["nodeId"], detail["strict"]) for detail in details]

        eventually(lambda: (old_id, "off") in switches(), SETTLE_SECONDS, switches)
        assert switches().index((node.node_id, "on")) < switches().index((old_id, "off"))
        health.see(node, "DataSetAside")
        assert not health.findings(node, "SettingsDiffer")


@pytest.mark.slow
def test_a_member_with_an_external_ca_keeps_its_database_and_its_place():
    with healing_cluster() as cluster:
        authority = Authority("external")
        tomorrow = datetime.now(UTC) + timedelta(days=1)
        cluster.stop()
        for member in cluster.nodes:
            sign_externally(member, authority, tomorrow)
            member.launch()
        cluster.settle()
        node, witness = cluster.followers
        members = roles(witness)
        zero_manifest(node)
        node.launch()
        assert "certificates of an external CA" in health.see(node, "HealingWaits")["Cause"]
        assert not list(node.data.glob(f"{SET_ASIDE}*"))
        assert roles(witness) == members

"""Members heal where an operator would have nothing to decide, and wait everywhere else."""

import subprocess

import pytest
from support import audit_trail, health
from support.cluster import SETTLE_SECONDS, running
from support.node import eventually
from support.slow_machines import slow_cluster

HEAL = {"heal": True, "heal_after": "5s"}
SET_ASIDE = "before-recovery-damaged-database-"


def await_version_13(cluster):
    def is_raised():
        return all(node.polled_status().cluster_version >= 13 for node in cluster.nodes)

    eventually(is_raised, SETTLE_SECONDS, cluster.describe)


@pytest.fixture
def healing():
    with running({"cluster": HEAL}) as cluster:
        await_version_13(cluster)
        yield cluster


def new_key(node):
    return node.client().create_key()["KeyMetadata"]["KeyId"]


def recorded(node, event):
    """Waits for an event in the cluster's trail, and returns its details."""

    def found():
        records = audit_trail.parse_lines(node.run("audit", "export").stdout)
        return [one["serviceEventDetails"] for one in records if one["eventName"] == event]

    eventually(found, SETTLE_SECONDS, node.last_words)
    return found()[0]


def await_voters(nodes):
    expected = {node.node_id: True for node in nodes}

    def voters(node):
        return {node_id: member.voter for node_id, member in node.polled_members().items()}

    eventually(
        lambda: all(voters(node) == expected for node in nodes),
        SETTLE_SECONDS,
        nodes[0].cluster.describe,
    )


def zero_manifest(node):
    """Returns the file, and what it held."""
    assert node.stop() == 0
    [manifest] = node.data.glob("db/MANIFEST-*")
    contents = manifest.read_bytes()
    manifest.write_bytes(bytes(len(contents)))
    return manifest, contents


def without_sudo(place, words):
    assert (place, words[0]) == ("Member", "sudo")
    subprocess.run(words[1:], check=True)


def test_the_vote_of_a_dead_machine_passes_to_one_with_a_new_name(healing):
    dead, second, third = healing.nodes
    key, dead_id = new_key(dead), dead.node_id
    dead.kill()
    successor = healing.add(4).configure().start()
    await_voters([second, third, successor])
    details = recorded(third, "PassVote")
    assert (details["nodeId"], details["successorName"]) == (dead_id, successor.name)

    # A script that was written without healing removes the dead member next.
    for named in (dead.name, dead_id):
        removal = third.answer("cluster", "remove", named)
        assert removal.returncode == 0 and "has already left" in removal.stderr, removal.stderr
    assert "no member is named" in third.answer("cluster", "remove", "nobody").stderr

    dead.launch()
    dead.await_logged("this node was removed from its cluster")

    def says_to_stop():
        return any("Stop the node" in it["Next"] for it in health.findings(dead, "NotReady"))

    eventually(says_to_stop, SETTLE_SECONDS, dead.last_words)
    assert "it is down" not in dead.run("health").stdout
    dead.kill()

    second.kill()
    healing.settle()
    successor.client().disable_key(KeyId=key)


@pytest.mark.slow
def test_health_names_the_audit_gap_that_a_dead_voter_leaves(healing):
    dead, second, third = healing.nodes
    new_key(dead)
    dead.kill()
    await_voters([second, third, healing.add(4).configure().start()])
    assert dead.name in health.see(third, "AuditGap")["Cause"]
    assert third.run("audit", "verify").returncode == 1
    for finding in health.findings(third, "AuditGap"):
        third.done("audit", "acknowledge", finding["Subject"], "--reason", "The disk is lost")
    health.see_end(third, "AuditGap")
    third.done("audit", "verify")


def test_a_member_with_a_zeroed_manifest_joins_under_a_new_id(healing):
    node, other = healing.followers
    key, old_id = new_key(node), node.node_id
    manifest, contents = zero_manifest(node)
    files = {file.name for kind in ("*.sst", "*.log") for file in manifest.parent.glob(kind)}
    node.start()
    assert node.node_id != old_id
    await_voters(healing.nodes)
    node.client().encrypt(KeyId=key, Plaintext=b"healed")
    assert recorded(other, "ConfirmDamagedMember") == {"nodeId": old_id, "name": node.name}
    [aside] = node.data.glob(f"{SET_ASIDE}*")
    assert (aside / "db" / manifest.name).read_bytes() == bytes(len(contents))
    assert files <= {file.name for file in (aside / "db").iterdir()}

    assert health.see(node, "DataSetAside", asked=other)["Subject"] == str(aside)
    with_commands = []

    def has_commands():
        with_commands.extend(it for it in health.findings(node, "DataSetAside") if it["Commands"])
        return with_commands

    eventually(has_commands, SETTLE_SECONDS, node.last_words)
    health.follow(node, with_commands[0], without_sudo)
    health.see_end(node, "DataSetAside")


@pytest.mark.slow
def test_a_member_that_cannot_show_its_history_waits_for_an_operator(healing):
    node = healing.followers[0]
    key = new_key(node)
    zero_manifest(node)
    (node.data / "db/promised").unlink()
    node.launch()
    refusal = "does not know the last log entry"
    eventually(lambda: refusal in node.output(), SETTLE_SECONDS, node.last_words)
    assert not list(node.data.glob(f"{SET_ASIDE}*"))

    node.kill()
    node.done("recover", "--yes")
    node.start()
    await_voters(healing.nodes)
    node.client().encrypt(KeyId=key, Plaintext=b"joined")


@pytest.mark.parametrize("by_hand", [False, True])
def test_a_member_whose_seeds_are_gone_heals_through_the_members_that_it_knew(healing, by_hand):
    node = healing.followers[0]
    key, remembered = new_key(node), node.data / "remembered-seeds"
    node.own = {"cluster": {"seeds": [node.peers], "heal": not by_hand}}
    assert node.stop() == 0
    remembered.unlink(missing_ok=True)
    node.configure().start()
    eventually(remembered.exists, SETTLE_SECONDS, node.last_words)
    manifest, _ = zero_manifest(node)
    if by_hand:
        node.done("recover", "--yes")
    else:
        manifest.unlink()
    node.environment["KEYSTEAD_HELM_RELEASE"] = "kms"
    node.start()
    await_voters(healing.nodes)
    node.client().encrypt(KeyId=key, Plaintext=b"healed")

    def has_command_for_a_pod():
        found = health.findings(node, "DataSetAside")
        return any(one["Run"].startswith("rm ") for it in found for one in it["Commands"])

    if not by_hand:
        eventually(has_command_for_a_pod, SETTLE_SECONDS, node.last_words)


def test_a_damaged_member_waits_for_a_quorum(healing):
    node, other = healing.followers
    manifest, _ = zero_manifest(node)
    other.kill()
    node.launch()
    assert "Start the members that are down" in health.see(node, "HealingWaits")["Next"]
    assert "HealingWaits" in health.see(node, "Starting")["Next"]
    assert manifest.exists() and not list(node.data.glob(f"{SET_ASIDE}*"))
    healing.start()
    health.see_end(node, "HealingWaits")
    health.see_end(node, "Starting")
    await_voters(healing.nodes)


@pytest.mark.slow
def test_healing_goes_on_after_a_power_cut_at_each_step(healing):
    node = healing.followers[0]
    key, order = new_key(node), ["snapshots", "db", "peer"]
    for steps in range(len(order) + 1):
        zero_manifest(node)
        aside = node.data / f"{SET_ASIDE}{steps}"
        aside.mkdir()
        for name in order[:steps]:
            (node.data / name).rename(aside / name)
        node.start()
        await_voters(healing.nodes)
        node.client().encrypt(KeyId=key, Plaintext=b"healed")
        assert len(list(node.data.glob(f"{SET_ASIDE}*/db"))) == steps + 1

    zero_manifest(node)
    node.launch()
    assert "its disk may be failing" in node.await_logged("this node keeps its damaged")["why"]


def test_a_node_that_has_set_its_data_aside_founds_no_cluster():
    with running({"cluster": HEAL}, size=1) as cluster:
        new = cluster.add(2, {"cluster": {"expect": 1}}).configure()
        cluster.nodes[0].kill()
        (new.data / f"{SET_ASIDE}0" / "db").mkdir(parents=True)
        new.launch()
        assert "a damaged database" in new.await_logged("refusing to create an empty")["why"]


def test_a_leader_whose_syncs_hang_hands_over():
    with slow_cluster(**HEAL) as cluster:
        await_version_13(cluster)
        node, *others = cluster.nodes
        delay = node.folder / "sync-delay"
        node.environment["SLOW_SYNCS_FILE"] = str(delay)
        node.restart().lead()
        delay.write_bytes(bytes(600_000))
        key = new_key(others[0])
        eventually(lambda: any(other.leads for other in others), SETTLE_SECONDS, node.last_words)
        others[0].client().disable_key(KeyId=key)
        assert health.see(node, "DiskHangs", asked=others[0])["Member"] == node.name
        assert health.findings(node, "DiskHangs")
        assert "DiskHangs" in str(health.diagnosis(node)["Health"])
        eventually(lambda: node.leadership().get("is_leader") == 0, SETTLE_SECONDS, node.last_words)
        # On a busy machine, an election may come first.
        has_handed_over = node.logged("the disk of this leader hangs")

        node.kill()
        delay.unlink()
        cluster.start()
        health.see_end(node, "DiskHangs")
        if has_handed_over:
            assert recorded(others[0], "HandOverLeadership")["name"] == node.name


def test_without_the_setting_nothing_heals_and_health_advises_it():
    with running() as cluster:
        node = cluster.followers[0]
        assert health.see(node, "HealingOff")["Severity"] == "Advice"
        manifest, contents = zero_manifest(node)
        refused = node.run("server")
        assert refused.returncode == 1 and "is damaged" in refused.stderr
        manifest.write_bytes(contents)

        cluster.settings = {"cluster": {"heal": True}}
        node.configure().start()
        for other in cluster.others(node):
            other.configure().restart()
        health.see_end(node, "HealingOff")

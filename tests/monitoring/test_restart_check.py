"""Health knows whether each node would start again, and tells a planned stop from a fault."""

import concurrent.futures
import contextlib
import json
import os
import random
import shutil
import socket
import ssl
import threading

import pytest
from cluster.machine_clock import needs_libfaketime
from cluster.renewing_site import prepared
from monitoring import damages
from monitoring.doubting import (
    World,
    checked_health,
    command,
    members_with_own_files,
    recover_as_proposed,
)
from monitoring.test_health import load
from support import health, ports
from support.cluster import running
from support.node import Server, eventually, serving
from support.releases import SIXTH


@pytest.fixture(scope="module")
def members(tmp_path_factory):
    with members_with_own_files(tmp_path_factory.mktemp("members"), heals=True) as cluster:
        yield cluster


def problems(answer):
    found = [finding for finding in answer["Findings"] if finding["Severity"] != "Advice"]
    return {(finding["Condition"], finding["Member"]) for finding in found}


def flip_bit_in_write_ahead_log(node):
    log = max(node.data.glob("db/*.log"), key=lambda path: path.stat().st_size)
    with log.open("r+b") as file:
        file.seek(20)
        [byte] = file.read(1)
        file.seek(20)
        file.write(bytes([byte ^ 1]))


@contextlib.contextmanager
def unfinished_request(node):
    """Keeps a stopping node from exiting, because it waits for the body."""
    port = int(node.logged("serving")["clients"].rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port)) as connection:
        head = "POST / HTTP/1.1\r\nHost: localhost\r\nX-Amz-Target: TrentService.ListKeys\r\n"
        head += "Content-Type: application/x-amz-json-1.1\r\nContent-Length: 2\r\n\r\n{"
        connection.sendall(head.encode())
        yield


def test_a_mistyped_setting_is_found_without_a_command(members):
    asked, node, _ = members.nodes
    health.see_none(asked)
    node.configuration.write_text(node.configuration.read_text().replace("seeds = ", "seed = "))
    assert problems(health.ask(asked)) == {("WouldNotStart", node.name)}
    assert "cluster.seed" in health.see(node, "WouldNotStart", asked=asked)["Cause"]
    node.configure()
    health.see_end(node, "WouldNotStart", asked=asked)


def test_a_certificate_with_a_damaged_signature_is_found(members):
    asked, node, _ = members.nodes
    file = node.folder / "tls.crt"
    undo = damages.restorer(file)
    damaged = bytearray(ssl.PEM_cert_to_DER_cert(file.read_text()))
    damaged[-1] ^= 1
    file.write_text(ssl.DER_cert_to_PEM_cert(bytes(damaged)))
    [finding] = health.findings(asked, "WouldNotStart")
    assert (finding["Member"], finding["Subject"]) == (node.name, str(file))
    undo()
    assert not health.findings(asked, "WouldNotStart")


def test_each_damaged_file_has_its_finding(members):
    asked, node, _ = members.nodes
    second_seal = node.folder / "second.key"
    second_seal.write_text("too short")
    seal = f'"{node.folder}/seal.key"'
    edited = node.configuration.read_text().replace(seal, f'[{seal}, "{second_seal}"]')
    node.configuration.write_text(edited)
    assert node.run("config", "check").returncode == 1
    member_files = (node.data / "peer").rename(node.data / "kept")
    (node.data / "peer").mkdir()
    (node.data / "peer/node.crt").write_text("damaged")
    found = health.findings(asked, "WouldNotStart")
    assert {(finding["Subject"], finding["Severity"]) for finding in found} == {
        (None, "Warning"),
        ("peer", "Critical"),
    }
    shutil.rmtree(node.data / "peer")
    member_files.rename(node.data / "peer")
    node.configure()
    assert not health.findings(asked, "WouldNotStart")


def test_a_finding_does_not_quote_a_damaged_key():
    # A node that may heal would replace the file, so it would report nothing.
    with running(size=1) as cluster:
        [node] = cluster.nodes
        file = node.data / "peer/node.key"
        # A parser of PEM quotes a first line that it does not understand, here with the whole key.
        first_line, *body, _last_line = file.read_text().splitlines()
        file.write_text(first_line + "".join(body) + "\n")
        [finding] = health.findings(node, "WouldNotStart")
        shown = json.dumps(finding) + node.output()
    part = body[0][-16:]
    assert finding["Subject"] == "peer"
    for quoted in (part, ", ".join(map(str, part.encode()))):
        assert quoted not in shown


@pytest.mark.parametrize(
    "pattern",
    ["data/admin.lock", "audit*/changes", "audit*/changes/*.jsonl", "audit*/requests/*.tree"],
)
def test_a_file_that_the_node_may_not_open_is_found(tmp_path, pattern):
    node = Server(tmp_path).initialise()
    if os.geteuid() == 0:
        unprivileged = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
        server = node.command()
        node.command = lambda: [*unprivileged, *server]
    node.start()
    node.client().create_key()
    [file] = tmp_path.glob(pattern)
    # A start ignores a file that is no segment.
    (tmp_path / "audit.json.d/changes/notes.txt").touch(mode=0)
    assert not health.findings(node, "WouldNotStart")
    mode = file.stat().st_mode
    file.chmod(0)
    [finding] = health.findings(node, "WouldNotStart")
    assert str(file) in finding["Cause"]
    assert node.stop() == 0
    node.launch()
    assert node.process.wait(60) != 0, "the finding was a false alarm"
    file.chmod(mode)
    assert not health.findings(node.start(), "WouldNotStart")
    assert node.stop() == 0


def test_the_command_that_saves_a_pod_names_its_namespace(tmp_path):
    as_pod = {"KEYSTEAD_HELM_RELEASE": "kms", "KEYSTEAD_HELM_NAMESPACE": "keys"}
    with serving(tmp_path, {"": {"name": "kms-0"}}, as_pod) as node:
        node.client().create_key()
        node.data = tmp_path / "data"
        flip_bit_in_write_ahead_log(node)
        checked_health(node)
        [finding] = health.findings(node, "DatabaseDamaged")
    assert "kubectl --namespace keys exec kms-0 -- keystead backup" in str(finding["Commands"])


def test_the_member_with_another_join_secret_is_named(members):
    asked, node, _ = members.nodes
    damage = damages.other_secret(node, random.Random(0))
    finding = health.see(node, "JoinSecretDiffers", asked=asked)
    assert (finding["Member"], finding["Severity"]) == (node.name, "Warning")
    assert problems(checked_health(asked)) == {("JoinSecretDiffers", node.name)}
    damage.undo()
    health.see_end(node, "JoinSecretDiffers", asked=asked)


def test_a_member_that_still_admits_an_earlier_join_secret_is_named(members):
    *restarted, last = members.nodes
    for node in members.nodes:
        (node.folder / "join.secret").write_text("n" * 64)
    for node in restarted:
        node.restart()
    [finding] = [
        finding
        for finding in checked_health(last)["Findings"]
        if finding["Condition"] == "JoinSecretDiffers" and finding["Severity"] == "Warning"
    ]
    last.restart()
    assert finding["Member"] == last.name
    health.see_none(last)


@pytest.mark.parametrize("mistake", ["name", "port", "audit"])
def test_an_edit_that_only_a_start_would_show_is_found(members, mistake):
    asked, node, other = members.nodes
    port = node.ports["peers"]
    node.own["cluster"]["advertise"] = node.peers
    node.configure()
    old, new = {
        "name": (f'name = "{node.name}"', f'name = "{other.name}"'),
        "port": (f'peers = "127.0.0.1:{port}"', f'peers = "127.0.0.1:{ports.take(1)[0]}"'),
        "audit": ('/audit.json"', '"'),
    }[mistake]
    node.configuration.write_text(node.configuration.read_text().replace(old, new))
    found = health.findings(asked, "WouldNotStart")
    node.configure()
    assert [mistake in finding["Cause"] for finding in found] == [True]


def test_a_fast_clock_is_corrected_before_any_certificate_is_replaced(members):
    asked = members.leader
    node = members.followers[0]
    health.see_none(asked)
    damages.set_clock(node, 40 * damages.DAY)
    try:
        eventually(lambda: health.findings(asked, "CaExpires"), 60, node.last_words)
        expiries = [finding for finding in health.ask(asked)["Findings"] if finding["Deadline"]]
    finally:
        damages.set_clock(node, 0)
    assert {finding["Condition"] for finding in expiries} == {"CaExpires", "CertificateExpires"}
    for finding in expiries:
        assert finding["Next"].startswith(f"First correct the clocks, because {node.name} ")
    health.see_none(asked)


def test_two_damaged_databases_are_saved_and_heal(members):
    asked, deleted, flipped = members.nodes
    world = World(members, random.Random(0))
    world.encrypt_with_new_key()
    shutil.rmtree(deleted.data / "db")
    flip_bit_in_write_ahead_log(flipped)
    world.damages = [damages.Damage(node, "database", "by hand") for node in (deleted, flipped)]
    answer = checked_health(asked)
    assert problems(answer) == {("DatabaseDamaged", node.name) for node in (deleted, flipped)}
    finding = health.see(flipped, "DatabaseDamaged", asked=asked)
    assert finding["Next"].startswith("First save the running node's state")
    assert len(members.running) == 3

    world.follow_health_until_ok()
    assert world.counts["restarts that healed"] == 2
    health.see_end(flipped, "DatabaseDamaged", asked=asked)
    world.restart_all()
    world.judge()


@pytest.mark.slow
def test_health_leads_to_an_ok_after_one_of_two_damaged_members_has_ended(tmp_path):
    with members_with_own_files(tmp_path, heals=True) as cluster:
        world = World(cluster, random.Random(0))
        world.encrypt_with_new_key()
        damaged = cluster.followers
        for node in damaged:
            flip_bit_in_write_ahead_log(node)
        world.damages = [damages.Damage(node, "database", "by hand") for node in damaged]
        damaged[0].kill()
        world.follow_health_until_ok()
        assert world.counts["OtherIncarnation"] and world.counts["AuditGap"]
        world.restart_all()
        world.judge()


@pytest.mark.slow
def test_health_leads_to_an_ok_after_two_of_three_damaged_members_have_ended(tmp_path):
    with members_with_own_files(tmp_path, heals=False) as cluster:
        world = World(cluster, random.Random(0))
        world.encrypt_with_new_key()
        for node in cluster.nodes:
            flip_bit_in_write_ahead_log(node)
        world.damages = [damages.Damage(node, "database", "by hand") for node in cluster.nodes]
        for node in cluster.followers:
            node.kill()
        world.follow_health_until_ok()
        world.restart_all()
        world.judge()


@pytest.mark.slow
@pytest.mark.parametrize("heals", [True, False])
def test_damage_among_purged_log_entries_is_found_and_repaired(tmp_path, heals):
    with members_with_own_files(tmp_path, heals=heals) as cluster:
        world = World(cluster, random.Random(0))
        node = cluster.followers[0]
        earlier = set(node.data.glob("db/*.sst"))
        for _ in range(8):
            world.encrypt_with_new_key()
        # A start moves the write-ahead log into tables, and the first one has the log's entries.
        node.restart()
        table = min(set(node.data.glob("db/*.sst")) - earlier)
        for _ in range(60):
            world.encrypt_with_new_key()
        with table.open("r+b") as file:
            file.seek(table.stat().st_size // 2)
            file.write(b"damage")
        world.damages = [damages.Damage(node, "database", "by hand")]
        assert world.follow_health_until_ok()
        assert world.counts["restarts that healed" if heals else "recoveries"] == 1
        world.restart_all()
        world.judge()


def test_the_only_node_finds_its_damage_within_a_day_and_its_memory_brings_the_keys_back(tmp_path):
    clock = tmp_path / "clock"
    with serving(tmp_path, environment={"KEYSTEAD_TEST_CLOCK": str(clock)}) as node:
        kms = node.client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        ciphertext = kms.encrypt(KeyId=key, Plaintext=b"kept")["CiphertextBlob"]
        node.data = tmp_path / "data"
        flip_bit_in_write_ahead_log(node)
        assert not health.findings(node, "DatabaseDamaged")
        clock.write_text(str(damages.DAY))
        finding = health.see(node, "DatabaseDamaged")

        health.follow(node, finding, lambda _, words: command(node, *words[2:]).check_returncode())
        [saved] = tmp_path.glob("saved-*.backup")
        assert "keystead recover --from" in finding["Next"]
        assert node.stop() == 0
        done = recover_as_proposed(node, "--from", saved)
        assert done.returncode == 0, done.stdout + done.stderr
        clock.unlink()
        assert node.start().client().decrypt(CiphertextBlob=ciphertext)["Plaintext"] == b"kept"


def test_the_only_node_can_be_saved_after_its_data_directory_was_deleted():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        kms = node.client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        shutil.rmtree(node.data)
        [situation] = health.diagnosis(node)["Situations"]
        assert situation["Next"].startswith("Do not stop the node")

        node.data.mkdir(mode=0o700)
        eventually((node.data / "admin.sock").exists, 60, node.last_words)
        [finding] = health.findings(node, "DatabaseDamaged")
        health.follow(node, finding, lambda _, words: command(node, *words[2:]).check_returncode())
        node.stop()
        done = recover_as_proposed(node, "--from", *node.folder.glob("saved-*.backup"))
        assert done.returncode == 0, done.stdout + done.stderr
        assert node.start().client().describe_key(KeyId=key)["KeyMetadata"]["Enabled"]


def test_a_missing_data_directory_is_not_taken_for_a_lack_of_space(members):
    asked = members.leader
    node = members.followers[0]
    moved = node.data.rename(node.folder / "moved")
    try:
        eventually(lambda: health.findings(asked, "DiskFull"), 60, node.last_words)
        [finding] = health.findings(asked, "DiskFull")
    finally:
        moved.rename(node.data)
    assert str(node.data) in finding["Cause"] and "DatabaseDamaged" in finding["Next"]
    health.see_none(asked)


@pytest.mark.slow
def test_no_restart_is_advised_while_the_other_voters_are_no_majority():
    with running({"cluster": {"heal": True}}) as cluster:
        damaged, down = cluster.followers
        down.kill()
        shutil.rmtree(damaged.data / "db")
        [finding] = health.findings(damaged, "DatabaseDamaged")
        cluster.kill()
    assert "Keep the node running" in finding["Next"]


def test_a_rolling_restart_under_checks_raises_nothing_critical(members):
    health.see_none(members.nodes[0])
    stop = threading.Event()

    def watch(node):
        seen = []
        while not stop.is_set():
            seen.append(checked_health(node))
        return seen

    with load(members):
        assert checked_health(members.nodes[0])["Status"] == "OK"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        watchers = [pool.submit(watch, node) for node in members.nodes]
        try:
            for node in members.nodes:
                node.restart()
        finally:
            stop.set()
    answers = [answer for watcher in watchers for answer in watcher.result()]
    assert any(answer["Asked"] and answer["Status"] != "OK" for answer in answers)
    seen = [finding for answer in answers for finding in answer["Findings"]]
    assert [finding for finding in seen if finding["Severity"] == "Critical"] == []
    health.see_none(members.nodes[0])


def test_a_stopping_node_says_so(tmp_path):
    with serving(tmp_path, {"": {"shutdown_grace": "60s"}}) as node:
        with unfinished_request(node):
            node.process.terminate()
            assert health.see(node, "Stopping")["Severity"] == "Warning"
            assert health.ask(node)["Status"] == "WARNING"
        assert node.process.wait(60) == 0
        health.see_end(node.start(), "Stopping")


@pytest.mark.slow
def test_a_node_without_a_quorum_names_the_sealed_members():
    with running() as cluster:
        first, *others = cluster.nodes
        for node in others:
            node.done("seal", "now")
            eventually(lambda node=node: health.findings(node, "Sealed"), 60, node.last_words)
            if node is others[0]:
                assert "is sealed" in health.see(first, "MemberUnreachable")["Cause"]

        def advises_unsealing():
            situations = health.diagnosis(first)["Situations"]
            return any("sealed: node-2, node-3" in situation["Meaning"] for situation in situations)

        eventually(advises_unsealing, 60, lambda: str(health.diagnosis(first)["Situations"]))
        assert "keystead unseal" in health.findings(first, "NoQuorum")[0]["Next"]
        assert [member["Reason"] for member in health.ask(first)["NotAsked"]] == [
            "it is sealed"
        ] * 2
        for node in others:
            node.done("unseal", "--automatic")
        cluster.settle()


def test_a_monitor_can_be_paged_when_no_node_answers(tmp_path):
    node = Server(tmp_path).configure()
    done = node.run("health", "--must-answer")
    assert done.returncode == 2 and done.stdout.startswith("KEYSTEAD CRITICAL: NoAnswer")
    assert node.run("health").returncode == 3
    node.configuration.write_text("the monitor's own mistake")
    assert node.run("health", "--must-answer").returncode == 3


@pytest.mark.slow
def test_a_monitor_does_not_wait_long_for_a_node_that_hangs():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        node.pause()
        done = node.run("health", "--must-answer", "--json")
        node.resume()
    assert done.returncode == 2
    assert "9 seconds have passed" in json.loads(done.stdout)["NotAsked"][0]["Reason"]


@needs_libfaketime
@pytest.mark.release
def test_a_secret_that_a_script_removes_after_each_start_changes_no_exit_status_at_an_upgrade():
    with prepared(first_program=SIXTH.program(), members_program=SIXTH.program()) as site:
        [node] = site.nodes
        key = node.folder / "tls.key"
        supply = damages.restorer(key)
        for program in (node.program, None, None):
            node.stop()
            supply()
            node.program = program
            node.start()
            key.unlink()
            health.see_none(node)
        assert health.see(node, "WouldNotStart")["Severity"] == "Advice"
        node.configuration.write_text(node.configuration.read_text().replace("[tls]", "[tsl]"))
        assert command(node, "health").returncode == 2
        node.configure()
        site.operators_file.unlink()
        assert command(node, "health").returncode == 2

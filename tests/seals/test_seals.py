"""The seals of the root key: who opens a node, and what a node does that nobody has opened."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import time

import grpc
import pytest
from support import health
from support.cluster import running
from support.expect import refused
from support.importing import import_material, make_material, new_external_key
from support.node import ACCOUNT, binary, clean_environment, eventually
from support.protos import SERVICE
from support.sealing import (
    NO_FILE,
    PASSPHRASE,
    add,
    await_sealed,
    away,
    initialise,
    is_sealed,
    page,
    refusal,
    seal_file,
    seal_now,
    seal_status,
    seals,
    shares_in,
    start_sealed,
    tell,
    unformed,
    unseal,
)
from support.typist import Typist

FORMER, LATTER = "a passphrase of last year", "a passphrase of this year"
PATIENCE_SECONDS = 30
# So many wrong secrets, and no other one is looked at for a minute.
WRONG_IN_A_MINUTE = 10
# How much of a process's memory is read at a time.
CHUNK = 16 << 20


@pytest.fixture(scope="module")
def alone():
    """A node that opens itself by a seal file, which is its only seal; each test leaves it so."""
    with running(size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def stranger():
    """The seal file of another cluster, and its shares."""
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        shares = initialise(node, "--shares", "3/5")
        yield seal_file(node), shares


class TestSealFile:
    def test_is_not_needed_while_the_node_runs(self, alone):
        kms = alone.client()
        with away(seal_file(alone)):
            key = kms.create_key()["KeyMetadata"]["KeyId"]
            blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
            assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
            assert alone.is_ready

    @pytest.mark.slow
    def test_is_missed_before_it_is_needed(self, alone):
        def usable():
            return alone.metric("keystead_automatic_seals")

        eventually(lambda: usable() == 1, PATIENCE_SECONDS, usable)
        with away(seal_file(alone)):
            eventually(lambda: usable() == 0, PATIENCE_SECONDS, usable)
            assert alone.await_logged("no automatic seal can be used any more")
        eventually(lambda: usable() == 1, PATIENCE_SECONDS, usable)

    def test_is_named_when_nothing_else_opens_the_node(self, alone):
        assert alone.stop() == 0, alone.output()
        with away(seal_file(alone)):
            done = alone.run("server")
        assert done.returncode == 1
        assert f"seal file {seal_file(alone)}: No such file" in done.stderr
        alone.start()

    @pytest.mark.slow
    def test_is_waited_for_when_there_are_other_seals(self, alone):
        other, _ = add(alone, "--passphrase", secret=PASSPHRASE)
        with away(seal_file(alone)):
            start_sealed(alone)
            unseal(alone, PASSPHRASE)
            start_sealed(alone)
        alone.await_serving()
        alone.done("seal", "remove", other)

    def test_of_another_cluster(self, alone, stranger):
        file, _ = stranger
        assert alone.stop() == 0, alone.output()
        done = alone.run("server", KEYSTEAD_SEAL_PATH=str(file))
        assert done.returncode == 1 and "wrong seal" in done.stderr
        alone.start()

    def test_that_was_replaced_opens_no_more(self, alone):
        old = seal_file(alone)
        new = old.with_name("new.key")
        new.write_bytes(os.urandom(32))
        new.chmod(0o400)
        [former] = seals(alone)
        latter, _ = add(alone, "--file", new, instead_of=former)
        assert seals(alone) == {latter}
        assert alone.stop() == 0, alone.output()
        assert "wrong seal" in alone.run("server").stderr
        new.replace(old)
        alone.start()

    def test_the_last_that_opens_the_node_stays(self, alone, tmp_path):
        elsewhere = tmp_path / "elsewhere.key"
        elsewhere.write_bytes(os.urandom(32))
        elsewhere.chmod(0o400)
        other, _ = add(alone, "--file", elsewhere)
        alone.restart()
        [own] = seals(alone) - {other}
        done = alone.run("seal", "remove", own)
        assert (
            done.returncode == 1 and "the remaining seals could not open this node" in done.stderr
        )
        assert seals(alone) == {own, other}
        alone.done("seal", "remove", other)

    def test_that_is_gone_does_not_count_as_a_remaining_seal(self, alone, tmp_path):
        [own] = seals(alone)
        gone = tmp_path / "gone.key"
        gone.write_bytes(os.urandom(32))
        gone.chmod(0o400)
        other, _ = add(alone, "--file", gone)
        gone.unlink()
        done = alone.run("seal", "remove", own)
        assert done.returncode == 1 and "could not open this node" in done.stderr
        with away(seal_file(alone)):
            assert alone.run("seal", "remove", other).returncode == 1
        assert seals(alone) == {own, other}
        alone.done("seal", "remove", other)

    def test_that_is_gone_is_named_by_diagnose(self, alone):
        with away(seal_file(alone)):
            assert alone.situations() == ["SealLost"]
            health.see(alone, "SealLost")
        assert alone.situations() == ["Serving"]
        health.see_end(alone, "SealLost")


def test_the_only_seal_stays_and_is_warned_of(alone):
    [only] = seals(alone)
    assert "warning: there is one seal" in alone.run("seal", "status").stderr
    done = alone.run("seal", "remove", only)
    assert done.returncode == 1 and "the last seal stays" in done.stderr
    other, _ = add(alone, "--passphrase", secret=PASSPHRASE)
    assert not seal_status(alone)["Warnings"]
    done = alone.run("seal", "remove", other)
    assert done.returncode == 0 and "warning: there is one seal" in done.stderr
    assert seals(alone) == {only}


@pytest.fixture(scope="module")
def opened_by_people():
    """A node without a seal file, and its shares: three of five open it, or a passphrase."""
    with unformed(NO_FILE, size=1) as cluster:
        [node] = cluster.nodes
        shares = initialise(node, "--passphrase", "--shares", "3/5", secret=PASSPHRASE)
        assert len(shares) == 5
        yield node, shares


@pytest.fixture
def waiting(opened_by_people):
    """That node, which has just been started: nobody has said anything to it yet."""
    return start_sealed(opened_by_people[0])


@pytest.fixture
def shares(opened_by_people):
    return opened_by_people[1]


def mistyped(share):
    return share[:-1] + ("1" if share[-1] == "0" else "0")


class TestOpenedByPeople:
    def test_a_passphrase(self, waiting):
        assert "is unsealed by passphrase-" in tell(waiting, PASSPHRASE, "unseal").stdout
        assert waiting.await_serving().client().list_keys()["Keys"] == []

    def test_shares_one_after_the_other(self, waiting, shares):
        for share, progress in [(4, "1 of 3"), (0, "2 of 3"), (0, "2 of 3")]:
            assert progress in tell(waiting, shares[share], "unseal").stdout
        told = seal_status(waiting)["Progress"]
        assert (told["Given"], told["Needed"]) == (2, 3)
        assert "is unsealed by shares-" in tell(waiting, shares[2], "unseal").stdout
        assert waiting.await_serving().client().list_keys()["Keys"] == []

    def test_shares_as_a_mail_has_them(self, waiting, shares):
        text = "\ufeff" + "\r\n\r\n".join(["", *shares[:3]])
        assert "is unsealed by shares-" in tell(waiting, text, "unseal").stdout
        waiting.await_serving()

    def test_a_wrong_secret_is_named_at_once(self, waiting, shares, stranger):
        _, foreign = stranger
        assert "1 of 3" in tell(waiting, shares[0], "unseal").stdout
        for secret, why in [
            (FORMER, "wrong passphrase"),
            (mistyped(shares[1]), "check it for typing errors"),
            (foreign[1], "which this node does not know"),
        ]:
            assert why in refusal(waiting, secret)
        assert "2 of 3" in tell(waiting, shares[1], "unseal").stdout

    @pytest.mark.slow
    def test_who_guesses_has_to_wait(self, waiting, shares):
        for _ in range(WRONG_IN_A_MINUTE):
            assert "typing error" in refusal(waiting, mistyped(shares[0]))
        assert "too many wrong passphrases or shares" in refusal(waiting, PASSPHRASE)

    @pytest.mark.parametrize("how", [("--passphrase",), ("--shares", "2/3")], ids=" ".join)
    def test_what_was_replaced_opens_no_more(self, waiting, how):
        unseal(waiting, PASSPHRASE)
        former, old = add(waiting, *how, secret=FORMER)
        latter, new = add(waiting, *how, secret=LATTER, instead_of=former)
        assert former not in seals(waiting)
        start_sealed(waiting)
        refusal(waiting, old[0])
        unseal(waiting, *new[:2])
        waiting.done("seal", "remove", latter)

    def test_a_passphrase_may_begin_like_a_share(self, waiting):
        passphrase = "shares are for people"
        unseal(waiting, PASSPHRASE)
        added, _ = add(waiting, "--passphrase", secret=passphrase)
        start_sealed(waiting)
        unseal(waiting, passphrase)
        waiting.done("seal", "remove", added)


def test_shares_that_went_nowhere_do_not_count(alone):
    before = seals(alone)
    command = [binary(), "seal", "add", "--shares", "2/3", "--config", alone.configuration]
    with open("/dev/full", "w") as full:
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=full, env=clean_environment(), check=False
        )
    assert done.returncode == 1
    assert seals(alone) == before


def test_shares_are_entered_before_they_count(alone, tmp_path):
    before = seals(alone)
    command = f"'{binary()}' seal add --shares 2/3 --config {alone.configuration}"
    person = Typist(command, tmp_path, clean_environment())

    def share(number):
        assert seals(alone) == before
        return shares_in(person.said.replace("\r", ""))[number]

    # The same one twice is one.
    numbers = [0, 0, 2, 1]
    assert person.answer([lambda number=number: share(number) for number in numbers]) == 0
    [added] = seals(alone) - before
    assert "this share was entered before" in person.said
    alone.done("seal", "remove", added)


def test_who_makes_a_cluster_enters_its_shares_first(tmp_path):
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        command = f"'{binary()}' cluster init --account {ACCOUNT} --shares 2/3 --config {node.configuration}"
        person = Typist(command, tmp_path, clean_environment())

        def share(number):
            assert not (node.data / "db").exists()
            return shares_in(person.said.replace("\r", ""))[number]

        numbers = [2, 2, 0]
        assert person.answer([lambda number=number: share(number) for number in numbers]) == 0
        assert "this share was entered before" in person.said


def test_seals_that_only_people_open_are_proven_before_the_last_other_one_goes(tmp_path):
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        initialise(node)
        node.start()
        [automatic] = seals(node)
        _, shares = add(node, "--shares", "2/3")
        command = f"'{binary()}' seal remove {automatic} --config {node.configuration}"
        person = Typist(command, tmp_path, clean_environment())
        assert person.answer([""]) == 1
        assert "nothing was changed" in person.said and automatic in seals(node)
        person = Typist(command, tmp_path, clean_environment())
        assert person.answer([mistyped(shares[0]), "", *shares[:2], ""]) == 0
        assert automatic not in seals(node)
        node.stop()


def test_the_shares_of_an_init_that_failed_count():
    """They were shown, and new ones would open nothing."""
    with_shares = ("cluster", "init", "--account", ACCOUNT, "--shares", "2/3")
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        obstacle = node.data / "peer"
        node.data.mkdir()
        obstacle.touch()
        failed = node.run(*with_shares)
        shares = shares_in(failed.stdout)
        assert failed.returncode == 1 and len(shares) == 3
        obstacle.unlink()
        again = node.run(*with_shares)
        assert again.returncode == 1 and "was interrupted" in again.stderr
        initialise(node)
        with away(seal_file(node)):
            start_sealed(node)
            unseal(node, *shares[:2])
        assert node.client().list_keys()["Keys"] == []


def test_a_second_init_does_not_advise_to_remove_the_data():
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        initialise(node)
        again = node.run("cluster", "init", "--account", ACCOUNT, "--shares", "2/3")
        assert again.returncode == 1 and "keystead seal add" in again.stderr
        assert "remove" not in again.stderr and not shares_in(again.stdout)


@pytest.fixture(scope="class")
def sealed(cluster):
    """The member that led until it was sealed."""
    node = seal_now(cluster.await_leader())
    yield node
    node.done("unseal", "--automatic")
    cluster.settle()


class TestSealedMember:
    def test_handed_its_leadership_over_first(self, sealed):
        said = sealed.output()
        assert said.index("transferred leadership") < said.index("the node is sealed")

    def test_is_the_process_that_it_was(self, sealed):
        assert sealed.is_running

    def test_sends_callers_of_aws_elsewhere(self, sealed):
        with refused("ServiceUnavailableException", status=503):
            sealed.client().list_keys()
        with refused("ServiceUnavailable", status=503):
            sealed.client("sts").get_caller_identity()

    def test_sends_callers_of_grpc_elsewhere(self, sealed):
        with sealed.channel() as channel, pytest.raises(grpc.RpcError) as caught:
            channel.unary_unary(f"/{SERVICE}/ListKeys")(b"", timeout=PATIENCE_SECONDS)
        assert caught.value.code() == grpc.StatusCode.UNAVAILABLE
        assert "This node is sealed" in caught.value.details()

    def test_is_alive_and_not_ready(self, sealed):
        assert page(sealed, "healthz") == (200, "ok\n")
        assert page(sealed, "readyz") == (503, "not ready: sealed\n")

    def test_leaves_the_others_alone(self, cluster, sealed):
        for node in cluster.others(sealed):
            assert node.client().create_key()["KeyMetadata"]["Enabled"]

    def test_has_no_vote(self, cluster, sealed):
        paused, left = cluster.others(sealed)
        paused.pause()
        try:
            eventually(lambda: left.get("readyz") == 503, PATIENCE_SECONDS, left.last_words)
        finally:
            paused.resume()
        eventually(lambda: left.is_ready and paused.is_ready, PATIENCE_SECONDS, cluster.last_words)


def test_a_sealed_node_stays_so_until_it_is_let_open(cluster):
    node = seal_now(cluster.followers[0])
    assert node.stop() == 0, node.output()
    node.launch()
    await_sealed(node)
    kms = cluster.others(node)[0].client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    node.done("unseal", "--automatic")
    assert node.await_serving().client().describe_key(KeyId=key)
    node.restart()


@pytest.mark.root
def test_a_sealed_process_has_forgotten_all_keys(alone):
    kms, material = alone.client(), make_material("SYMMETRIC_DEFAULT")
    key = new_external_key(kms)
    import_material(kms, key, material)
    kms.encrypt(KeyId=key["KeyId"], Plaintext=b"x")
    assert has_in_memory(alone.process, material)
    seal_now(alone)
    assert not has_in_memory(alone.process, material)
    alone.done("unseal", "--automatic")
    alone.await_serving()


def has_in_memory(process, secret):
    """Whether these bytes are anywhere that a process may write to."""
    for _ in range(10):
        # What it gives back meanwhile cannot be read; then all is read again.
        with contextlib.suppress(OSError):
            return any(secret in part for part in memory_of(process, len(secret)))
    raise AssertionError("the memory changes too quickly to be read")


def memory_of(process, overlap):
    """All that a process may write to, in parts. What lies across two is in the first of them."""
    maps = pathlib.Path(f"/proc/{process.pid}/maps").read_text()
    with open(f"/proc/{process.pid}/mem", "rb", buffering=0) as memory:
        for limits in re.findall(r"^(\w+)-(\w+) rw", maps, re.MULTILINE):
            start, end = (int(limit, 16) for limit in limits)
            for at in range(start, end, CHUNK):
                yield os.pread(memory.fileno(), min(CHUNK + overlap, end - at), at)


def test_all_nodes_learn_of_all_seals(cluster):
    teacher, node = cluster.nodes[:2]
    passphrase, _ = add(teacher, "--passphrase", secret=PASSPHRASE)
    in_shares, shares = add(teacher, "--shares", "2/3")
    eventually(lambda: seals(node) == seals(teacher), PATIENCE_SECONDS, cluster.describe)
    node.environment["KEYSTEAD_SEAL_PATH"] = str(node.folder / "absent")
    start_sealed(node)
    unseal(node, PASSPHRASE)

    teacher.done("seal", "remove", passphrase)
    eventually(lambda: seals(node) == seals(teacher), PATIENCE_SECONDS, cluster.describe)
    start_sealed(node)
    assert "no seal of the cluster is opened by a passphrase" in refusal(node, PASSPHRASE)
    unseal(node, *shares[:2])

    del node.environment["KEYSTEAD_SEAL_PATH"]
    node.restart()
    teacher.done("seal", "remove", in_shares)


def test_nobody_is_needed_after_a_power_cut(cluster):
    """Where there is a seal file, whatever other seals there are."""
    other, _ = add(cluster.nodes[0], "--passphrase", secret=PASSPHRASE)
    cluster.kill()
    began = time.monotonic()
    cluster.start()
    print(f"all serve after {time.monotonic() - began:.1f} s")
    cluster.nodes[0].done("seal", "remove", other)


@pytest.fixture(scope="module")
def members():
    """A cluster whose members may unseal each other."""
    with running({"cluster": {"unseal_members": True}}) as cluster:
        yield cluster


class TestUnsealedByAMember:
    """By the one-time word of an operator of a member that may do so."""

    @pytest.fixture
    def sealed(self, members):
        node = seal_now(members.nodes[2])
        yield node
        if is_sealed(node):
            node.done("unseal", "--automatic")
        members.settle()

    def test_once(self, members, sealed):
        token = members.nodes[0].done("cluster", "token", "--unseal", sealed.name).strip()
        unseal(sealed, token)
        assert '"eventName":"UnsealMember"' in members.nodes[0].output()
        assert '"eventName":"Unseal"' in sealed.output()
        seal_now(sealed)
        assert "was used already" in refusal(sealed, token)

    def test_not_by_the_token_of_another(self, members, sealed):
        other = members.nodes[0].done("cluster", "token", "--unseal", members.nodes[1].name)
        assert "the token is not for this node" in refusal(sealed, other.strip())
        assert "the token is not for this node" in refusal(
            sealed, members.nodes[0].done("cluster", "token").strip()
        )

    def test_not_while_the_same_node_is_connected(self, members, sealed, tmp_path):
        """A copy of its disk is somewhere else."""
        sealed.done("unseal", "--automatic")
        sealed.await_serving()
        token = members.nodes[0].done("cluster", "token", "--unseal", sealed.name).strip()
        copy = members.add(9).configure()
        members.nodes.remove(copy)
        ignored = shutil.ignore_patterns("*.sock", "*.lock", "LOCK")
        shutil.copytree(sealed.data, copy.data, ignore=ignored)
        (copy.data / "sealed").touch()
        copy.launch()
        try:
            assert "a node of this id is connected" in refusal(await_sealed(copy), token)
        finally:
            copy.kill()


def test_members_unseal_nobody_unless_they_may(cluster):
    node = seal_now(cluster.nodes[2])
    token = cluster.nodes[0].done("cluster", "token", "--unseal", node.name).strip()
    assert "see cluster.unseal_members" in refusal(node, token)
    node.done("unseal", "--automatic")
    cluster.settle()

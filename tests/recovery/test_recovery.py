"""What remains when nodes are lost: backups, and a cluster that goes on from one disk."""

import json
import shutil
import time

import pytest
from support.cluster import running
from support.expect import refused
from support.importing import import_material, make_material, new_external_key
from support.node import ACCOUNT, OTHER_REGION, REGION, Server, eventually
from support.people import new_user
from support.policies import allow, policy, statement, text_of
from support.sealing import (
    NO_FILE,
    PASSPHRASE,
    add,
    await_sealed,
    is_sealed,
    seal_file,
    seal_now,
    tell,
    unformed,
    unseal,
)
from support.sessions import keys_of
from support.writers import await_more, check_opens, writing

# It is in every name that the backup must not tell.
NAME = "Wolpertinger"
JOIN_SECRET = "0" * 64
PATIENCE_SECONDS = 30
SERVES_AGAIN_SECONDS = 30
# The first part of a backup is in clear.
CLEAR_BYTES = 1024
PLACES = 12


class Original:
    """A node that has some of everything, and its backup, which was made under load."""

    def __init__(self, node):
        self.node, self.seal = node, seal_file(node)
        add(node, "--passphrase", secret=PASSPHRASE)
        _, self.shares = add(node, "--shares", "3/5")
        self._make_key()
        self.clerk = new_user(node, allow("kms:Decrypt"), name=NAME).access_key
        root = node.credentials(ACCOUNT)
        self.sessions = [
            keys_of(node.client("sts", credentials=keys).get_session_token())
            for keys in (root, self.clerk)
        ]
        self.file = node.cluster.folder / "backup"
        with writing(node) as written:
            self.written = list(written)
            self.printed = node.done("backup", "create", self.file)
            await_more(written)

    def _make_key(self):
        kms, self.material = self.node.client(), make_material("SYMMETRIC_DEFAULT")
        names = {
            "Description": NAME,
            "Tags": [{"TagKey": NAME, "TagValue": NAME}],
            "Policy": text_of(policy(statement(Sid=NAME))),
        }
        key = new_external_key(kms, **names)
        import_material(kms, key, self.material)
        self.key = key["KeyId"]
        kms.create_alias(AliasName=f"alias/{NAME}", TargetKeyId=self.key)
        self.blob = kms.encrypt(KeyId=self.key, Plaintext=b"before")["CiphertextBlob"]
        self.facts = self.facts_at(self.node)

    def facts_at(self, node):
        """What a node says of the key."""
        kms, key = node.client(), {"KeyId": self.key}
        return (
            kms.describe_key(**key)["KeyMetadata"],
            kms.list_aliases(**key)["Aliases"],
            kms.list_resource_tags(**key)["Tags"],
            kms.get_key_policy(**key)["Policy"],
        )


@pytest.fixture(scope="module")
def original():
    with running(size=1) as cluster:
        yield Original(cluster.nodes[0])


class Restored:
    """Three nodes, of which the first goes on from a backup that one kind of seal opened."""

    def __init__(self, cluster, original, kind):
        self.cluster, self.nodes, self.kind = cluster, cluster.nodes, kind
        cluster.accounts = original.node.cluster.accounts
        (cluster.folder / "join.secret").write_text(JOIN_SECRET)
        if kind == "file":
            shutil.copy(original.seal, seal_file(self.nodes[0]))
        secrets = {"file": [], "passphrase": [PASSPHRASE], "shares": original.shares[2:]}[kind]
        arguments = []
        for number, secret in enumerate(secrets):
            file = cluster.folder / f"secret-{number}"
            file.write_text(secret)
            arguments += ["--secret-file", file]
        self.nodes[0].done("backup", "restore", original.file, "--yes", *arguments)
        self.start(self.nodes[0])

    def start(self, *nodes):
        """Starts nodes. Those that have no seal file are opened by the passphrase."""
        for node in nodes:
            node.launch()
        for node in nodes if self.kind == "passphrase" else []:
            unseal(await_sealed(node), PASSPHRASE)
        self.cluster.settle()


@pytest.fixture(scope="module", params=["file", "passphrase", "shares"])
def restored(request, original):
    """With shares the seal file is lost for ever: the restored cluster gets a new one."""
    settings = NO_FILE if request.param == "passphrase" else None
    with unformed(settings, size=3) as cluster:
        yield Restored(cluster, original, request.param)


class TestRestored:
    def test_keys_are_as_they_were(self, original, restored):
        assert original.facts_at(restored.nodes[0]) == original.facts

    @pytest.mark.core
    def test_old_ciphertexts_open(self, original, restored):
        kms = restored.nodes[0].client()
        assert kms.decrypt(CiphertextBlob=original.blob)["Plaintext"] == b"before"
        check_opens(restored.nodes[0], original.written)

    def test_access_keys_have_the_rights_that_they_had(self, original, restored):
        kms = restored.nodes[0].client(credentials=original.clerk)
        assert kms.decrypt(CiphertextBlob=original.blob)["Plaintext"] == b"before"
        with refused("AccessDeniedException"):
            kms.encrypt(KeyId=original.key, Plaintext=b"x")

    def test_sessions_have_ended(self, original, restored):
        for session in original.sessions:
            with refused("UnrecognizedClientException"):
                restored.nodes[0].client(credentials=session).list_keys()

    def test_it_goes_on_with_new_nodes(self, original, restored):
        first, *others = restored.nodes
        assert first.stop() == 0, first.output()
        restored.start(first)
        restored.start(*others)
        key = first.client().create_key()["KeyMetadata"]["KeyId"]
        for node in restored.nodes:
            assert node.client().describe_key(KeyId=key)
            assert original.facts_at(node) == original.facts


class TestBackup:
    def test_says_what_it_is_of(self, original):
        told = original.node.done("backup", "verify", original.file, "--output", "json")
        told = json.loads(told)
        assert (told["Region"], told["Accounts"]) == (REGION, 2)
        assert told["Keys"] > len(original.written)
        assert f"log index {told['Index']}," in original.printed

    def test_tells_nothing_without_a_seal(self, original):
        backup, (_, secret) = original.file.read_bytes(), original.node.credentials(ACCOUNT)
        for hidden in NAME.encode(), secret.encode(), original.material, original.seal.read_bytes():
            assert hidden not in backup

    def test_is_never_written_over(self, original):
        before = original.file.read_bytes()
        done = original.node.run("backup", "create", original.file)
        assert done.returncode == 1 and "exists already" in done.stderr
        assert original.file.read_bytes() == before


class TestRefused:
    @pytest.fixture
    def restore(self, original):
        """Restores a backup on a node of its own; gives why it was refused."""

        def run(node, file=original.file):
            done = tell(node, "", "backup", "restore", file, "--yes")
            assert done.returncode == 1, done.stdout
            return done.stderr

        return run

    @pytest.fixture
    def empty(self, original, tmp_path):
        """A node with an empty folder, and with the seal that opens the backup."""
        return Server(tmp_path / "node", {"seal": {"path": str(original.seal)}}).configure()

    def test_what_was_altered_or_cut(self, original, empty, restore, tmp_path):
        backup, file = original.file.read_bytes(), tmp_path / "backup"
        places = [
            *range(0, CLEAR_BYTES, CLEAR_BYTES // PLACES),
            *range(CLEAR_BYTES, len(backup), len(backup) // PLACES),
        ]
        altered = [backup[:at] + bytes([backup[at] ^ 1]) + backup[at + 1 :] for at in places]
        cut = [backup[:at] for at in places]
        for wrong in [*altered, *cut, backup[:-1], backup + b"\0"]:
            file.write_bytes(wrong)
            restore(empty, file)
        assert "the data directory is empty" in empty.run("server").stderr
        # Or none of the refusals above would mean anything.
        done = empty.run("backup", "restore", original.file, "--yes")
        assert done.returncode == 0, done.stderr

    def test_where_a_cluster_is(self, restore, tmp_path):
        server = Server(tmp_path / "node").initialise()
        assert "already belongs to a cluster" in restore(server)
        assert server.start().client().list_keys()["Keys"] == []
        assert server.stop() == 0, server.output()

    def test_for_another_region(self, empty, restore):
        empty.settings[""] = {"region": OTHER_REGION}
        said = restore(empty.configure())
        assert f"is of Region {REGION}, the configuration of {OTHER_REGION}" in said


class Recovered:
    """A cluster that lost two of three disks under load, and went on with the third one."""

    def __init__(self, cluster):
        leader, self.survivor = cluster.await_leader(), cluster.followers[0]
        self.cluster, (self.emptied, self.stolen) = cluster, cluster.others(self.survivor)
        with writing(leader) as written:
            self.emptied.kill()
            self.stolen.kill()
        self.emptied.empty()
        self.disk = self.stolen.data.rename(self.stolen.folder / "stolen")
        applied = self.survivor.status()["AppliedIndex"]
        self.written = [each for each in written if each[0] <= applied]
        print(f"{len(written)} acknowledged, {len(self.written)} of them known to the survivor")
        began = time.monotonic()
        assert self.survivor.stop() == 0, self.survivor.output()
        self.survivor.done("cluster", "recover", "--yes")
        self.survivor.start()
        self.seconds = time.monotonic() - began


@pytest.fixture(scope="module")
def recovered():
    with running() as cluster:
        yield Recovered(cluster)


class TestRecovered:
    def test_serves_soon(self, recovered):
        print(f"it serves after {recovered.seconds:.1f} s")
        assert recovered.seconds < SERVES_AGAIN_SECONDS

    @pytest.mark.core
    def test_has_all_that_the_survivor_knew(self, recovered):
        assert recovered.written
        check_opens(recovered.survivor, recovered.written)

    def test_the_former_data_may_have_what_is_lost_later(self, recovered):
        node, kms = recovered.survivor, recovered.survivor.client()
        key = new_external_key(kms)
        import_material(kms, key, bytes(range(32)))
        kms.delete_imported_key_material(KeyId=key["KeyId"])
        said = node.done("key", "erasure-status", "--key-id", key["KeyId"], "--output", "json")
        [former] = json.loads(said)["Copies"]
        assert former.startswith(f"{node.data}/before-recovery-")

    def test_takes_new_nodes_and_no_old_ones(self, recovered):
        survivor, new, old = recovered.survivor, recovered.emptied, recovered.stolen
        members, term = survivor.members().keys(), survivor.status()["Term"]
        assert len(members) == 1

        recovered.disk.rename(old.data)
        old.launch()
        eventually(
            lambda: "the node belongs to timeline" in survivor.output(),
            PATIENCE_SECONDS,
            old.last_words,
        )
        with refused("KMSInternalException", status=500):
            old.client().list_keys()
        assert not old.is_ready
        assert (survivor.members().keys(), survivor.status()["Term"]) == (members, term)

        # It asks the old one first, which must not take it along.
        new.own = {"cluster": {"seeds": [old.peers, survivor.peers]}}
        new.configure().start()
        assert len(survivor.members()) == 2
        check_opens(new, recovered.written)

        old.kill()
        old.empty()
        old.start()
        recovered.cluster.settle()
        assert len(survivor.members()) == 3
        check_opens(old, recovered.written)


def test_nothing_goes_on_beside_members_that_live(tmp_path):
    with running() as cluster:
        first, *others = cluster.nodes
        backup = tmp_path / "backup"
        first.done("backup", "create", backup)
        assert first.stop() == 0, first.output()
        refusal = "members of this cluster are still running at " + ", ".join(
            sorted(node.peers for node in others)
        )
        said = first.run("cluster", "recover", "--yes")
        assert said.returncode == 1 and refusal in said.stderr, said.stderr
        # Its folder is as it was.
        first.start()
        cluster.settle()
        assert first.stop() == 0, first.output()
        first.empty()
        first.own = {"cluster": {"seeds": [node.peers for node in others]}}
        first.configure()
        said = first.run("backup", "restore", backup, "--yes")
        assert said.returncode == 1 and refusal in said.stderr, said.stderr
        first.start()
        cluster.settle()


@pytest.mark.parametrize("state", ["serving", "sealed"])
def test_a_node_that_runs_is_not_recovered(original, state):
    if state == "sealed":
        seal_now(original.node)
    try:
        done = tell(original.node, "", "cluster", "recover", "--yes")
        assert done.returncode == 1 and "another process serves" in done.stderr
    finally:
        if is_sealed(original.node):
            original.node.done("unseal", "--automatic")
        original.node.await_serving()

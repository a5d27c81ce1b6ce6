"""A decoder that knows only the manual opens what real nodes write, and refuses all else."""

import json

import pytest
from decoder.backups import open_backup
from decoder.blobs import decrypt_blob
from decoder.errors import RefusedError
from decoder.history import CHUNK_LENGTH, FIRST_PASSPHRASE, History
from decoder.proofs import verify_proof
from decoder.seals import Passphrase, SealFile
from support import sealing
from support.node import serving

STAGES = ["new keys", "rotated keys", "rotated domain key", "rotated root key", "rewrapped"]


@pytest.fixture(scope="module")
def history(server):
    return History(server)


@pytest.fixture(scope="module")
def seal_file(history):
    return SealFile(history.seal_file)


@pytest.fixture(scope="module")
def last_stage(history):
    return history.stages["rewrapped"]


@pytest.fixture(scope="module")
def last_backup(last_stage, seal_file):
    return open_backup(last_stage.backup, seal_file)


@pytest.fixture(scope="module")
def fips_server(tmp_path_factory):
    """This node is of another cluster, and its passphrase seals use PBKDF2."""
    with serving(tmp_path_factory.mktemp("fips"), {"fips": {"refuse_unapproved": True}}) as server:
        yield server


def with_changed_byte(data, position):
    changed = bytearray(data)
    changed[position] ^= 1
    return bytes(changed)


@pytest.mark.parametrize("name", STAGES)
def test_a_backup_and_a_seal_file_open_all_earlier_ciphertexts(history, seal_file, name):
    stage = history.stages[name]
    backup = open_backup(stage.backup, seal_file)
    for ciphertext in stage.ciphertexts:
        assert decrypt_blob(backup, ciphertext.blob, ciphertext.context) == ciphertext.plaintext


@pytest.mark.parametrize(("name", "root_keys"), [("new keys", 1), ("rotated root key", 2)])
def test_a_passphrase_opens_the_same_as_the_seal_file(history, seal_file, name, root_keys):
    stage = history.stages[name]
    backup = open_backup(stage.backup, Passphrase(stage.passphrase))
    assert backup == open_backup(stage.backup, seal_file)
    assert len(backup.root_keys) == root_keys


def test_a_passphrase_with_pbkdf2_opens_a_backup(fips_server, tmp_path):
    sealing.add(fips_server, "--passphrase", secret=FIRST_PASSPHRASE)
    kms = fips_server.client()
    key_id = kms.create_key()["KeyMetadata"]["KeyId"]
    blob = kms.encrypt(KeyId=key_id, Plaintext=b"approved")["CiphertextBlob"]
    file = tmp_path / "fips.backup"
    done = fips_server.run("backup", "create", file)
    assert done.returncode == 0, done.stderr
    backup = open_backup(file.read_bytes(), Passphrase(FIRST_PASSPHRASE))
    assert decrypt_blob(backup, blob, {}) == b"approved"


def test_a_wrong_seal_is_refused(history, last_stage):
    for seal in Passphrase(FIRST_PASSPHRASE), SealFile(with_changed_byte(history.seal_file, 0)):
        with pytest.raises(RefusedError, match="no check value matches"):
            open_backup(last_stage.backup, seal)


def test_a_changed_backup_is_refused(last_stage, seal_file):
    data = last_stage.backup
    assert len(data) > CHUNK_LENGTH
    # The first kibibyte holds the header and the fields that precede the first chunk's ciphertext.
    for position in [*range(1024), *range(1024, len(data), 997), len(data) - 1]:
        with pytest.raises(RefusedError):
            open_backup(with_changed_byte(data, position), seal_file)


def test_a_shortened_or_extended_backup_is_refused(last_stage, seal_file):
    for data in last_stage.backup[:-1], last_stage.backup + b"\0":
        with pytest.raises(RefusedError):
            open_backup(data, seal_file)


def test_a_backup_lacks_the_material_of_a_later_rotation(history, seal_file):
    backup = open_backup(history.stages["new keys"].backup, seal_file)
    ciphertext = history.stages["rotated keys"].ciphertexts[-1]
    with pytest.raises(RefusedError, match="no such material"):
        decrypt_blob(backup, ciphertext.blob, ciphertext.context)


def test_a_wrong_context_is_refused(last_stage, last_backup):
    for ciphertext in last_stage.ciphertexts:
        for context in {}, {"department": "Payroll"}, ciphertext.context | {"more": "1"}:
            if context != ciphertext.context:
                with pytest.raises(RefusedError, match="commitment differs"):
                    decrypt_blob(last_backup, ciphertext.blob, context)


def test_a_changed_ciphertext_is_refused(last_stage, last_backup):
    ciphertext = last_stage.ciphertexts[-1]
    for position in range(len(ciphertext.blob)):
        changed = with_changed_byte(ciphertext.blob, position)
        with pytest.raises(RefusedError):
            decrypt_blob(last_backup, changed, ciphertext.context)


def test_a_proof_shows_its_record(history):
    for evidence in history.early_evidence + history.late_evidence:
        proven = verify_proof(evidence.proof, evidence.verifier_keys)
        assert json.loads(proven.record)["eventID"] == evidence.event_id
        assert proven.origin.endswith("/requests")


def test_an_old_proof_stays_valid_after_a_new_root_key(history):
    early = history.early_evidence[0]
    late = history.late_evidence[0]
    proven = verify_proof(early.proof, late.verifier_keys)
    assert json.loads(proven.record)["eventID"] == early.event_id


def test_a_changed_proof_is_refused(history):
    evidence = history.late_evidence[0]
    for position in range(len(evidence.proof)):
        with pytest.raises(RefusedError):
            verify_proof(with_changed_byte(evidence.proof, position), evidence.verifier_keys)


def test_another_verifier_key_is_refused(history, fips_server):
    other_cluster = fips_server.run("audit", "verifier-keys")
    assert other_cluster.returncode == 0, other_cluster.stderr
    for keys in other_cluster.stdout, history.early_evidence[0].verifier_keys:
        assert keys
        with pytest.raises(RefusedError, match="no verifier key has"):
            verify_proof(history.late_evidence[0].proof, keys)

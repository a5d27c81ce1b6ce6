"""Audit trails, proofs, encrypted files and seals of the releases open in every later version."""

import base64
import json
import subprocess

import pytest
from data import additions_0_3
from data.additions_0_3 import AUDITOR, CONTEXT, FILES
from support.audit_trail import exported, keystead, output, parse_lines, request_id
from support.node import binary, clean_environment, eventually
from upgrades.frozen import ARCHIVES, Found

pytestmark = pytest.mark.core

# Earlier releases had no signed trail, and encrypted no files.
WITHOUT = ("e3eb8a6.tar.gz", "74d126e.tar.gz")
PATHS = [path for path in ARCHIVES if path.name not in WITHOUT]
assert PATHS, "the archives are missing"


@pytest.fixture(params=PATHS, ids=lambda path: path.name)
def found(request, tmp_path):
    found = Found(request.param, tmp_path)
    yield found
    found.end()


@pytest.fixture
def then(found, clock):
    """Runs at the time when the archive was written: today, retention would drop its requests."""
    found.server.environment["KEYSTEAD_TEST_CLOCK_OFFSET"] = str(clock.file)
    clock.set(found.ago)
    found.start()
    return found


def records(found):
    return parse_lines((found.folder / AUDITOR / "records.jsonl").read_text())


def verify(found, *arguments):
    """Verifies without a cluster, with the key that the auditor kept."""
    key = f"{AUDITOR}/verifier.key"
    return keystead("audit", "verify", *arguments, "--verifier-key", key, cwd=found.folder)


def test_the_directory_of_the_trail_has_the_same_records(found):
    read = keystead("audit", "export", "--directory", found.folder / "audit.json.d")
    assert parse_lines(output(read)) == records(found)
    assert len(records(found)) > len(found.expected["answers"])


def test_the_trail_verifies_until_a_record_is_changed(found):
    arguments = "--directory", "audit.json.d", "--checkpoints", f"{AUDITOR}/checkpoints"
    assert "records are as they were written" in output(verify(found, *arguments))

    [segment] = found.folder.glob("audit.json.d/requests/*.jsonl")
    segment.write_text(segment.read_text().replace('"Decrypt"', '"Encrypt"', 1))
    done = verify(found, *arguments)
    assert done.returncode == 1 and ": changed: record" in done.stdout


def test_a_proof_shows_its_record_until_it_is_changed(found):
    by_id = {record["eventID"]: record for record in records(found)}
    for name, event in found.expected["proofs"].items():
        proof = found.folder / AUDITOR / name
        assert json.loads(output(verify(found, "--proof", proof))) == by_id[event]
        text = proof.read_text()
        record = text.splitlines()[1].removeprefix("extra ")
        forged = base64.b64decode(record).replace(b"1111", b"4444")
        proof.write_text(text.replace(record, base64.b64encode(forged).decode()))
        assert verify(found, "--proof", proof).returncode == 1


def test_a_node_continues_the_trail(then):
    server, old = then.server, records(then)
    request = request_id(then.client().create_key())
    now = exported(server)
    assert now[: len(old)] == old
    added = now[len(old) :]
    assert request in [record.get("requestID") for record in added]
    assert not {"RestartAuditTree", "AdoptAuditRecords"} & {one["eventName"] for one in added}
    kept = "--node", "node", "--checkpoints", then.folder / AUDITOR / "checkpoints"
    eventually(lambda: server.run("audit", "verify", *kept).returncode == 0, 30, server.output)

    proof = then.folder / "new.proof"
    for event in (*then.expected["proofs"].values(), added[-1]["eventID"]):
        proof.write_text(output(server.run("audit", "prove", event)))
        assert json.loads(output(verify(then, "--proof", proof)))["eventID"] == event
    then.stop()


def test_the_files_are_decrypted(found):
    found.start()
    caller = found.server.exports | found.expected["callers"]["root"]
    caller["AWS_REGION"] = found.expected["region"]
    for name, length in found.expected["files"].items():
        command = [binary(), "decrypt", found.folder / FILES / name, "--context", CONTEXT]
        plaintext = subprocess.check_output([*command, "-o", "-"], env=clean_environment(**caller))
        assert plaintext == additions_0_3.plaintext(length), name
    found.stop()


def test_the_seal_with_pbkdf2_opens_the_backup(found):
    (found.folder / "seal.key").unlink()
    secret, backup = found.folder / "passphrase", found.folder / "backup.keystead"
    for passphrase, status in (found.expected["passphrase"], 0), ("another passphrase", 1):
        secret.write_text(passphrase)
        done = found.server.run("backup", "verify", backup, "--secret-file", secret)
        assert done.returncode == status, done.stderr

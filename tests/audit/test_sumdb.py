"""Go's sumdb packages accept the checkpoints and proofs of a node, and refuse altered ones."""

import base64
import json
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
from support.archives import unpack
from support.node import ROOT, binary, eventually, serving
from support.tools import tool

KEYS, READS = 20, 100
# A segment then has 64 KiB, and a large description fills it with few changes.
SMALL = {"max_size": "1MiB"}
DESCRIPTION = "Größe \u2028 <&> " + "d" * 4000


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=30)


def printed(done):
    assert done.returncode == 0, done.stderr
    return done.stdout


@dataclass
class Trail:
    """What an auditor takes away from a node: files, and the proofs of some events by name."""

    key: Path
    checkpoints: Path
    directory: Path
    proofs: dict
    events: dict

    def check_trees(self, directory):
        return run(
            tool("audit_verifier") / "verifier", "trees", self.key, self.checkpoints, directory
        )

    def check_proof(self, text, folder):
        """The results of Go and of Keystead."""
        file, key = folder / "event.proof", self.key
        file.write_text(text)
        return (
            run(tool("audit_verifier") / "verifier", "proof", key, file),
            run(binary(), "audit", "verify", "--proof", file, "--verifier-key", key),
        )


def sizes(text):
    """The number of records of each log, in checkpoints or in what the verifier prints."""
    return {log: int(size) for log, size in re.findall(r"(?m)^keystead/\w+/(\w+)\s(\d+)$", text)}


def open_segments(directory, log="*"):
    return sorted(directory.glob(f"{log}/*.jsonl"))


def is_nearly_empty(log):
    """Whether the newest segment of a log is open and has only a few records."""
    newest = max(log.glob("*.tree")).with_suffix(".jsonl")
    try:
        return newest.stat().st_size < 4096
    except FileNotFoundError:
        return False


def signed(directory):
    """The checkpoints in the journals, oldest first."""
    journals = (file.read_text() for file in sorted(directory.glob("*/*.tree")))
    lines = (line for text in journals for line in text.split("\n")[:-1])
    return "".join(json.loads(line).get("checkpoint") or "" for line in lines)


def is_in_open_segment(directory, event):
    return any(event["eventID"] in file.read_text() for file in open_segments(directory))


@pytest.fixture(scope="module")
def trail(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sumdb")
    directory = folder / "trail"
    with serving(folder, {"audit": SMALL | {"directory": str(directory)}}) as server:
        kms = server.client()

        def audit(*arguments):
            return printed(server.run("audit", *arguments))

        def records():
            return list(map(json.loads, (folder / "audit.json").read_bytes().splitlines()))

        def change():
            return kms.create_key(Description=DESCRIPTION)["ResponseMetadata"]["RequestId"]

        def read():
            return kms.list_aliases(Limit=1)["ResponseMetadata"]["RequestId"]

        requests = {"packed change": change(), "packed read": read()}
        for request in [change] * KEYS + [read] * READS:
            request()
        # What follows must fit into one segment.
        while not is_nearly_empty(directory / "requests"):
            read()
        requests["open change"] = kms.create_key()["ResponseMetadata"]["RequestId"]
        last = requests["open read"] = read()
        eventually(lambda: last in str(records()), 10, lambda: "the plain file lacks a record")
        written = records()
        by_request = {record.get("requestID"): record for record in written}
        events = {name: by_request[request] for name, request in requests.items()}
        events["first"] = written[0]

        def has_all(checkpoints):
            found = sizes(checkpoints)
            return found.get("requests", 0) >= len(written) and found.get("changes", 0) > KEYS

        def anchored():
            return server.run("audit", "checkpoints").stdout

        # To ask the node adds a record, so first wait for its files.
        eventually(lambda: has_all(signed(directory)), 30, lambda: signed(directory))
        eventually(lambda: has_all(anchored()), 30, anchored)
        eventually(lambda: len(open_segments(directory)) <= 2, 10, lambda: "nothing is packed")
        (folder / "verifier.key").write_text(audit("key"))
        (folder / "node.notes").write_text(audit("checkpoints"))
        copy = shutil.copytree(directory, folder / "copy")
        proofs = {name: audit("prove", event["eventID"]) for name, event in events.items()}
    return Trail(folder / "verifier.key", folder / "node.notes", copy, proofs, events)


def test_the_records_have_the_tree_hashes_of_the_checkpoints(trail):
    checked = sizes(printed(trail.check_trees(trail.directory)))
    assert checked == sizes(trail.checkpoints.read_text())
    assert checked["requests"] > KEYS + READS
    assert checked["changes"] > KEYS
    for log in checked:
        assert list(trail.directory.glob(f"{log}/*.jsonl.zst")), f"{log} has no packed segment"


def test_a_changed_record_gives_another_tree_hash(trail, tmp_path):
    copy = shutil.copytree(trail.directory, tmp_path / "copy")
    [segment] = open_segments(copy, "requests")
    segment.write_bytes(segment.read_bytes().replace(b"ListAliases", b"ListAliasez", 1))
    done = trail.check_trees(copy)
    assert (done.returncode, "another tree hash" in done.stderr) == (1, True), done.stderr


@pytest.mark.parametrize(
    "name", ["first", "packed change", "packed read", "open change", "open read"]
)
def test_a_proof_is_accepted_and_has_only_its_record(trail, name, tmp_path):
    proof, event = trail.proofs[name], trail.events[name]
    assert is_in_open_segment(trail.directory, event) == name.startswith("open")
    for done in trail.check_proof(proof, tmp_path):
        assert json.loads(printed(done)) == event
    head, text, signatures = proof.split("\n\n")
    _, extra, index, *path = head.splitlines()
    _, size, root = text.splitlines()
    assert json.loads(base64.b64decode(extra.removeprefix("extra "))) == event
    assert {len(base64.b64decode(line)) for line in [*path, root]} == {32}
    assert len(signatures.splitlines()) == 1
    if name == "first":
        assert index == "index 0"
    if name == "open read":
        assert index == f"index {int(size) - 1}", "it is not the last record of its tree"


def flipped(line):
    """The line with another bit in the last byte of the Base64 at its end."""
    before, space, encoded = line.rpartition(" ")
    data = bytearray(base64.b64decode(encoded))
    data[-1] ^= 1
    return before + space + base64.b64encode(data).decode()


def incremented(line):
    return re.sub(r"\d+", lambda number: str(int(number[0]) + 1), line)


# The number of a line, and the lines that take its place.
ALTERATIONS = {
    "record": (1, lambda line: [flipped(line)]),
    "index": (2, lambda line: [incremented(line)]),
    "changed hash": (3, lambda line: [flipped(line)]),
    "missing hash": (3, lambda line: []),
    "added hash": (3, lambda line: [line, line]),
    "origin": (-5, lambda line: [line + "2"]),
    "size": (-4, lambda line: [incremented(line)]),
    "root": (-3, lambda line: [flipped(line)]),
    "signature": (-1, lambda line: [flipped(line)]),
    "no signature": (-1, lambda line: []),
}


def assert_refused(results):
    for done in results:
        assert (done.returncode, done.stdout) == (1, ""), done
        assert re.search("refused: |is not valid: ", done.stderr), done


@pytest.mark.parametrize("what", ALTERATIONS)
def test_an_altered_proof_is_refused(trail, what, tmp_path):
    lines, (at, replace) = trail.proofs["packed read"].splitlines(), ALTERATIONS[what]
    at %= len(lines)
    lines[at : at + 1] = replace(lines[at])
    assert_refused(trail.check_proof("\n".join(lines) + "\n", tmp_path))


def test_a_proof_with_another_signed_checkpoint_is_refused(trail, tmp_path):
    head, own = trail.proofs["packed read"].split("\n\n", 1)
    _, other = trail.proofs["open read"].split("\n\n", 1)
    assert own != other
    assert_refused(trail.check_proof(f"{head}\n\n{other}", tmp_path))


def test_the_trail_and_the_proofs_of_the_first_signing_release(tmp_path):
    unpack(ROOT / "tests/data/afd3e0a.tar.gz", tmp_path)
    [kept] = tmp_path.rglob("auditor")
    old = Trail(kept / "verifier.key", kept / "checkpoints", kept.parent / "audit.json.d", {}, {})
    assert sizes(printed(old.check_trees(old.directory))) == sizes(old.checkpoints.read_text())
    first, second = (old.check_proof(file.read_text(), tmp_path) for file in kept.glob("*.proof"))
    assert all(json.loads(printed(done))["eventID"] for done in first + second)


def test_proofs_outlast_a_new_root_key_and_a_crash(tmp_path):
    trail = Trail(tmp_path / "keys", tmp_path / "notes", tmp_path / "audit.json.d", {}, {})
    with serving(tmp_path) as server:

        def prove():
            server.client().list_keys()
            last = printed(server.run("audit", "export", "--operation", "ListKeys")).splitlines()[
                -1
            ]
            return printed(server.run("audit", "prove", json.loads(last)["eventID"]))

        before = prove()
        trail.key.write_text(printed(server.run("audit", "key")))
        printed(server.run("root", "rotate", "--yes"))
        server.client().list_aliases()
        server.process.kill()
        server.process.wait()
        server.start()
        after = prove()
        assert_refused(trail.check_proof(after, tmp_path))
        trail.key.write_text(printed(server.run("audit", "key")))
        printed(server.run("audit", "verify"))
    for proof in before, after:
        assert all("ListKeys" in printed(done) for done in trail.check_proof(proof, tmp_path))
    trail.checkpoints.write_text(signed(trail.directory))
    assert "\ntimes " in trail.checkpoints.read_text()
    printed(trail.check_trees(trail.directory))

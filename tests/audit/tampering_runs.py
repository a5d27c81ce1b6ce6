"""Edits, adds, cuts and removes the audit files of a stopped or killed node, and then lets the node
work. Either every answer has the anchored records as they were, or `verify` fails.

    python tampering_runs.py COUNT SEED
"""

import base64
import collections
import concurrent.futures
import json
import pathlib
import random
import re
import shutil
import sys
import tempfile
import time
import traceback
import uuid

from support.audit_answers import key_usage
from support.audit_trail import (
    exported,
    in_file,
    lookup,
    make_noise,
    parse_lines,
    records_in,
    request_id,
)
from support.node import Server, eventually

WORKERS = 4
SETTINGS = {"audit": {"max_size": "1MiB"}}
EXTENSIONS = [".jsonl", ".jsonl.zst", ".tree", ".index"]
# Long enough for a round of packing and retention.
WORK_SECONDS = 0.7


class Original:
    """The files of one node after a kill and after a stop, and what it had anchored before both."""

    def __init__(self, folder):
        self.folder, self.server = folder, Server(folder / "node", SETTINGS).initialise().start()
        try:
            self.fill()
            self.server.client().list_keys()
        finally:
            self.kill()
        shutil.copytree(
            self.server.folder, folder / "killed", ignore=shutil.ignore_patterns("*.sock")
        )
        self.server.start().client().list_keys()
        time.sleep(2)
        assert self.server.stop() == 0
        shutil.copytree(self.server.folder, folder / "stopped")

    def fill(self):
        server, kms = self.server, self.server.client()
        self.key, noisy = (kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
        # Retention drops some of these, so that the node has its note.
        make_noise(kms, noisy, 1100)
        eventually((server.folder / "audit.json.d/dropped").exists, 30, server.output)
        self.noisy, self.blob = noisy, kms.encrypt(KeyId=self.key, Plaintext=b"x")["CiphertextBlob"]
        for number in range(160):
            kms.decrypt(CiphertextBlob=self.blob) if number % 4 else self.describe(kms)
        self.anchored = exported(server, "--key-id", self.key)
        self.uses, written = key_usage(server.shell(), self.key)[0], len(in_file(server))

        def is_anchored():
            size = re.search(r"/requests\n(\d+)", server.run("audit", "checkpoints").stdout)
            return (size and int(size[1]) >= written) or time.sleep(1)

        eventually(is_anchored, 60, server.output)

    def describe(self, kms):
        kms.update_key_description(KeyId=self.key, Description="d" * 2000)

    def kill(self):
        self.server.process.kill()
        self.server.process.wait()


class Intruder:
    """Can write the files, but has no key. Each method changes one file."""

    def __init__(self, original, rng):
        self.original, self.rng, self.targets = original, rng, []
        self.trail = original.server.folder / "audit.json.d"

    def any_file(self):
        """All kinds of files are equally likely. The ends of a log are preferred."""
        kinds = collections.defaultdict(list)
        for file in sorted([*self.trail.rglob("*"), *self.trail.parent.glob("audit.json")]):
            if file.is_file():
                kinds[file.parent, file.name.lstrip("0123456789")].append(file)
        files = self.rng.choice(list(kinds.values()))
        return self.rng.choice(
            [files[0], files[-1], self.rng.choice(files[-4:]), self.rng.choice(files)]
        )

    def flip_bit(self, file):
        data = bytearray(file.read_bytes() or b"\0")
        data[self.rng.randrange(len(data))] ^= 1 << self.rng.randrange(8)
        file.write_bytes(data)

    def change_number(self, file):
        data = file.read_bytes()
        if numbers := list(re.finditer(rb"(?<=[: ])\d+", data)):
            found = self.rng.choice(numbers)
            new = self.rng.choice([0, 1, int(found[0]) + 1, 1_000_000_000, 2**64 - 1])
            file.write_bytes(data[: found.start()] + b"%d" % new + data[found.end() :])

    def make_old(self, file):
        data = re.sub(rb'("(?:earliest|latest)":)\d+', rb"\g<1>1000000000", file.read_bytes())
        file.write_bytes(re.sub(rb'("eventTime":")\d{4}', rb"\g<1>2001", data))

    def strip_signatures(self, file):
        file.write_bytes(re.sub(rb',"checkpoint":"[^"]*"|,"closed":true', b"", file.read_bytes()))

    def cut(self, file):
        data = file.read_bytes()
        file.write_bytes(data[: self.rng.choice([0, self.rng.randint(0, len(data))])])

    def remove_lines(self, file):
        lines = file.read_bytes().splitlines(keepends=True)
        start = self.rng.randint(0, len(lines))
        del lines[start : self.rng.choice([start + 1, None])]
        file.write_bytes(b"".join(lines))

    def inflate(self, file):
        file.write_bytes(file.read_bytes() + self.rng.choice([b" ", b"\0"]) * 2_000_000)

    def remove(self, file):
        file.unlink()

    def remove_segment(self, file):
        for one in self.segment(file):
            one.unlink()

    def remove_log(self, file):
        shutil.rmtree(file.parent) if file.parent.parent == self.trail else file.unlink()

    def move_segment(self, file):
        name, move = self.new_name(), self.rng.choice([shutil.move, shutil.copy])
        for one in self.segment(file):
            move(one, one.with_name(name + "".join(one.suffixes)))

    def overwrite(self, file):
        file.write_bytes(self.any_file().read_bytes())

    def add_file(self, file):
        stem = self.rng.choice([file.name.partition(".")[0]] * 2 + [self.new_name()])
        new = file.with_name(stem + self.rng.choice([".jsonl", *EXTENSIONS]))
        if not new.exists():
            new.write_bytes(self.rng.choice([b"", self.forgery()]))

    def add_record(self, file):
        file = self.rng.choice([file, *self.trail.glob("*/*.jsonl")])
        file.write_bytes(file.read_bytes().rstrip(b"\0") + self.forgery())

    def forgery(self):
        record = self.rng.choice(self.original.anchored)
        self.targets.append(record)
        forged = record | {"userIdentity": record["userIdentity"] | {"arn": "mallory"}}
        forged["eventID"] = self.rng.choice(
            [record["eventID"]] * 3 + [str(uuid.UUID(int=7, version=4))]
        )
        return json.dumps(forged, separators=(",", ":")).encode() + b"\n"

    def segment(self, file):
        return [one for one in file.parent.glob(file.name.partition(".")[0] + "*") if one.is_file()]

    def new_name(self):
        return f"{self.rng.choice([1, int(time.time()) + 1000]) + self.rng.randrange(1000):012}"

    DEEDS = (
        *(flip_bit, change_number, make_old, strip_signatures, cut, remove_lines, inflate, remove),
        *(remove_segment, remove_log, move_segment, overwrite, add_file, add_file),
        *(add_record, add_record),
    )


def altered_answers(original, targets):
    """Names the answers in which an anchored record is gone or different."""
    server, key = original.server, original.key
    found = {
        "export": parse_lines(server.run("audit", "export", "--key-id", key).stdout),
        "LookupEvents": records_in(lookup(server.client("cloudtrail"), "ResourceName", key)),
    }
    altered = [
        way
        for way, records in found.items()
        if any(one not in records for one in original.anchored)
    ]
    if key_usage(server.shell(), key)[0] < original.uses:
        altered.append("key usage")
    for record in targets:
        extra = re.search(r"extra (\S+)", server.run("audit", "prove", record["eventID"]).stdout)
        if not extra or json.loads(base64.b64decode(extra[1])) != record:
            altered.append("prove")
    return altered


def run(original, seed, deeds=None):
    """Returns `unchanged` or `found`."""
    rng, server = random.Random(seed), original.server
    shutil.rmtree(server.folder)
    done = [rng.choice(["killed", "stopped"])]
    shutil.copytree(original.folder / done[0], server.folder)
    intruder = Intruder(original, rng)
    for deed in rng.choices(Intruder.DEEDS, k=rng.choice([1, 1, 2, 3]) if deeds is None else deeds):
        file = intruder.any_file()
        deed(intruder, file)
        done.append(f"{deed.__name__} {file.relative_to(server.folder)}")
    try:
        for is_last in rng.choice([[True]] * 4 + [[False, True]]):
            kms = server.start().client()
            # These make retention drop the oldest segments, but none with the key's records.
            reply = make_noise(kms, original.noisy, 100)
            time.sleep(WORK_SECONDS)
            assert is_last or server.stop() == 0
        altered = altered_answers(original, [*intruder.targets, rng.choice(original.anchored)])
        assert request_id(reply) in server.run("audit", "export", "--id", request_id(reply)).stdout
        verified = server.run("audit", "verify")
        assert verified.returncode == 1 or not altered, f"{altered} changed, but {verified.stdout}"
        assert "panicked" not in server.output() and server.is_ready
        return "found" if verified.returncode else "unchanged"
    except Exception as error:
        error.add_note(f"seed {seed}: {done}\n{server.output()[-1500:]}")
        raise
    finally:
        original.kill()


def run_all(seeds):
    tally = collections.Counter()
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        original = Original(pathlib.Path(folder))
        # A `verify` that always fails would pass every run.
        assert {run(original, seed, deeds=0) for seed in range(3)} == {"unchanged"}
        for seed in seeds:
            try:
                tally[run(original, seed)] += 1
            except Exception:
                print(traceback.format_exc(limit=-1), flush=True)
                tally["failed"] += 1
    return tally


def main(count, seed):
    shares = [range(seed + first, seed + count, WORKERS) for first in range(WORKERS)]
    with concurrent.futures.ProcessPoolExecutor(WORKERS) as pool:
        tally = sum(pool.map(run_all, shares), collections.Counter())
    print(f"{count} runs, {tally['failed']} failed: {dict(tally)}")
    return 1 if tally["failed"] else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))

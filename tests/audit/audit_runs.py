"""The audit trail of three nodes that are killed, whose audit disks fill, and whose files are
removed: the run that `scripts/long audit` makes. It needs root, to mount the disks.

    python audit_runs.py COUNT SEED

It prints one line of figures last, and ends with status 1 if the trail is not as it must be. The
seed decides the requests and the faults, but not how they interleave.
"""

import base64
import collections
import concurrent.futures
import contextlib
import dataclasses
import errno
import functools
import json
import os
import pathlib
import random
import re
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time

from support import keep_alive
from support.cluster import running
from support.node import ACCOUNT, binary, clean_environment, eventually

CALLERS = 6
PATIENCE_SECONDS = 60
MEBIBYTE = 1 << 20
MIN_DISK_BYTES, DISK_BYTES_PER_REQUEST = 32 * MEBIBYTE, 2_000
REQUESTS_PER_FAULT = 4_000
MIN_COUNT = 1_000
# A node records 10,000 unauthenticated requests at once. A run stays below that.
MAX_UNAUTHENTICATED = 9_000
REQUEST_ID = re.compile(rb"^x-amzn-requestid: *(\S+)", re.IGNORECASE | re.MULTILINE)
PLAINTEXT = base64.b64encode(b"plaintext").decode()
CHANGES = ("CreateKey", "CreateAlias", "TagResource")
READS = ("Encrypt", "Decrypt", "DescribeKey")
# How many examples a problem shows.
EXAMPLES = 5


class Connection(keep_alive.Connection):
    """One to a member, over TLS."""

    def __init__(self, node):
        self.process = node.process
        super().__init__(node, *node.credentials(ACCOUNT))
        self.socket = tls(node.authority).wrap_socket(self.socket, server_hostname=node.host)

    def answer(self, operation, body):
        """The reply to a request that must succeed."""
        reply = self.call(operation, body)
        assert reply.status == 200, reply
        return json.loads(reply.body)

    def listing(self, operation, member, **body):
        while True:
            page = self.answer(operation, body)
            yield from page[member]
            if not page["Truncated"]:
                return
            body["Marker"] = page["NextMarker"]


@functools.cache
def tls(authority):
    return ssl.create_default_context(cafile=authority)


class Load:
    """Sends requests to random nodes, and notes what was answered."""

    def __init__(self, cluster, seed):
        self.nodes, self.seed = cluster.nodes, seed
        with Connection(self.nodes[0]) as connection:
            self.keys = [connection.answer("CreateKey", {})["KeyMetadata"]["KeyId"]]
            encrypted = connection.answer("Encrypt", self.body("Encrypt", self.keys[0], ""))
        self.blob = encrypted["CiphertextBlob"]
        # For each request id: the node's name, the operation, and the error's code or OK.
        self.answered = {}
        self.acknowledged, self.tagged = set(), set()
        self.sent = self.unanswered = self.refused = 0
        # The node that may say that it cannot record.
        self.full = None
        self.lock, self.is_cancelled = threading.Lock(), False

    @contextlib.contextmanager
    def sending(self, count):
        """Sends so many requests while the block runs, and ends when all are sent. It gives a
        function that tells whether a share of them is."""
        first = self.sent
        numbers = iter(range(first, first + count))
        with concurrent.futures.ThreadPoolExecutor(CALLERS) as pool:
            callers = [pool.submit(self.call_all, numbers) for _ in range(CALLERS)]

            def has_sent(share):
                return self.sent - first >= share * count or any(one.done() for one in callers)

            try:
                yield has_sent
                for caller in callers:
                    caller.result()
            except BaseException:
                self.is_cancelled = True
                raise

    def call_all(self, numbers):
        connections = {}
        try:
            for number in numbers:
                if self.is_cancelled:
                    return
                self.call(connections, number)
                with self.lock:
                    self.sent += 1
        finally:
            for connection in connections.values():
                connection.socket.close()

    def connect(self, connections, dice):
        """A random node that takes a connection."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            for node in dice.sample(self.nodes, len(self.nodes)):
                name = node.name
                if name in connections and connections[name].process is not node.process:
                    connections.pop(name).socket.close()
                with contextlib.suppress(OSError):
                    connections[name] = connections.get(name) or Connection(node)
                    return node
            assert time.monotonic() < deadline and not self.is_cancelled, "no node is reachable"
            time.sleep(0.05)

    def body(self, operation, key, name):
        match operation:
            case "CreateKey":
                return {"Description": name}
            case "CreateAlias":
                return {"AliasName": f"alias/{name}", "TargetKeyId": key}
            case "TagResource":
                self.tagged.add(key)
                return {"KeyId": key, "Tags": [{"TagKey": name, "TagValue": "set"}]}
            case "Encrypt":
                return {"KeyId": key, "Plaintext": PLAINTEXT}
            case "Decrypt":
                return {"CiphertextBlob": self.blob}
            case "DescribeKey":
                return {"KeyId": key}

    def call(self, connections, number):
        dice, name = random.Random(f"{self.seed}/{number}"), f"request-{number}"
        operation = dice.choice(CHANGES if dice.random() < 0.1 else READS)
        body = self.body(operation, dice.choice(self.keys), name)
        node = self.connect(connections, dice)
        request = connections[node.name].request(operation, body)
        if number % 100 == 99 and number // 100 < MAX_UNAUTHENTICATED:
            request = re.sub(rb"Signature=\w+", b"Signature=" + b"0" * 64, request)
        try:
            reply = connections[node.name].exchange(request)
        # The connection asserts that the server does not hang up.
        except (OSError, AssertionError):
            connections.pop(node.name).socket.close()
            with self.lock:
                self.unanswered += 1
            return
        with self.lock:
            self.note(node, operation, name, reply)

    def note(self, node, operation, name, reply):
        if node is self.full and reply.code == "KMSInternalException":
            self.refused += 1
            return
        request_id = REQUEST_ID.search(reply.head)[1].decode()
        assert request_id not in self.answered, f"two replies have the id {request_id}"
        self.answered[request_id] = (node.name, operation, reply.code)
        if reply.code == "OK" and operation == "CreateKey":
            name = json.loads(reply.body)["KeyMetadata"]["KeyId"]
            self.keys.append(name)
        if reply.code == "OK" and operation in CHANGES:
            self.acknowledged.add((operation, name))

    def effects(self):
        """The changes that the state shows, named as by `effect_of`."""
        found = set()
        with Connection(self.nodes[0]) as connection:
            for key in connection.listing("ListKeys", "Keys", Limit=1000):
                found.add(("CreateKey", key["KeyId"]))
            for alias in connection.listing("ListAliases", "Aliases", Limit=100):
                if not alias["AliasName"].startswith("alias/aws/"):
                    found.add(("CreateAlias", alias["AliasName"].removeprefix("alias/")))
            for key in self.tagged:
                for tag in connection.listing("ListResourceTags", "Tags", KeyId=key):
                    found.add(("TagResource", tag["TagKey"]))
        return found


def change_of(record):
    """The number that a change has in the trail; None for another record."""
    return record.get("additionalEventData", {}).get("keysteadChange")


def effect_of(record):
    """The operation and the name of what it made, if the record is of a change of the load."""
    match record["eventName"] if change_of(record) else None:
        case "CreateKey":
            return "CreateKey", record["responseElements"]["keyMetadata"]["keyId"]
        case "CreateAlias":
            return "CreateAlias", record["requestParameters"]["aliasName"].removeprefix("alias/")
        case "TagResource":
            return "TagResource", record["requestParameters"]["tags"][0]["tagKey"]
    return None


def disk_of(node):
    return node.folder / "audit-disk"


@contextlib.contextmanager
def audit_disk(size, node):
    """The node's trail and plain file are on a file system of their own."""
    disk = disk_of(node)
    disk.mkdir(parents=True)
    # With the whole disk as its limit, retention drops nothing.
    trail = {"directory": str(disk / "trail"), "max_size": f"{size}B"}
    node.own = {"audit": trail | {"path": str(disk / "audit.json")}}
    options = ["-t", "tmpfs", "-o", f"size={size}", "keystead-test", disk]
    subprocess.run(["mount", *options], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", disk], check=True)


def fill(file, size):
    """Lets a file take all that is free on a disk of this size, and never more than that size."""
    assert file.parent.is_mount(), f"{file.parent} is no file system of its own"
    with open(file, "ab", buffering=0) as filling:
        try:
            while filling.tell() < size:
                filling.write(bytes(MEBIBYTE))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise


def segments(log):
    """The journals of a log's segments, oldest first."""
    return sorted(log.glob("*.tree"))


def is_packed(journal):
    return journal.with_suffix(".index").exists() and not journal.with_suffix(".jsonl").exists()


@contextlib.contextmanager
def exported(*arguments):
    """How `keystead audit export` ended, and its records, which may be too many for the memory."""
    with tempfile.TemporaryFile() as out:
        done = subprocess.run(
            [binary(), "audit", "export", *arguments],
            env=clean_environment(),
            stdout=out,
            stderr=subprocess.PIPE,
            text=True,
        )
        out.seek(0)
        yield done, map(json.loads, out)


@dataclasses.dataclass
class Removal:
    """A segment that was taken out of a log. Its files are kept elsewhere on the same disk, so
    that a record which the node wrote at the last moment is known, too."""

    node: str
    log: str
    folder: pathlib.Path

    @functools.cached_property
    def request_ids(self):
        """That of each record; None for one without."""
        files = sorted(self.folder.glob("*.jsonl*"))
        with exported("--file", files[0]) as (done, records):
            assert done.returncode == 0, done.stderr
            return [record.get("requestID") for record in records]

    @property
    def numbers(self):
        """Those of its records in their tree."""
        [journal] = segments(self.folder)
        first = json.loads(journal.read_text().partition("\n")[0])["tree"]["size"]
        return set(range(first, first + len(self.request_ids)))


class Faults:
    """Each fault comes during a share of the load, and leaves all nodes serving."""

    def __init__(self, cluster, load, disk_bytes, dice):
        self.cluster, self.load, self.disk_bytes, self.dice = cluster, load, disk_bytes, dice
        self.kills = self.full_disks = 0
        self.removals = []

    def plan(self, count):
        """The faults for so many requests. One node loses no file, and no log loses two."""
        dice, nodes, bind = self.dice, self.cluster.nodes, functools.partial
        one, other = dice.sample(nodes, 2)
        faults = [
            bind(self.remove_while_running, one, "requests"),
            bind(self.remove_while_stopped, one, "changes"),
            bind(self.remove_while_stopped, other, "requests"),
            bind(self.remove_while_running, other, "changes"),
            bind(self.fill_disk, dice.choice(nodes)),
            bind(self.kill_on_full_disk, dice.choice(nodes)),
        ]
        kinds = [self.kill, self.kill, self.fill_disk, self.kill_on_full_disk]
        for _ in range(count // REQUESTS_PER_FAULT):
            faults.append(bind(dice.choice(kinds), dice.choice(nodes)))
        dice.shuffle(faults)
        # A kill ends a segment, so each log has several before one is removed.
        return [bind(self.kill, *nodes), bind(self.kill, dice.choice(nodes)), *faults]

    def wait(self, has_sent, least, most, meanwhile=lambda: None):
        share = self.dice.uniform(least, most)
        while not has_sent(share):
            meanwhile()
            time.sleep(0.005)

    def kill(self, *nodes, has_sent):
        self.wait(has_sent, 0.3, 0.6)
        for node in nodes:
            node.kill()
            self.kills += 1
        time.sleep(self.dice.uniform(0, 0.5))
        for node in nodes:
            node.launch()

    @contextlib.contextmanager
    def full(self, node, has_sent):
        self.wait(has_sent, 0.1, 0.3)
        file, self.load.full = disk_of(node) / "filling", node
        fill(file, self.disk_bytes)
        self.full_disks += 1
        # Packing a segment frees space.
        self.wait(has_sent, 0.6, 0.8, lambda: fill(file, self.disk_bytes))
        yield
        file.unlink()

    def fill_disk(self, node, has_sent):
        with self.full(node, has_sent):
            pass

    def kill_on_full_disk(self, node, has_sent):
        with self.full(node, has_sent):
            self.kill(node, has_sent=has_sent)
            eventually(lambda: node.get("readyz"), PATIENCE_SECONDS, node.last_words)

    def remove_while_running(self, node, log, has_sent):
        """Removes a packed segment, or the one that the node writes to."""
        self.wait(has_sent, 0.3, 0.4)
        folder = disk_of(node) / "trail" / log
        eventually(
            lambda: all(map(is_packed, segments(folder)[:-1])), PATIENCE_SECONDS, node.last_words
        )
        removed = self.remove(node, log, segments(folder))

        def has_later_segment():
            # Until there is one, only an anchor could tell the loss, and a kill may come first.
            with Connection(node) as connection:
                connection.call("CreateKey", {})
            return any(journal.name > removed.name for journal in segments(folder))

        eventually(has_later_segment, PATIENCE_SECONDS, node.last_words)

    def remove_while_stopped(self, node, log, has_sent):
        self.wait(has_sent, 0.3, 0.4)
        assert node.stop() == 0, node.last_words()
        self.remove(node, log, segments(disk_of(node) / "trail" / log)[:-1])
        node.launch()

    def remove(self, node, log, journals):
        def has_records(journal):
            files = journal.parent.glob(f"{journal.stem}.jsonl*")
            return any(file.stat().st_size for file in files)

        journal = self.dice.choice(list(filter(has_records, journals)))
        kept = disk_of(node) / f"removed-{log}"
        kept.mkdir()
        for file in list(journal.parent.glob(f"{journal.stem}.*")):
            file.rename(kept / file.name)
        self.removals.append(Removal(node.name, log, kept))
        return journal


def problem(text, cases):
    cases = list(cases)
    return [f"{len(cases)} {text}, such as {cases[:EXAMPLES]}"] if cases else []


def check_changes(effects, found, where):
    """`found` counts the records of each change."""
    repeated = (change for change, records in found.items() if records > 1)
    return [
        *problem(f"changes are not in {where}", effects - found.keys()),
        *problem(f"changes are in {where} more than once", repeated),
        *problem(f"changes in {where} did not take effect", found.keys() - effects),
    ]


def check_export(node, load, effects, removals):
    """Returns the problems, and how many answered requests were removed with their files."""
    changes, requests, drops = collections.Counter(), collections.Counter(), []
    with exported("--config", node.configuration) as (done, records):
        for record in records:
            if effect := effect_of(record):
                changes[effect] += 1
            if record["eventName"] == "DropAuditRecords":
                drops.append(record)
            # A change that was answered with an error has a second record if it took effect.
            _, operation, code = load.answered.get(record.get("requestID"), (None, None, None))
            if operation == record["eventName"] and (code == "OK") != ("errorCode" in record):
                requests[record["requestID"]] += 1
    removed = {id for each in removals if each.log == "requests" for id in each.request_ids}
    gone = {
        id
        for id, (_, operation, code) in load.answered.items()
        if id in removed and not (operation in CHANGES and code == "OK")
    }
    wrong = (
        (id, *about, f"{requests[id]} records")
        for id, about in load.answered.items()
        if requests[id] != (0 if id in gone else 1)
    )
    lacking = set(re.findall(r"member (\S+) lacks records of its log `(\w+)`", done.stderr))
    unsaid = {(each.node, each.log) for each in removals if each.log == "requests"} - lacking
    problems = [
        *check_changes(effects, changes, "the export"),
        *problem("answered requests have a wrong number of records", wrong),
        *problem("drops by retention", drops),
        *problem("logs lack files, and the export does not say so", unsaid),
        *problem(
            "logs are whole, and the export says that they lack files",
            lacking - {(each.node, each.log) for each in removals},
        ),
    ]
    if done.returncode != 1 or problems:
        problems.append(f"the export ended with status {done.returncode}: {done.stderr}")
    return problems, len(gone)


def check_verify(node, removals):
    done = node.run("audit", "verify", "--output", "json")
    trails, problems = json.loads(done.stdout)["Trails"], []
    assert len(trails) == len(node.cluster.nodes), done.stdout
    missing = {(each.node, each.log): set() for each in removals}
    for trail in trails:
        name = trail["Name"]
        if trail["Failure"]:
            problems.append(f"{name} was not verified: {trail['Failure']}")
        for finding in trail["Findings"]:
            numbers = missing.get((name, finding["log"]))
            # The checkpoint that covered records which were adopted after a kill may be gone, too.
            if numbers is None or finding["kind"] not in ("missing", "unproven"):
                problems.append(f"verify finds on {name} what nobody did: {finding}")
            elif finding["kind"] == "missing":
                numbers.update(range(finding["first"], finding["first"] + finding["count"]))
    for each in removals:
        named, log = missing[each.node, each.log], f"{each.node}/{each.log}"
        problems += problem(f"removed records of {log} are not named", sorted(each.numbers - named))
        problems += problem(f"records of {log} are wrongly missed", sorted(named - each.numbers))
    if done.returncode != 1:
        problems.append(f"verify ended with status {done.returncode}: {done.stderr}")
    return problems


def check_plain_files(nodes, effects):
    found = collections.Counter()
    for node in nodes:
        with open(disk_of(node) / "audit.json", "rb") as file:
            for line in file:
                # A full disk or a kill may leave a line incomplete.
                with contextlib.suppress(ValueError):
                    if b"keysteadChange" in line and (effect := effect_of(json.loads(line))):
                        found[effect] += 1
    return check_changes(effects, found, "the plain files")


def run(count, seed):
    """Returns the line of figures, and the problems."""
    assert os.geteuid() == 0, "it needs root, to mount the audit disks"
    assert count >= MIN_COUNT, f"the faults need at least {MIN_COUNT} requests"
    disk_bytes = MIN_DISK_BYTES + count * DISK_BYTES_PER_REQUEST
    with running(within=functools.partial(audit_disk, disk_bytes)) as cluster:
        load, first = Load(cluster, seed), cluster.nodes[0]
        faults = Faults(cluster, load, disk_bytes, random.Random(seed))
        plan = faults.plan(count)
        for done, fault in enumerate(plan):
            with load.sending((count - load.sent) // (len(plan) - done)) as has_sent:
                fault(has_sent=has_sent)
            for node in cluster.nodes:
                node.await_serving()
            load.full = None
        cluster.settle()
        effects = load.effects()
        problems, gone = check_export(first, load, effects, faults.removals)
        problems += problem("acknowledged changes had no effect", load.acknowledged - effects)
        problems += check_verify(first, faults.removals)
        cluster.stop()
        problems += check_plain_files(cluster.nodes, effects)
        removed = sum(len(each.request_ids) for each in faults.removals)
    served = sum(code == "OK" for _, _, code in load.answered.values())
    if not (served > count / 2 and load.refused and gone):
        problems.append("the run proves little: too few requests were served, refused or removed")
    figures = (
        f"{load.sent} requests, {faults.kills} kills, {faults.full_disks} full disks, "
        f"{len(faults.removals)} segments with {removed} records removed: {len(effects)} changes "
        f"took effect; {len(load.answered)} requests answered ({served} with success, {gone} in "
        f"removed files), {load.refused} refused for a full disk, {load.unanswered} unanswered; "
        f"{len(problems)} problems"
    )
    return figures, problems


def main(count, seed):
    # The disks are unmounted on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    figures, problems = run(int(count), int(seed))
    print(*problems, f"figures: {figures}", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

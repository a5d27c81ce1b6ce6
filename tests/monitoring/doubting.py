"""Doubts each OK of `keystead health`.

A round damages running members, asks for their health, and takes the next step of each finding
until the answer is OK. Then it stops and starts all members. The judge is a client: each member
must decrypt every ciphertext that the cluster has ever returned.
"""

import collections
import contextlib
import json
import random
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from monitoring import damages
from monitoring.damages import Damage
from support.cluster import SETTLE_SECONDS, Cluster, Member
from support.node import Server, binary, clean_environment

Finding = dict[str, Any]
REPAIR_SECONDS = 120
# These end by themselves, or with the finding that explains them.
PASSING = {"Starting", "Stopping", "NotReady", "NoQuorum", "MemberUnreachable", "FrequentElections"}
CORRECTED_BY_HAND = {"WouldNotStart", "SealLost", "JoinSecretDiffers"}


@contextlib.contextmanager
def members_with_own_files(folder: Path, heals: bool) -> Iterator[Cluster]:
    """Three members that share no file, so that each can be damaged alone."""
    settings = {"cluster": {"heal": heals}}
    # Snapshots and tables are files that can be damaged too.
    cluster = Cluster(folder, settings, {"KEYSTEAD_TEST_SNAPSHOT_EVERY": "25"})
    try:
        first = cluster.nodes[0]
        first.initialise()
        for node in cluster.nodes:
            node.folder.mkdir(exist_ok=True)
            own = {
                name: shutil.copy(folder / name, node.folder / name) for name in damages.OWN_FILES
            }
            node.own = {
                "seal": {"path": str(own["seal.key"])},
                "cluster": {"join_secret": str(own["join.secret"])},
                "tls": {"certificate": str(own["tls.crt"]), "key": str(own["tls.key"])},
                "admin": {"client_ca": str(own["operators.pem"])},
            }
            node.environment["KEYSTEAD_TEST_CLOCK_OFFSET"] = str(node.folder / "clock")
            node.configure()
        keys = first.exports["AWS_ACCESS_KEY_ID"], first.exports["AWS_SECRET_ACCESS_KEY"]
        cluster.accounts = collections.defaultdict(lambda: keys)
        first.start()
        yield cluster.start()
    finally:
        cluster.kill()


def command(node: Member, *words: str) -> subprocess.CompletedProcess[str]:
    """Runs a command that needs no configuration, because that may be the damaged thing."""
    return subprocess.run(
        [binary(), *words, "--data-dir", node.data],
        cwd=node.folder,
        env=clean_environment(),
        capture_output=True,
        text=True,
        timeout=SETTLE_SECONDS,
        check=False,
    )


def checked_health(node: Member) -> dict[str, Any]:
    answer: dict[str, Any] = json.loads(command(node, "health", "--check-now", "--json").stdout)
    return answer


def recover_as_proposed(node: Server, *options: str | Path) -> subprocess.CompletedProcess[str]:
    """Accepts the plan, as a person at a terminal would."""
    done = node.run("recover", "--yes", *options)
    if proposed := re.search(r"To accept the plan, .*?`--choose (\w+)`", done.stderr):
        return node.run("recover", "--yes", "--choose", proposed[1], *options)
    return done


class World:
    def __init__(self, cluster: Cluster, draw: random.Random) -> None:
        self.cluster = cluster
        self.draw = draw
        self.secrets: dict[bytes, bytes] = {}
        self.damages: list[Damage] = []
        self.diary: list[str] = []
        self.has_new_timeline = False
        self.acknowledged_gaps: set[str] = set()
        self.counts: collections.Counter[str] = collections.Counter()

    def play_round(self) -> None:
        self.encrypt_with_new_key()
        self.damage()
        had_findings = self.follow_health_until_ok()
        self.counts["rounds with findings" if had_findings else "rounds that were OK"] += 1
        self.restart_all()
        self.judge()
        self.undo_the_harmless_rest()

    def encrypt_with_new_key(self) -> None:
        kms = self.draw.choice(self.cluster.nodes).client(retries={"total_max_attempts": 8})
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        secret = self.draw.randbytes(16)
        self.secrets[kms.encrypt(KeyId=key, Plaintext=secret)["CiphertextBlob"]] = secret

    def damage(self) -> None:
        kinds, weights = list(damages.WEIGHTS), list(damages.WEIGHTS.values())
        chosen = self.draw.choices(kinds, weights, k=self.draw.choice([1, 1, 2]))
        for damager in dict.fromkeys(chosen):
            # Most faults hit one machine. A script makes the same mistake on all, but keeps time.
            count = 1 if damager is damages.clock else self.draw.choice([1, 1, 1, 2, 3])
            for node in self.draw.sample(self.cluster.nodes, count):
                # The node may replace a file just when it is chosen.
                with contextlib.suppress(FileNotFoundError):
                    damage = damager(node, self.draw)
                    self.damages.append(damage)
                    self.diary.append(f"damaged {damage}")
                    self.counts[f"damages of a {damage.kind}"] += 1

    def health(self) -> dict[str, Any]:
        return checked_health(self.draw.choice(self.cluster.running or self.cluster.nodes))

    def follow_health_until_ok(self) -> bool:
        deadline = time.monotonic() + REPAIR_SECONDS
        had_findings = False
        while (answer := self.health())["Status"] != "OK":
            had_findings = True
            problems = [
                finding for finding in answer["Findings"] if finding["Severity"] != "Advice"
            ]
            stays = f"health stays at {problems}, and cannot ask {answer['NotAsked']}"
            assert time.monotonic() < deadline, self.describe(stays)
            actionable = [finding for finding in problems if finding["Condition"] not in PASSING]
            self.take_next_steps(actionable)
            if not actionable:
                self.attend_to_silent_members()
                time.sleep(0.5)
        self.diary.append("health is OK")
        if self.has_new_timeline and len(self.cluster.running) < len(self.cluster.nodes):
            # The new timeline does not know the stopped nodes. The plan of `recover` has this step.
            self.join_the_new_timeline()
            self.follow_health_until_ok()
        return had_findings

    def take_next_steps(self, findings: list[Finding]) -> None:
        damaged = [finding for finding in findings if finding["Condition"] == "DatabaseDamaged"]
        others = [finding for finding in findings if finding not in damaged]
        # A node with a wrong configuration must not be restarted, so that is corrected first.
        for finding in others or damaged:
            line = f"{finding['Condition']} on {finding['Member']}: {finding['Cause']}"
            if line not in self.diary[-len(findings) :]:
                self.diary.append(line)
                self.counts[finding["Condition"]] += 1
        for finding in others:
            self.take_next_step(finding)
        if not others:
            self.repair_databases(damaged)

    def take_next_step(self, finding: Finding) -> None:
        condition = finding["Condition"]
        if finding["Subject"] == "peer":
            self.move_member_certificate_away(self.node_of(finding))
        elif condition in CORRECTED_BY_HAND:
            self.correct_what_is_named(finding)
        elif condition in ("ClockOffset", "ClockAhead") or finding["Deadline"]:
            self.correct_clocks(finding)
        elif condition == "DataSetAside":
            folder = Path(finding["Subject"])
            if self.node_of(finding).is_ready:
                shutil.move(folder, self.cluster.folder / folder.name)
        elif condition == "OtherIncarnation":
            self.join_the_new_timeline()
        elif condition == "AuditGap":
            self.acknowledge_gap(finding["Subject"])
        else:
            raise AssertionError(self.describe(f"the operator does not expect {finding}"))

    def correct_clocks(self, finding: Finding) -> None:
        """Nothing expires in this short time, unless a clock is ahead."""
        moved = [damage for damage in self.damages if damage.kind == "clock"]
        assert moved, self.describe(f"a false alarm: {finding}")
        self.undo(moved)
        time.sleep(1)

    def join_the_new_timeline(self) -> None:
        """A recovery without a majority has left the other nodes behind."""
        assert self.has_new_timeline, self.describe("a false alarm: OtherIncarnation")
        for node in self.cluster.nodes:
            if node.is_running and not node.is_ready:
                node.stop()
            if not node.is_running:
                self.recover(node)
        # The finding ends some time after the last contact with such a node.
        time.sleep(1)

    def acknowledge_gap(self, gap: str) -> None:
        assert self.has_new_timeline, self.describe(f"a false alarm: AuditGap {gap}")
        if gap in self.acknowledged_gaps:
            # The finding ends when the node next looks for gaps.
            time.sleep(1)
            return
        serving = next(node for node in self.cluster.running if node.is_ready)
        done = serving.answer("audit", "acknowledge", gap, "--reason", "a recovery")
        self.diary.append(f"acknowledges {gap}: {done.stderr}")
        # A gap gets a new id when a returning member fills a part of it. Health then names that id.
        if done.returncode == 0:
            self.acknowledged_gaps.add(gap)

    def move_member_certificate_away(self, node: Member) -> None:
        """Leaves the restart to the end of the round."""
        shutil.rmtree(node.data / "peer")
        for damage in self.damages_of(node):
            if damage.kind == "data file":
                damage.undo = None

    def correct_what_is_named(self, finding: Finding) -> None:
        own = [damage for damage in self.damages_of(self.node_of(finding)) if damage.undo]
        named = [damage for damage in own if any(clue in finding["Cause"] for clue in damage.clues)]
        if named:
            self.undo(named)
            return
        # Some findings end a few seconds after their cause.
        time.sleep(1)

    def repair_databases(self, findings: list[Finding]) -> None:
        saved = {}
        for finding in findings:
            node = self.node_of(finding)
            assert self.has_damaged_data(node), self.describe(f"a false alarm: {finding}")
            [step] = finding["Commands"]
            sudo, program, *words = shlex.split(step["Run"])
            assert (sudo, program) == ("sudo", "keystead")
            done = command(node, *words)
            assert done.returncode == 0, self.describe(done.stderr)
            saved[node.name] = node.folder / words[-1]
        for finding in findings:
            node = self.node_of(finding)
            node.stop()
            if "restart only this node" in finding["Next"] and self.comes_back(node):
                self.counts["restarts that healed"] += 1
            else:
                self.recover(node, "--from", str(saved[node.name]))

    def comes_back(self, node: Member) -> bool:
        self.diary.append(f"starts {node.name}")
        node.launch()
        deadline = time.monotonic() + SETTLE_SECONDS / 2
        while node.is_running and time.monotonic() < deadline:
            if node.is_ready:
                return True
            time.sleep(0.2)
        node.kill()
        self.diary.append(node.last_words())
        return False

    def recover(self, node: Member, *options: str) -> None:
        self.run_recover(node, *options)
        if not self.comes_back(node):
            # Only a starting node learns from the members that its readable database is old.
            refusal = node.last_words()
            asks_again = "rolled back" in refusal and "`keystead recover`" in refusal
            assert asks_again, self.describe("the recovered node does not serve")
            self.run_recover(node, *options)
            assert self.comes_back(node), self.describe("the second recovery has not helped")

    def run_recover(self, node: Member, *options: str) -> None:
        done = recover_as_proposed(node, *options)
        self.diary.append(f"recovers {node.name}: {done.stdout}{done.stderr}")
        assert done.returncode == 0, self.describe("the recovery has failed")
        self.counts["recoveries"] += 1
        self.has_new_timeline |= "with this node as the only member" in done.stdout + done.stderr

    def attend_to_silent_members(self) -> None:
        """A node may have met its damage before health did, and has then ended."""
        for node in self.cluster.nodes:
            if not node.is_running:
                assert self.has_damaged_data(node), self.describe(f"{node.name} has ended")
                self.counts["nodes that had ended"] += 1
                self.undo(self.damages_of(node))
                if not self.comes_back(node):
                    self.recover(node)

    def restart_all(self) -> None:
        if self.draw.random() < 0.5:
            self.cluster.kill()
        else:
            self.cluster.stop()
        self.diary.append("starts all")
        try:
            self.cluster.start()
        except (AssertionError, RuntimeError) as failure:
            raise AssertionError(self.describe("health was OK, but the start fails")) from failure

    def judge(self) -> None:
        for node in self.cluster.nodes:
            kms = node.client(retries={"total_max_attempts": 5})
            for ciphertext, secret in self.secrets.items():
                try:
                    assert kms.decrypt(CiphertextBlob=ciphertext)["Plaintext"] == secret
                except Exception as failure:
                    raise AssertionError(self.describe(f"{node.name} fails")) from failure
                self.counts["decryptions"] += 1

    def undo_the_harmless_rest(self) -> None:
        """Lets the next round begin with an intact cluster."""
        self.undo([damage for damage in self.damages if damage.kind != "data file"])
        self.follow_health_until_ok()
        self.damages.clear()

    def undo(self, chosen: list[Damage]) -> None:
        for damage in reversed(chosen):
            if damage.undo:
                damage.undo()
                self.diary.append(f"undid {damage}")
                damage.undo = None

    def has_damaged_data(self, node: Member) -> bool:
        return any(damage.kind in ("database", "data file") for damage in self.damages_of(node))

    def damages_of(self, node: Member) -> list[Damage]:
        return [damage for damage in self.damages if damage.node is node]

    def node_of(self, finding: Finding) -> Member:
        [node] = [node for node in self.cluster.nodes if node.name == finding["Member"]]
        return node

    def describe(self, failure: str) -> str:
        return "\n".join([failure, *self.diary[-25:], self.cluster.last_words()])

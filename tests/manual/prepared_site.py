"""Follows the pages on `keystead cluster prepare`, on machines of any kind.

The machines have no SSH server. So a line with `scp` copies the folder directly, and a line with
`ssh` runs its command directly on that machine.
"""

import abc
import json
import re

from manual.machine import eventually
from support.pages import blocks

PRODUCTION = "docs/start/production.md"
CERTIFICATES = "docs/operate/certificates.md"
MEMBERS = "docs/operate/members.md"
# A runbook is a page and one of its sections.
DRILL = ("docs/operate/backups.md", "Run a drill")
LOST_SITE = ("docs/recover/lost-site.md", "Rebuild the cluster from the recovery kit")
NODES = ("kms-0", "kms-1", "kms-2")
PASSPHRASE = "open sesame, please"
# The passphrase, and the access key for the buckets.
ANSWERS = f'{PASSPHRASE}\nAKIASTORAGE\nsecret $of "the" store\\\n'
SCRAPE = r"exec 3<>/dev/tcp/127.0.0.1/9472 && printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3 && cat <&3"


def commands(page: str, heading: str) -> list[str]:
    [block] = blocks(page)[heading]
    return [str(line) for line in block.replace("\\\n", "").splitlines()]


def all_commands(runbook: tuple[str, str]) -> list[str]:
    page, section = runbook
    return [line for heading in blocks(page, section=section) for line in commands(page, heading)]


class Site(abc.ABC):
    """The user's machine is `laptop`, and has the CA of the S3 store in /tmp/s3-ca.pem."""

    exports = ""

    @abc.abstractmethod
    def run(self, name: str, script: str) -> str:
        """Runs a script in the user's home directory on a machine, and returns its output."""

    @abc.abstractmethod
    def install(self, name: str, command: str, answers: list[str]) -> None:
        """Runs `keystead cluster install`, after which the node runs."""

    def on_laptop(self, script: str) -> str:
        return self.run("laptop", f"{self.exports}\n{script}")

    def follow(self, page: str, heading: str) -> str:
        """Returns the output of the last command."""
        return [self.enter(line) for line in commands(page, heading)][-1]

    def enter(self, line: str) -> str:
        if copy := re.fullmatch(r"scp -r (\S+)/(\S+) (\S+)\.example:", line):
            packed = self.on_laptop(f"tar -C {copy[1]} -cz {copy[2]} | base64")
            return self.run(copy[3], f"base64 -d <<<'{packed}' | tar -xz")
        if remote := re.fullmatch(r"ssh -t (\S+)\.example (.*)", line):
            if "cluster install" not in line:
                return self.run(remote[1], remote[2])
            confirmation = ["yes"] if "--restore" in line and remote[1] in NODES else []
            self.install(remote[1], remote[2], [PASSPHRASE, *confirmation])
            return ""
        if line.startswith("export "):
            self.exports = line
        if "--s3-endpoint" in line:
            line += " --s3-ca /tmp/s3-ca.pem"
        if "cluster prepare" in line:
            line += f" <<<'{ANSWERS}'"
        return self.on_laptop(line)

    def voters(self) -> list[str]:
        status = json.loads(self.on_laptop("keystead cluster status --output json || echo {}"))
        return sorted(one["Name"] for one in status.get("Members", []) if one["Voter"])

    def missing(self) -> list[str]:
        report = json.loads(self.on_laptop("keystead cluster report --json"))
        return [row["Step"] for row in report["MissingForProduction"]]

    def await_archive(self) -> None:
        schedule = "keystead backup status | grep LostWithSite"
        eventually(lambda: "no change" in self.on_laptop(schedule))

    def set_up(self) -> None:
        for heading in ("Prepare", "Install", "Encrypt", "Operate the cluster"):
            self.follow(PRODUCTION, heading)

    def complete_the_report(self) -> None:
        for name in NODES:
            self.run(name, SCRAPE)
        eventually(lambda: self.missing() == ["a drill"], within=180)
        self.await_archive()
        assert "KeysDigest" in self.follow(PRODUCTION, "The archive")
        self.on_laptop("cp prod/recovery-kit.txt .")
        assert "still here\n" in [self.enter(line) for line in all_commands(DRILL)]
        from_laptop = self.on_laptop("keystead cluster report")
        for report in (from_laptop, self.run("kms-1", "sudo keystead cluster report")):
            sections = [line for line in report.splitlines() if line]
            assert len(sections) >= 5 and all(line.endswith("none.") for line in sections), report

    def refusal_to_create(self, name: str) -> str:
        self.enter(f"scp -r prod/machines/{name}.example {name}.example:")
        command = f"sudo keystead cluster install {name}.example --create <<<'{PASSPHRASE}'"
        said = self.run(name, f"if {command} 2>&1; then exit 1; fi")
        self.run(name, "sudo test ! -e /var/lib/keystead/db")
        return said

    def restore(self, kit: str, ciphertext: str) -> None:
        """All machines are new, and so is the laptop."""
        self.exports = ""
        self.on_laptop(f"cat >recovery-kit.txt <<'END'\n{kit}END")
        assert "alias/first" in [self.enter(line) for line in all_commands(LOST_SITE)][-1]
        self.exports = "export KEYSTEAD_PROFILE=new-site/admin"
        assert self.on_laptop(f"keystead key decrypt <<<'{ciphertext}'") == "still here\n"
        self.on_laptop("keystead key create")
        eventually(lambda: self.voters() == [f"{name}.example" for name in NODES])
        self.await_archive()

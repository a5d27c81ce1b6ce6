"""Runs steps.txt against a node, and reads the statuses and the form of each output."""

import json
import pathlib
import re
import shlex
import string
import subprocess
import typing

import jmespath
import urllib3
from support.node import ACCOUNT, OTHER_ACCOUNT, clean_environment, eventually
from support.sealing import initialise, unformed
from upgrades.interface.facts import Fact, Kind

# Commands that offer JSON, and whose output no step records.
WITHOUT_OUTPUT = {
    "keystead audit tail": "it never ends",
    "keystead region fail-over": "it needs a second Region",
    "keystead tang import": "it needs the keys of a Tang server",
}
EXPORT = re.compile(r"^export (\w+)='?([^'\n]*)", re.M)
ALLOW = {"Effect": "Allow", "Principal": {"AWS": ACCOUNT}}
FILES = {
    "declared.toml": f"""
        [[account]]
        id = "{ACCOUNT}"
        [[account.user]]
        name = "ann"
        [[account.role]]
        name = "all"
        trust_policy = '{json.dumps({"Statement": ALLOW | {"Action": "sts:AssumeRole"}})}'
    """,
    "policy.json": json.dumps({"Statement": ALLOW | {"Action": "*", "Resource": "*"}}),
    "material": "m" * 32,
    "empty.log": "",
}


class Step(typing.NamedTuple):
    status: str
    text: str
    keeps: str

    def kept(self, output):
        name, _, path = self.keeps.partition("=")
        value = jmespath.search(path, json.loads(output)) if path else output.strip()
        return {name: value} if name else {}


def steps():
    text = pathlib.Path(__file__).with_name("steps.txt").read_text()
    pattern = r"^(?:(\d+|await): )?([^#\n].*?)(?: => (.*))?$"
    return [Step(*parts) for parts in re.findall(pattern, text, re.M)]


def of_program(program, declared):
    """`declared` has the facts of the program's sources, which tell the settings that it knows."""
    with unformed(size=1) as cluster:
        [node] = cluster.nodes
        node.program, folder = program, cluster.folder
        (folder / "archive").mkdir()
        for name, text in FILES.items():
            (folder / name).write_text(text)
        for section, name, value in [
            ("backup", "folder", str(folder)),
            ("backup", "archive", True),
            ("backup", "archive_to", str(folder / "archive")),
            ("backup", "archive_before_use", True),
            ("transit", "account", ACCOUNT),
        ]:
            if Fact(Kind.SETTING, f"[{section}]", name) in declared:
                node.own.setdefault(section, {})[name] = value
        node.configure()
        initialise(node)
        user = User(node.start())
        return {fact for step in steps() for fact in user.take(step)}


class User:
    def __init__(self, node):
        self.node = node
        key, secret = node.credentials(ACCOUNT)
        self.variables = node.exports | {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
        self.values = {
            "account": ACCOUNT,
            "other": OTHER_ACCOUNT,
            "access_key": key,
            "clients": node.endpoint,
            "operations": node.operations,
            "node": shlex.join(["--config", str(node.configuration)]),
            "VAULT_TOKEN": "",
        }

    def take(self, step):
        """A step with an unexpected status gives no facts: that program lacks the feature."""
        text = string.Template(step.text).safe_substitute(self.values)
        if text.startswith("ln "):
            subprocess.run(text.split(), cwd=self.node.cluster.folder, check=True)
            return
        is_route = text[0].isupper()
        if step.status == "await":
            eventually(lambda: self.is_ready(step, text), 120, self.node.last_words)
        status, output, error = self.send(text) if is_route else self.run(text)
        if status not in ([int(step.status)] if step.status.isdigit() else [0, 200, 204]):
            print(f"{step.text}: status {status}: {' '.join(error.split())[:200]}")
            return
        yield Fact(Kind.ROUTE if is_route else Kind.EXIT_CODE, step.text, str(status))
        yield from of_output(step.text, output)
        self.values |= dict(EXPORT.findall(output)) | step.kept(output)

    def is_ready(self, step, text):
        status, output, _ = self.run(text)
        # A release that lacks the command exits with 2.
        return status == 2 or (status == 0 and None not in step.kept(output).values())

    def run(self, text):
        command, _, piped = text.partition(" <<< ")
        done = subprocess.run(
            [self.node.program, *shlex.split(command)],
            cwd=self.node.cluster.folder,
            env=clean_environment(**self.variables),
            input=piped,
            capture_output=True,
            text=True,
            timeout=120,
        )
        return done.returncode, done.stdout, done.stderr

    def send(self, text):
        method, url, *body = text.split(" ", 2)
        url = self.node.endpoint + url if url.startswith("/") else url
        headers = {"X-Vault-Token": self.values["VAULT_TOKEN"]}
        with urllib3.PoolManager(ca_certs=self.node.authority, timeout=120, retries=False) as pool:
            reply = pool.request(method, url, body="".join(body) or None, headers=headers)
        return reply.status, reply.data.decode(), reply.data.decode()


def of_output(step, output):
    for document in documents(output):
        yield from (Fact(Kind.JSON, step, member) for member in members(document))
    if "csv" in step.split():
        # A further column breaks a reader that counts them, so the whole header is one fact.
        yield Fact(Kind.CSV, step, output.partition("\n")[0])
    for name, _ in EXPORT.findall(output):
        yield Fact(Kind.VARIABLE, step, name)
    for name, kind in re.findall(r"^# TYPE (\w+) (\w+)$", output, re.M):
        # Raft's counters appear at their first event, which depends on timing. sources.py has them.
        if not (kind == "counter" and name.startswith("keystead_raft_")):
            yield Fact(Kind.METRIC, f"served as {kind}", name)
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", output, re.M):
        yield from (Fact(Kind.METRIC, name, label) for label in re.findall(r'(\w+)="', labels))


def documents(output):
    """The JSON values at the beginning of an output."""
    found = []
    while (output := output.lstrip()).startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(output)
        found.append(value)
        output = output[end:]
    return found


def members(value, path=""):
    """The path and type of each member. All items of a list have the same path."""
    if isinstance(value, dict) and value:
        for name, member in value.items():
            yield from members(member, f"{path}.{name}")
    elif isinstance(value, list):
        for item in value or [None]:
            yield from members(item, f"{path}[]")
    else:
        types = {str: ":text", bool: ":bool", int: ":number", float: ":number"}
        yield path + types.get(type(value), "")

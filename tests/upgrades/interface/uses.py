"""Runs steps.txt against a node, and reads the statuses and the form of each output."""

import contextlib
import json
import pathlib
import re
import shlex
import string
import subprocess
import time
import typing

import jmespath
import urllib3
from protocols.transit.sign_in import ISSUER
from support import xks_proxy
from support.node import ACCOUNT, OTHER_ACCOUNT, clean_environment, eventually, whole_lines
from support.sealing import initialise, unformed
from upgrades.interface import preparations
from upgrades.interface.facts import Fact, Kind

# A command that never ends has started once it prints a record or its address.
STARTED = re.compile(r"^\{.*|127\.0\.0\.1:\d+\S*$", re.M)
XKS_CREDENTIAL = next(iter(xks_proxy.CREDENTIALS.items()))
XKS_METADATA = {
    "awsPrincipalArn": f"arn:aws:iam::{ACCOUNT}:root",
    "kmsKeyArn": f"arn:aws:kms:us-east-1:{ACCOUNT}:key/1",
    "kmsOperation": "Encrypt",
    "kmsRequestId": "1",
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
    "jwks.json": ISSUER.jwks(),
    "xks-credentials": " ".join(XKS_CREDENTIAL),
}


class Step(typing.NamedTuple):
    status: str
    text: str
    keeps: str

    def kept(self, output):
        return {
            name: jmespath.search(path, json.loads(output)) if path else output.strip()
            for name, _, path in (one.partition("=") for one in self.keeps.split())
        }


def steps():
    text = pathlib.Path(__file__).with_name("steps.txt").read_text()
    pattern = r"^(?:(\d+|await|start|prepare): )?([^#\n].*?)(?: => (.*))?$"
    return [Step(*parts) for parts in re.findall(pattern, text, re.M)]


def of_program(program, declared):
    """`declared` has the facts of the program's sources, which tell the settings that it knows."""
    with unformed(size=1) as cluster, contextlib.ExitStack() as background:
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
        node.own["oidc.issuer"] = [{"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")}]
        node.configure()
        initialise(node)
        user = User(node.start(), background)
        return {fact for step in steps() for fact in user.take(step)}


class User:
    def __init__(self, node, background):
        self.node, self.background, self.cookie = node, background, ""
        key, secret = node.credentials(ACCOUNT)
        self.variables = node.exports | {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
        self.values = {
            "account": ACCOUNT,
            "other": OTHER_ACCOUNT,
            "access_key": key,
            "secret": secret,
            "clients": node.endpoint,
            "operations": node.operations,
            "node": shlex.join(["--config", str(node.configuration)]),
            "VAULT_TOKEN": "",
        }

    def take(self, step):
        """A step with an unexpected status gives no facts: that program lacks the feature."""
        text = string.Template(step.text).safe_substitute(self.values)
        if step.status == "prepare":
            self.values |= getattr(preparations, text)(self.node, self.values)
            return
        is_route = text[0].isupper()
        if step.status == "await":
            status, output, error = self.repeat(step, text)
        elif step.status == "start":
            status, output, error = self.start(text)
        else:
            status, output, error = self.send(text) if is_route else self.run(text)
        if status not in ([int(step.status)] if step.status.isdigit() else [0, 200, 204]):
            print(f"{step.text}: status {status}: {' '.join(error.split())[:200]}")
            return
        yield Fact(Kind.ROUTE if is_route else Kind.EXIT_CODE, step.text, str(status))
        yield from of_output(step.text, output)
        self.values |= dict(EXPORT.findall(output)) | step.kept(output)

    def repeat(self, step, text):
        runs = []

        def is_ready():
            runs.append(self.run(text))
            status, output, _ = runs[-1]
            # A release that lacks the command exits with 2.
            return status == 2 or (status == 0 and None not in step.kept(output).values())

        eventually(is_ready, 120, lambda: f"{text}: {runs[-1]}\n{self.node.last_words()}")
        return runs[-1]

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

    def start(self, text):
        """Leaves a command running until the last step is taken."""
        log = self.node.cluster.folder / f"{text.split()[0]}.out"
        process = subprocess.Popen(
            [self.node.program, *shlex.split(text)],
            cwd=self.node.cluster.folder,
            env=clean_environment(**self.variables),
            stdin=subprocess.DEVNULL,
            stdout=self.background.enter_context(log.open("w")),
            stderr=subprocess.DEVNULL,
        )
        self.background.callback(process.wait)
        self.background.callback(process.kill)

        def printed():
            return STARTED.search(whole_lines(log))

        eventually(lambda: process.poll() is not None or printed(), 120, lambda: text)
        if process.poll() is not None:
            return None, "", f"it has ended with status {process.returncode}"
        return 0, printed()[0], ""

    def send(self, text):
        method, url, *rest = text.split(" ", 2)
        if url.startswith("http://$"):
            return None, "", "its server has not started"
        url = urllib3.util.parse_url(self.node.endpoint + url if url.startswith("/") else url)
        body, tls = "".join(rest), {"ca_certs": self.node.authority}
        headers = {"X-Vault-Token": self.values["VAULT_TOKEN"]}
        if url.path.startswith("/kms/xks/"):
            body, headers = signed_for_xks(url, body)
        elif url.path == "/v1/auth/cert/login":
            folder = self.node.cluster.folder
            tls |= {"cert_file": folder / "caller.crt", "key_file": folder / "caller.key"}
        elif self.values.get("console", "").startswith(f"{url.netloc}/"):
            headers = {"Cookie": self.cookie, "Origin": f"http://{url.netloc}"}
        with urllib3.PoolManager(timeout=120, retries=False, **tls) as pool:
            reply = pool.request(method, url.url, body=body or None, headers=headers)
        if cookie := re.match(r"(.*?); Path=(.*?)/;", reply.headers.get("Set-Cookie", "")):
            self.cookie, self.values["console"] = cookie[1], url.netloc + cookie[2]
        return reply.status, reply.data.decode(), reply.data.decode()


def signed_for_xks(url, members):
    body = json.dumps({"requestMetadata": XKS_METADATA} | json.loads(members or "{}")).encode()
    date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    signature = xks_proxy.authorization(XKS_CREDENTIAL, url.netloc, url.path, date, body)
    return body, {"X-Amz-Date": date, "Authorization": signature}


def of_output(step, output):
    for document in documents(output):
        yield from (Fact(Kind.JSON, step, member) for member in members(document))
    if re.search(r"[ =]csv\b", step):
        # A further column breaks a reader that counts them, so the whole header is one fact.
        yield Fact(Kind.CSV, step, output.partition("\n")[0].removesuffix("\r"))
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

"""Runs steps.txt against a node, and reads the statuses, the outputs and the questions.

Most steps change the node, and cannot be repeated. So each way to take them has its own node."""

import concurrent.futures
import contextlib
import functools
import itertools
import json
import os
import pathlib
import re
import shlex
import string
import subprocess
import tempfile
import threading
import time

import urllib3
from protocols.transit.sign_in import ISSUER
from support import xks_proxy
from support.node import ACCOUNT, OTHER_ACCOUNT, clean_environment, eventually, whole_lines
from support.sealing import PASSPHRASE, initialise, unformed
from upgrades.interface import preparations, steps, tables, terminal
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
# It is null until the node has rehearsed its archive, which only a slow run lives to see.
LATE_MEMBER = ".Archives[].RestoredAgeSeconds"
SILENT = "asks nothing"
SILENT_IF_UNTIDY = "asks nothing if two variables name the cluster"
# The helpers that choose ports and make clients of AWS are not made for threads.
PREPARING = threading.Lock()


def of_program(program, declared):
    """`declared` has the facts of the program's sources, which tell what it knows."""
    # A program that ignores the variable would look for a node that is installed on this machine.
    has_profiles = any(fact.detail == "KEYSTEAD_PROFILE" for fact in declared)
    chosen = [step for step in steps.read() if has_profiles or step.status != "profile"]

    def take_all(way):
        with new_user(program, declared) as user:
            return {fact for step in chosen for fact in way(user, step)}

    with concurrent.futures.ThreadPoolExecutor() as threads:
        return set().union(*threads.map(take_all, [as_written, in_other_format, at_a_terminal]))


def as_written(user, step):
    """A step with an unexpected status gives no facts: that program lacks the feature."""
    if step.status == "prepare":
        user.prepare(step.text)
        return []
    status, output, error = user.take(step)
    if not step.expects(status):
        print(f"{step.text}: status {status}: {' '.join(error.split())[:200]}")
        return []
    return facts_of(step, status, output)


def in_other_format(user, step):
    """Gives the table of a step that asks for JSON, and the JSON of a step that does not."""
    other = step.in_other_format()
    # The later steps need what this one keeps, or at least what it changes.
    is_taken = not other or step.keeps
    if is_taken:
        user.take_unobserved(step)
    if other:
        status, output, _ = user.take(other)
        if other.expects(status):
            return facts_of(other, status, output)
    if not is_taken:
        user.take_unobserved(step)
    return []


def at_a_terminal(user, step):
    """Tries a command without its `--yes` and with it, each in an untidy shell and then in a tidy
    one, until it runs without a question. Nobody answers, so a try that asks has no effect."""
    forms = dict.fromkeys([step.without_yes(), step]) if step.is_command else []
    for form, is_untidy in itertools.product(forms, [True, False]):
        status, _, _ = user.take(form, functools.partial(user.run_at_terminal, is_untidy=is_untidy))
        # A script relies on no question about an untidy shell, so such a question may go away.
        if status == terminal.ASKS and not is_untidy:
            yield Fact(Kind.QUESTION, form.text, "asks")
        if form.expects(status):
            # Tidying the shell gives no reason to ask.
            details = [SILENT, SILENT_IF_UNTIDY] if is_untidy else [SILENT]
            yield from (Fact(Kind.QUESTION, form.text, detail) for detail in details)
            if step.status != "start":
                return
            break
    user.take_unobserved(step)


def facts_of(step, status, output):
    kind = Kind.EXIT_CODE if step.is_command else Kind.ROUTE
    statuses = step.status if "," in step.status else str(status)
    facts = [Fact(kind, step.text, statuses), *of_output(step.text, output)]
    if step.is_command:
        facts += tables.of_output(step.text, output)
    return facts


@contextlib.contextmanager
def new_user(program, declared):
    with contextlib.ExitStack() as stack:
        with PREPARING:
            cluster = stack.enter_context(unformed(size=1))
        [node] = cluster.nodes
        node.program = program
        folder = cluster.folder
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
        yield User(node.start(), stack)


class User:
    def __init__(self, node, background):
        self.node = node
        self.folder = node.cluster.folder
        self.background = background
        self.cookie = ""
        key, secret = node.credentials(ACCOUNT)
        self.environment = clean_environment(
            **node.exports,
            # `keystead login` writes these two files.
            AWS_CONFIG_FILE=str(self.folder / "aws-config"),
            AWS_SHARED_CREDENTIALS_FILE=str(self.folder / "aws-credentials"),
        )
        self.environment |= {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
        self.profile = {"KEYSTEAD_PROFILE": str(preparations.write_profile(node))}
        self.values = {
            "account": ACCOUNT,
            "other": OTHER_ACCOUNT,
            "access_key": key,
            "secret": secret,
            "clients": node.endpoint,
            "operations": node.operations,
            "node": shlex.join(["--config", str(node.configuration)]),
            "passphrase": PASSPHRASE,
            "VAULT_TOKEN": "",
        }

    def prepare(self, name):
        with PREPARING:
            prepared = getattr(preparations, name)(self.node, self.values)
            if isinstance(prepared, contextlib.AbstractContextManager):
                prepared = self.background.enter_context(prepared)
        self.values |= prepared

    def take(self, step, run=None):
        """Returns the status, the output and the error. `run` runs a command in another way than
        with pipes."""
        if not run:
            run = self.start if step.status == "start" else self.run
        if not step.is_command:
            result = self.send(self.filled_in(step))
        elif step.status == "await":
            result = self.repeat(step, run)
        else:
            result = run(step)
        status, output, _ = result
        if step.expects(status):
            self.values |= step.kept(output)
        return result

    def take_unobserved(self, step):
        """Takes a step only for the sake of the later ones."""
        if step.status == "prepare":
            self.prepare(step.text)
        elif step.keeps or not step.text.startswith(("GET ", "LIST ")):
            self.take(step)

    def environment_for(self, step, is_untidy=False):
        if is_untidy:
            # The profile has the node's name, and this variable has its address.
            endpoint = {"AWS_ENDPOINT_URL_KMS": f"https://127.0.0.1:{self.node.port}"}
            return self.environment | self.profile | endpoint
        return self.environment | (self.profile if step.status == "profile" else {})

    def filled_in(self, step):
        return string.Template(step.text).safe_substitute(self.values)

    def command_and_input(self, step):
        command, _, piped = self.filled_in(step).partition(steps.INPUT)
        return [self.node.program, *shlex.split(command)], piped

    def repeat(self, step, run):
        runs = []

        def is_ready():
            runs.append(run(step))
            status, output, _ = runs[-1]
            if status == 0:
                return None not in step.kept(output).values()
            # A release that lacks the command exits with 2.
            return status in (2, terminal.ASKS)

        eventually(is_ready, 120, lambda: f"{step.text}: {runs[-1]}\n{self.node.last_words()}")
        return runs[-1]

    def run(self, step):
        command, piped = self.command_and_input(step)
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment_for(step),
            input=piped,
            capture_output=True,
            text=True,
            timeout=120,
        )
        return done.returncode, done.stdout, done.stderr

    def run_at_terminal(self, step, is_untidy):
        """Ends a command that would go on running."""
        command, piped = self.command_and_input(step)
        input_file = self.folder / "standard-input"
        input_file.write_text(piped)
        return terminal.run(
            command,
            self.folder,
            self.environment_for(step, is_untidy),
            input_file=input_file if piped else None,
            until=STARTED if step.status == "start" else None,
        )

    def start(self, step):
        """Leaves a command running until the last step is taken."""
        command, _ = self.command_and_input(step)
        descriptor, name = tempfile.mkstemp(suffix=".out", dir=self.folder)
        process = subprocess.Popen(
            command,
            cwd=self.folder,
            env=self.environment_for(step),
            stdin=subprocess.DEVNULL,
            stdout=self.background.enter_context(os.fdopen(descriptor, "w")),
            stderr=subprocess.DEVNULL,
        )
        self.background.callback(process.wait)
        self.background.callback(process.kill)

        def printed():
            return STARTED.search(whole_lines(pathlib.Path(name)))

        eventually(lambda: process.poll() is not None or printed(), 120, lambda: step.text)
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
            try:
                reply = pool.request(method, url.url, body=body or None, headers=headers)
            except urllib3.exceptions.NewConnectionError:
                return None, "", "its server does not listen"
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
        for member in members(document):
            yield Fact(Kind.JSON, step, LATE_MEMBER if member.startswith(LATE_MEMBER) else member)
    if re.search(r"[ =]csv\b", step):
        # A further column breaks a reader that counts them, so the whole header is one fact.
        yield Fact(Kind.CSV, step, output.partition("\n")[0].removesuffix("\r"))
    for name, _ in steps.EXPORT.findall(output):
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

"""Seals of the root key: nodes that are made with them, and nodes that wait to be unsealed."""

import contextlib
import json
import pathlib
import re
import subprocess
import tempfile

import urllib3
from support.cluster import GONE, PROBE_SECONDS, Cluster, access_key
from support.node import ACCOUNT, EXPORT, START_SECONDS, binary, clean_environment, eventually

PASSPHRASE = "correct horse battery staple"
# For a node that opens no seal by itself.
NO_FILE = {"seal": {"path": []}}


@contextlib.contextmanager
def unformed(settings=None, **about):
    """The nodes of a cluster that nobody has made yet, for as long as the block runs; all that then
    run must end well."""
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        cluster = Cluster(pathlib.Path(folder), settings, **about)
        for node in cluster.nodes:
            node.configure()
        try:
            yield cluster
            cluster.stop()
        finally:
            cluster.kill()


def tell(node, secret, *arguments, program=None):
    """Runs a subcommand to its end that reads a secret from its standard input."""
    return subprocess.run(
        [program or binary(), *arguments, "--config", node.configuration],
        env=clean_environment(**node.environment),
        input=f"{secret}\n",
        capture_output=True,
        text=True,
        timeout=START_SECONDS,
    )


def initialise(node, *seals, secret=""):
    """Makes the cluster of a node, with these seals beside its seal file; gives their shares."""
    arguments = "cluster", "init", "--account", ACCOUNT, *seals
    done = tell(node, secret, *arguments, program=node.program)
    assert done.returncode == 0, done.stderr
    exports = dict(match.groups() for match in map(EXPORT.match, done.stdout.splitlines()) if match)
    node.cluster.accounts[ACCOUNT] = access_key(exports)
    return shares_in(done.stdout)


def add(node, *how, secret="", instead_of=None):
    """Adds a seal, or puts it in the place of another; gives its id, and the secrets that open it:
    its shares or the one that was given."""
    command = ["rotate", instead_of] if instead_of else ["add"]
    done = tell(node, secret, "seal", *command, *how)
    assert done.returncode == 0, done.stderr
    added = re.search(r"The root key is under (\S+), too", done.stdout)[1]
    return added, shares_in(done.stdout) or [secret]


def shares_in(text):
    return re.findall(r"^shares-\w+-\d+-\w+$", text, re.MULTILINE)


def seal_status(node):
    return json.loads(node.done("seal", "status", "--output", "json"))


def seals(node):
    """The ids of all seals, by the word of a node."""
    return {seal["Seal"] for seal in seal_status(node)["Seals"]}


def seal_file(node):
    """The file that all nodes of a cluster open by themselves."""
    return node.cluster.folder / "seal.key"


@contextlib.contextmanager
def away(file):
    """A file is not there for as long as the block runs."""
    elsewhere = file.rename(file.with_suffix(".away"))
    try:
        yield
    finally:
        elsewhere.rename(file)


def page(node, name):
    """Status and text of a page of a node's operations port; None while nobody answers."""
    url = f"{node.operations}/{name}"
    try:
        answer = urllib3.request("GET", url, retries=False, timeout=PROBE_SECONDS)
    except GONE:
        return None
    return answer.status, answer.data.decode()


def is_sealed(node):
    return page(node, "readyz") == (503, "not ready: sealed\n")


def await_sealed(node):
    """Returns when a node waits to be unsealed."""
    eventually(lambda: is_sealed(node), START_SECONDS, node.last_words)
    return node


def start_sealed(node):
    """Starts a node, or starts it again, that cannot open itself."""
    if node.is_running:
        assert node.stop() == 0, node.output()
    node.launch()
    return await_sealed(node)


def seal_now(node):
    """Seals a node that serves."""
    node.done("seal", "now")
    return await_sealed(node)


def unseal(node, *secrets):
    """Says these secrets to a sealed node, and returns when it serves."""
    for secret in secrets:
        done = tell(node, secret, "unseal")
        assert done.returncode == 0, done.stderr
    return node.await_serving()


def refusal(node, secret):
    """Why a secret does not help a sealed node, which stays sealed."""
    done = tell(node, secret, "unseal")
    assert done.returncode == 1, done.stdout
    assert is_sealed(node)
    return done.stderr

"""Nodes and clients that the tests share."""

import contextlib
import datetime
import functools
import gc
import itertools
import os
import pathlib
import sys
import tempfile

import botocore.auth
import botocore.compat
import grpc
import pytest
from support import health, ports
from support.cluster import running
from support.formed_directory import FormedDirectory
from support.in_turn import InTurn
from support.key_stores import Backends
from support.node import ACCOUNT, CREDENTIALS, OTHER_ACCOUNT, OTHER_REGION, REGION
from support.node import Node, features, kill_launched, serving, take_failed_jobs
from support.plugins.against_cluster import IN_TURN, NODES
from support.plugins.sample import is_sampled, seed
from support.regions import Connected

pytest_plugins = ["support.declaring"]

ACCOUNTS = [
    argument
    for account, (key, secret) in CREDENTIALS.items()
    for argument in ("--account", f"{account}:{key}:{secret}")
]
REGIONS = ["--region", REGION, "--region", OTHER_REGION]


def pytest_configure(config):
    health.sample_seed = seed() if is_sampled(config) else None
    # The programs of this Python's packages, such as `aws` and `bao`. A script `within` sets its own.
    if not config.option.exchange:
        os.environ["PATH"] = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"


def pytest_collection_finish():
    # The collected tests live until the end, so the garbage collector need not visit them.
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def no_node_outlives_its_file():
    yield
    kill_launched()
    ports.release_all()
    assert not take_failed_jobs()


@pytest.fixture(scope="module")
def backends(tmp_path_factory):
    return Backends(tmp_path_factory.mktemp("backends"))


@pytest.fixture(scope="module")
def cluster():
    """A cluster that the tests of a file share; each leaves it whole."""
    with running() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def formed_directory():
    # The path of the admin socket may have only 107 characters.
    with tempfile.TemporaryDirectory(prefix="keystead-") as folder:
        yield FormedDirectory(pathlib.Path(folder))


@pytest.fixture
def own_cluster(formed_directory):
    """A cluster that the test may damage. It starts from a directory that its file forms once."""
    with formed_directory.running() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def connected_cluster(backends):
    """The three nodes of a run against a cluster, which is connected with another Region."""
    with running(backends.settings) as cluster, running(region=OTHER_REGION, size=1) as other:
        Connected(cluster, other).connect()
        yield cluster


@pytest.fixture(scope="module")
def place_of_node(request):
    """Where in a cluster a test is repeated; None for the development node."""
    return getattr(request, "param", None)


@pytest.fixture(scope="module")
def node(request, backends, place_of_node):
    """One node in memory with two accounts and two Regions; the tests of a file share it. Against
    a cluster a node of that, with the same accounts, or all of them in turn."""
    if place := place_of_node:
        nodes = request.getfixturevalue("connected_cluster").nodes
        yield InTurn(nodes) if place == IN_TURN else nodes[NODES.index(place)]
        return
    node = Node(["--ephemeral", "--config", backends.file, *ACCOUNTS, *REGIONS]).start()
    yield node
    assert node.stop() == 0


@pytest.fixture
def store_node(backends):
    """A node for one test's key stores: an account has only ten, and those with keys stay."""
    node = Node(["--ephemeral", "--config", backends.file, *ACCOUNTS]).start()
    yield node
    assert node.stop() == 0


@pytest.fixture
def durable_node(tmp_path):
    """A node with data on disk, which the test may stop and start again."""
    node = Node(["--data-dir", tmp_path / "data"]).start()
    yield node
    if node.process.poll() is None:
        assert node.stop() == 0


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """One `keystead server` on the loopback, without TLS."""
    with serving(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture(scope="module")
def channels(node):
    """Gives the gRPC channel of an account, the same one each time."""
    with contextlib.ExitStack() as stack:

        @functools.cache
        def channel(account):
            address, credentials = f"{node.host}:{node.port}", node.channel_credentials(account)
            if credentials is None:
                return stack.enter_context(grpc.insecure_channel(address))
            return stack.enter_context(grpc.secure_channel(address, credentials))

        yield channel


@pytest.fixture(scope="module")
def kms(node):
    return node.client()


@pytest.fixture(scope="module")
def other_region(node):
    """The same account's client in the other Region."""
    return node.client(region=OTHER_REGION)


@pytest.fixture(scope="module")
def other_account(node):
    return node.client(account=OTHER_ACCOUNT)


@pytest.fixture
def key(kms):
    """The metadata of a key of the test's own."""
    return kms.create_key()["KeyMetadata"]


@pytest.fixture
def disabled_key(kms, key):
    kms.disable_key(KeyId=key["KeyId"])
    return key


@pytest.fixture
def doomed_key(kms, key):
    """A key that is pending deletion."""
    kms.schedule_key_deletion(KeyId=key["KeyId"])
    return key


class Clock:
    """The node's clock and that of the clients here, moved together."""

    def __init__(self, file, monkeypatch):
        self.file, self.monkeypatch = file, monkeypatch
        self.set(datetime.timedelta())

    def set(self, offset):
        """Both clocks are this much ahead from now on."""
        staged = self.file.with_suffix(".new")
        staged.write_text(f"{int(offset.total_seconds())}\n")
        staged.rename(self.file)
        self.monkeypatch.setattr(
            botocore.auth,
            "get_current_datetime",
            lambda *args, **more: botocore.compat.get_current_datetime(*args, **more) + offset,
        )


@pytest.fixture
def clock(tmp_path, monkeypatch):
    if "test-clock" not in features():
        pytest.skip("the program was built without the feature test-clock")
    return Clock(tmp_path / "clock", monkeypatch)


@pytest.fixture
def pass_minutes(clock, tmp_path, monkeypatch):
    """Returns a function that lets minutes pass for a node's health, with `work` in each.

    The nodes that start afterwards count no other minutes, and also follow `clock`.
    """
    file, minutes = tmp_path / "uptime", itertools.count(1)
    monkeypatch.setenv("KEYSTEAD_TEST_TREND_UPTIME", str(file))
    monkeypatch.setenv("KEYSTEAD_TEST_CLOCK", str(clock.file))

    def let_pass(node, count, work=lambda: None):
        for minute in itertools.islice(minutes, count):
            work()
            file.with_suffix(".new").write_text(str(60 * minute))
            file.with_suffix(".new").replace(file)
            assert node.get("metrics") == 200

    return let_pass


@pytest.fixture
def clock_node(clock):
    """A node of two Regions whose clock the test moves."""
    environment = {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
    arguments = ["--ephemeral", "--account", f"{ACCOUNT}:test:test", *REGIONS]
    node = Node(arguments, environment).start()
    yield node
    assert node.stop() == 0

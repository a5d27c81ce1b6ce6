"""Each example for gRPC runs as one process for three days, and none of its calls fails.

The nodes and the examples share a clock that advances by an hour at a time. Timers such as those
of pings and deadlines run in real time.
"""

import collections
import concurrent.futures
import contextlib
import datetime
import json
import os
import pathlib
import socket
import ssl
import subprocess
import time
from unittest import mock

import pytest
from cluster.machine_clock import MachineClock
from support.cluster import SETTLE_SECONDS, running
from support.grpc_examples import TOOLS, Example
from support.line_client import LineClient
from support.node import ENDPOINTS, REGION, binary, eventually, example, whole_lines
from support.people import new_user
from support.policies import allow

# The file `hosts` gives this name the addresses of all nodes.
NAME = "kms.example"
ADDRESSES = ("127.0.0.11", "127.0.0.12", "127.0.0.13")
PORT = 9470
HOUR = datetime.timedelta(hours=1)
HOURS = 72
LINES_EACH_HOUR = 6
FIRST_CERTIFICATE_HOURS = 36
# How long the token of `keystead credentials token` lasts.
FIXED_TOKEN_HOURS = 12
# The examples try to connect every two seconds, and the one in Rust avoids a failed node for ten.
RECONNECT_SECONDS = 30
# After so long, gRPC's libraries would by default pause for over a minute between two attempts.
OUTAGE_SECONDS = 130
# docs/use/grpc.md says that a call gives up after about three seconds, not at its deadline.
GIVING_UP_SECONDS = 6
# docs/use/grpc.md promises 15 seconds. The rest is for a busy machine, and for the other calls.
SLOWEST_LINE_SECONDS = 20
BUILT = pathlib.Path(os.environ["KEYSTEAD_GRPC_EXAMPLES"])


def address_of(node):
    return ADDRESSES[node.number - 1]


def write_certificate(cluster, hours):
    """Replaces the nodes' certificate with one that ends so many hours after the start."""
    issued = cluster.authority.issue(dns=[NAME], addresses=ADDRESSES, ends=hours * HOUR)
    issued.write(*map(pathlib.Path, cluster.tls))
    return issued


@contextlib.contextmanager
def at_own_address(node):
    """Lets a node listen as if it had a machine of its own."""
    node.own["listen"] = {"clients": f"{address_of(node)}:{PORT}"}
    node.exports |= dict.fromkeys(ENDPOINTS, f"https://{address_of(node)}:{PORT}")
    write_certificate(node.cluster, FIRST_CERTIFICATE_HOURS)
    yield


def served_certificate(node):
    context = ssl.create_default_context(cafile=node.authority)
    plain = socket.create_connection((address_of(node), PORT))
    with context.wrap_socket(plain, server_hostname=NAME) as connection:
        return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True)).encode()


def served_calls(node):
    """How many calls of each user have succeeded on a node, by its audit trail."""
    records = map(json.loads, whole_lines(node.folder / "audit.json").splitlines())
    return collections.Counter(
        record["userIdentity"].get("userName")
        for record in records
        if record.get("eventName") in ("Encrypt", "Decrypt") and "errorCode" not in record
    )


class Days:
    """The cluster, its clock, and the running examples."""

    def __init__(self, cluster, clock, stack):
        self.cluster = cluster
        self.clock = clock
        self.stack = stack
        self.clients = {}
        self.users = {}
        self.lines = 0
        self.slowest = collections.defaultdict(float)
        self.failed_node = None

    def new_caller(self, name):
        """The variables of an example, which calls as a new user of this name."""
        user = new_user(self.cluster.nodes[0], allow(["kms:Encrypt", "kms:Decrypt"]), name=name)
        self.users[name] = user
        return self.clock.environment | {
            "AWS_ACCESS_KEY_ID": user.credentials[0],
            "AWS_SECRET_ACCESS_KEY": user.credentials[1],
            "AWS_REGION": REGION,
            "AWS_CA_BUNDLE": str(self.cluster.bundle),
            "KEYSTEAD_TARGET": f"dns:///{NAME}:{PORT}",
            "KEYSTEAD_NODES": ",".join(node.endpoint for node in self.cluster.nodes),
        }

    def start(self, command, folder, variables):
        return self.stack.enter_context(LineClient(command, folder, variables))

    def start_example(self, language, user_name):
        copy = Example(language, BUILT / language)
        variables = copy.variables | self.new_caller(user_name)
        return self.start(copy.start_command, copy.sources, variables)

    def start_examples(self):
        for language in TOOLS:
            self.clients[language] = self.start_example(language, user_name=language)
        self.clients["Rust"] = self.start(example("grpc"), BUILT, self.new_caller("Rust"))

    def start_control(self):
        """Starts the example in Python with one token of `keystead credentials token`."""
        variables = self.new_caller("control")
        shell = self.cluster.nodes[0].shell(**variables)
        token = subprocess.check_output([binary(), "credentials", "token"], env=shell, text=True)
        code = 'import main, os; main.echo_lines(main.connect(lambda: os.environ["TOKEN"]))'
        copy = Example("Python", BUILT / "Python")
        variables |= copy.variables | {"TOKEN": token.strip()}
        return self.start(f"python -c '{code}'", copy.sources, variables)

    def echo(self, count, meanwhile=None):
        """Gives all examples so many lines, and expects them back."""
        texts = [f"line {self.lines + number}" for number in range(count)]
        self.lines += count
        for client in self.clients.values():
            client.send("\n".join(texts))
        if meanwhile:
            meanwhile()

        def expect_all(language):
            for text in texts:
                began = time.monotonic()
                self.clients[language].expect(text)
                self.slowest[language] = max(self.slowest[language], time.monotonic() - began)

        with concurrent.futures.ThreadPoolExecutor(len(self.clients)) as threads:
            list(threads.map(expect_all, self.clients))

    def await_use_of(self, node):
        """Goes on calling until the node has served each example again."""
        before = served_calls(node)

        def unserved():
            return self.clients.keys() - (served_calls(node) - before).keys()

        def has_served_all():
            self.echo(3)
            return not unserved()

        eventually(has_served_all, RECONNECT_SECONDS, lambda: f"{node.name} misses {unserved()}")

    def kill_leader(self):
        self.failed_node = self.cluster.await_leader()
        self.echo(30, meanwhile=self.failed_node.kill)

    def start_killed_node(self):
        self.failed_node.start()
        self.await_use_of(self.failed_node)

    def hang_leader(self):
        """The node keeps its connections open, and its kernel accepts further ones."""
        self.failed_node = self.cluster.await_leader()
        self.echo(30, meanwhile=self.failed_node.pause)

    def resume_hung_node(self):
        self.failed_node.resume()
        self.await_use_of(self.failed_node)

    def renew_certificate(self):
        renewed = write_certificate(self.cluster, 2 * HOURS)

        def is_served():
            nodes = self.cluster.nodes
            return all(served_certificate(node) == renewed.certificate for node in nodes)

        eventually(is_served, SETTLE_SECONDS, self.cluster.last_words)

    def restart_each_node(self):
        """Every connection is then new, so each example has checked the renewed certificate."""
        for node in self.cluster.nodes:
            self.echo(30, meanwhile=node.restart)
            self.await_use_of(node)

    def deactivate_access_keys(self):
        """Each example stops with its next call, while the others go on."""
        for language, client in self.clients.items():
            client.echo("the last line")
            user = self.users[language]
            with self.moved_signatures():
                self.cluster.nodes[0].client("iam").update_access_key(
                    UserName=user.name, AccessKeyId=user.credentials[0], Status="Inactive"
                )
            assert "unauthenticated" in client.failure().lower(), language
        self.lines += 1

    def moved_signatures(self):
        """Lets boto3 sign by the clock of the nodes."""
        now = self.clock.now().replace(tzinfo=None)
        return mock.patch("botocore.auth.get_current_datetime", return_value=now)


@pytest.fixture
def days(tmp_path):
    clock = MachineClock(tmp_path)
    with (
        running(environment=clock.environment, within=at_own_address) as cluster,
        contextlib.ExitStack() as stack,
    ):
        kms = cluster.nodes[0].client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName="alias/first", TargetKeyId=key)
        yield Days(cluster, clock, stack)


def test_three_days(days):
    events = {
        14: days.kill_leader,
        20: days.start_killed_node,
        30: days.renew_certificate,
        44: days.hang_leader,
        46: days.resume_hung_node,
        60: days.restart_each_node,
    }
    days.start_examples()
    control = days.start_control()
    for node in days.cluster.nodes:
        days.await_use_of(node)
    days.slowest.clear()

    for hour in range(1, HOURS + 1):
        days.clock.advance(HOUR)
        if event := events.get(hour):
            print(f"hour {hour}: {event.__name__.replace('_', ' ')}")
            event()
        days.echo(LINES_EACH_HOUR)
        # The control shows that the days are long enough to end a token that is not renewed.
        if hour < FIXED_TOKEN_HOURS:
            control.echo("hello")
        elif hour == FIXED_TOKEN_HOURS:
            assert "expired" in control.failure()
    days.deactivate_access_keys()

    calls = 2 * days.lines
    served = [served_calls(node) for node in days.cluster.nodes]
    for language in days.clients:
        by_node = [counts[language] for counts in served]
        print(
            f"{language}: {calls} calls, none failed; the nodes recorded {by_node}; "
            f"the slowest line took {days.slowest[language]:.1f} s"
        )
        assert sum(by_node) >= calls
    assert max(days.slowest.values()) < SLOWEST_LINE_SECONDS, dict(days.slowest)


def test_all_nodes_are_down_for_a_while(days):
    """An example ends with a failed call, so a second copy of each calls during the outage."""
    days.start_examples()
    copies = {language: days.start_example(language, f"{language}-copy") for language in TOOLS}
    days.echo(3)
    for copy in copies.values():
        copy.echo("hello")

    days.cluster.kill()
    outage_ends = time.monotonic() + OUTAGE_SECONDS
    for language, copy in copies.items():
        began = time.monotonic()
        assert "unavailable" in copy.failure().lower(), language
        seconds = time.monotonic() - began
        print(f"{language}: a call gave up after {seconds:.1f} s")
        assert seconds < GIVING_UP_SECONDS
    time.sleep(outage_ends - time.monotonic())

    days.cluster.start()
    days.slowest.clear()
    days.echo(1)
    for language, seconds in days.slowest.items():
        print(f"{language}: the first line after the outage took {seconds:.1f} s")

"""Sends random requests, as random callers, to the members of a cluster and to its peer."""

import collections
import concurrent.futures
import contextlib
import json
import random
import urllib.parse
from xml.etree import ElementTree

import urllib3
from support.node import ACCOUNT, OTHER_ACCOUNT, signed
from upgrades.random_requests import Generator, Seen

# Requests overlap, so that some are stale when they are applied.
THREADS = 4
FORM = "application/x-www-form-urlencoded"
ENDED = {"InvalidClientTokenId", "UnrecognizedClientException"}
# The right answer to UpdatePrimaryRegion while a history has stopped the peer.
PEER_IS_DOWN = "does not answer. Nothing has changed"
VERSIONS = {"iam": "2010-05-08", "sts": "2011-06-15"}


def form(name, value):
    """The fields of a value in the query protocol."""
    if isinstance(value, dict):
        for member, inner in value.items():
            yield from form(f"{name}.{member}".lstrip("."), inner)
    elif isinstance(value, list) and value:
        for number, inner in enumerate(value, 1):
            yield from form(f"{name}.member.{number}", inner)
    else:
        yield name, json.dumps(value) if isinstance(value, bool) else "" if value == [] else value


def from_xml(element):
    """The members of an element, or its text. Of a list only the last item remains."""
    members = {child.tag.rpartition("}")[2]: from_xml(child) for child in element}
    return members or element.text


class Client:
    """Connections that stay open: boto3 would take longer for a request than the cluster."""

    def __init__(self):
        self.pools = {}

    def call(self, node, credentials, service, operation, members):
        """Returns the error code, or "OK", and the reply."""
        key, secret, *token = credentials
        headers = {"X-Amz-Security-Token": token[0]} if token else {}
        if service == "kms":
            target, body = f"TrentService.{operation}", json.dumps(members)
        else:
            fields = form("", {"Action": operation, "Version": VERSIONS[service]} | members)
            target, body = None, urllib.parse.urlencode(list(fields))
        how = {"access_key": key, "secret": secret, "region": node.cluster.region}
        kind = {"content_type": FORM} if service != "kms" else {}
        request = signed(
            node.endpoint, target, body.encode(), service=service, headers=headers, **how, **kind
        )
        if node.process not in self.pools:
            self.pools[node.process] = urllib3.connection_from_url(
                node.endpoint, ca_certs=node.authority, maxsize=THREADS, timeout=60
            )
        reply = self.pools[node.process].urlopen(
            "POST", "/", request.body, dict(request.headers), retries=False
        )
        if service == "kms":
            said = json.loads(reply.data or "{}")
            return "OK" if reply.status == 200 else said["__type"], said
        said = from_xml(ElementTree.fromstring(reply.data))
        if reply.status != 200:
            return said["Error"]["Code"], said
        return "OK", said.get(f"{operation}Result") or {}


class History:
    """`replies` counts the operations by their results; `findings` lists what must not happen."""

    def __init__(self, cluster, peer, seed, aws_policies):
        self.cluster, self.peer, self.client = cluster, peer, Client()
        self.random, seen = random.Random(seed), Seen(aws_policies)
        self.generators = [
            Generator(random.Random(self.random.random()), seen) for _ in range(THREADS)
        ]
        self.seen, self.callers = seen, collections.deque(maxlen=12)
        self.replies, self.findings = collections.Counter(), []

    def send(self, count):
        """Sends this many requests to the cluster, and some more to its peer."""
        shares = [(count + number) // THREADS for number in range(THREADS)]
        with concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
            for replies in threads.map(self._work, self.generators, shares):
                self.replies += replies

    def _work(self, generator, count):
        dice, replies = generator.random, collections.Counter()
        for _ in range(count):
            operation, members = generator.request()
            about = (operation.service, operation.name, members)
            node = dice.choice(self.cluster.nodes)
            caller = self._caller(dice, operation)
            code, reply = self.client.call(node, caller, *about)
            replies[operation.name, code] += 1
            if code == "OK":
                self._learn(node, operation, members, reply)
            elif code in ENDED:
                with contextlib.suppress(ValueError):
                    self.callers.remove(caller)
            elif "Internal" in code and PEER_IS_DOWN not in reply.get("message", ""):
                self.findings.append(f"{node.name} failed at {about}: {reply}")
            if self.peer.running and "mrk-" in str(members.get("KeyId")) and dice.random() < 0.3:
                self._send_to_peer(operation, members)
        return replies

    def _caller(self, dice, operation):
        callers = list(self.callers)
        # A root can neither assume a role nor federate.
        if callers and dice.random() < (0.9 if operation.service == "sts" else 0.25):
            return dice.choice(callers)
        return self.cluster.accounts[ACCOUNT if dice.random() < 0.92 else OTHER_ACCOUNT]

    def _learn(self, node, operation, members, reply):
        self.seen.add(operation, members, reply)
        if key := reply.get("AccessKey"):
            self.callers.append((key["AccessKeyId"], key["SecretAccessKey"]))
        if session := reply.get("Credentials"):
            session = [session[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
            self.callers.append(session)
            if not self._is_accepted_alike(session):
                self.findings.append(
                    f"members disagree on {node.name}'s {operation.name} {members}"
                )

    def _is_accepted_alike(self, session):
        """Other requests may end a session, or suspend it for a moment, so it is tried again."""

        def codes():
            ask = (session, "sts", "GetCallerIdentity", {})
            return {self.client.call(node, *ask)[0] for node in self.cluster.nodes}

        return any(len(codes()) == 1 for _ in range(4))

    def _send_to_peer(self, operation, members):
        """The peer answers with messages that the cluster applies."""
        back = {name: self.cluster.region for name in members if name.endswith("Region")}
        root = self.peer.accounts[ACCOUNT]
        self.client.call(
            self.peer.nodes[0], root, operation.service, operation.name, members | back
        )

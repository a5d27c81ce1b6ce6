"""A page of people and the revocation of one, with 100,000 people beside 10,000.

Each person signs in once, as an administrator. Each revocation names its person by the verified
name. The two nodes take turns.
"""

import argparse
import http.client
import json
import ssl
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from support.cluster import running
from support.node import ACCOUNT, Node, signed
from support.oidc import AUDIENCE, Issuer, Key
from support.people import iam_of
from support.policies import allow, policy
from support.sessions import new_role

ROUNDS = 31
MAX_RATIO = 2
CONNECTIONS = 20
PAGE_ROWS = 1000
ISSUER = Issuer("https://sso.example", Key("key-1", "ES256"))
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def name_of(number: int) -> str:
    return f"person-{number}@shop.example"


def add_role(node: Node) -> str:
    provider = iam_of(node).create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])
    trusted = {
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": provider["OpenIDConnectProviderArn"]},
        "Condition": {"StringEquals": {f"{ISSUER.name}:aud": AUDIENCE}},
    }
    return str(new_role(node, allow("*"), document=json.dumps(policy(trusted)))["Arn"])


def connect(node: Node) -> http.client.HTTPSConnection:
    context = ssl.create_default_context(cafile=node.authority)
    connection = http.client.HTTPSConnection(node.host, node.port, context=context)
    connection.connect()
    return connection


def timed(node: Node, operation: str, **fields: object) -> tuple[float, Any]:
    """Returns the milliseconds of a call on an open connection, and its answer."""
    access_key, secret = node.credentials(ACCOUNT)
    body = json.dumps(fields).encode()
    target = f"KeysteadCredentials.{operation}"
    request = signed(node.endpoint, target, body, access_key=access_key, secret=secret)
    connection = connect(node)
    began = time.perf_counter()
    connection.request("POST", "/", body, dict(request.headers))
    reply = connection.getresponse()
    answer = reply.read()
    milliseconds = (time.perf_counter() - began) * 1000
    connection.close()
    if reply.status != 200:
        sys.exit(f"{operation} failed: {answer!r}")
    return milliseconds, json.loads(answer)


def sign_in(node: Node, role: str, numbers: range) -> None:
    connection = connect(node)
    for number in numbers:
        token = ISSUER.token(sub=f"subject-{number}", email=name_of(number), email_verified=True)
        form = {
            "Action": "AssumeRoleWithWebIdentity",
            "Version": "2011-06-15",
            "RoleArn": role,
            "RoleSessionName": "work",
            "WebIdentityToken": token,
        }
        connection.request("POST", "/", urlencode(form), FORM)
        reply = connection.getresponse()
        body = reply.read()
        if reply.status != 200:
            sys.exit(f"a sign-in was refused: {body!r}")
    connection.close()


def fill(node: Node, count: int) -> None:
    role = add_role(node)
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        parts = (range(first, count, CONNECTIONS) for first in range(CONNECTIONS))
        list(pool.map(lambda numbers: sign_in(node, role, numbers), parts))
    listed, marker = 0, ""
    while marker is not None:
        page = timed(node, "ListPeople", Marker=marker)[1]
        listed += len(page["People"])
        marker = page["NextMarker"]
    if listed != count:
        sys.exit(f"the list has {listed:,} people, and not {count:,}")


def measure(node: Node, number: int) -> tuple[float, float]:
    listing, page = timed(node, "ListPeople")
    revoking, result = timed(node, "RevokeCredentials", Person=name_of(number))
    if len(page["People"]) != PAGE_ROWS or not result["IsTargetFound"]:
        sys.exit("the page is not full, or the revocation did not find its person")
    return listing, revoking


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--people", type=int, default=100_000)
    count = parser.parse_args().people
    with tempfile.TemporaryDirectory() as folder:
        keys = Path(folder) / "jwks.json"
        keys.write_text(ISSUER.jwks())
        settings = {"oidc.issuer": [{"url": ISSUER.url, "jwks_file": str(keys)}]}
        with running(settings, size=1) as first, running(settings, size=1) as second:
            few, many = first.nodes[0], second.nodes[0]
            fill(few, count // 10)
            fill(many, count)
            rounds = [measure(few, number) + measure(many, number) for number in range(ROUNDS)]
    medians = [statistics.median(times) for times in zip(*rounds, strict=True)]
    figures = list(zip(("a page", "one revocation"), medians[:2], medians[2:], strict=True))
    for name, small, large in figures:
        ratio = f"{large / small:.2f} times that with {count // 10:,}"
        print(f"{name}: {large:.1f} ms with {count:,} people, {ratio}")
    if any(large / small > MAX_RATIO for _, small, large in figures):
        sys.exit(f"a ratio is above {MAX_RATIO}")


if __name__ == "__main__":
    main()

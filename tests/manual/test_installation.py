"""Clusters, made in each of the ways of docs/start/by-hand.md."""

import json
import re

import pytest
from manual.machine import eventually

PAGE = "docs/start/by-hand.md"


def voters(machine):
    members = json.loads(machine.run("keystead cluster status --output json"))["Members"]
    return sum(member["Voter"] for member in members)


@pytest.mark.runs(PAGE, "A single node")
def test_a_single_node(configured, text):
    [machine] = configured("kms-0")
    settings = machine.read("/etc/keystead/keystead.toml")
    alone = re.sub(r"^(peers = .*\n|\[cluster\]\n(.+\n)+)", "", settings, flags=re.MULTILINE)
    assert "9471" in settings and "9471" not in alone
    machine.write("/etc/keystead/keystead.toml", alone)
    machine.follow(*text(PAGE, "A single node"))


@pytest.mark.runs(PAGE, "Start three nodes")
@pytest.mark.runs("docs/operate/certificates.md", "Create a CA")
def test_by_hand(cluster):
    assert "alias/first" in cluster[2].run("aws kms list-aliases")


@pytest.mark.runs(PAGE, "Join with a token")
def test_tokens_and_a_secret_without_configuration(configured, text):
    first, second, third = configured("kms-0", "kms-1", "kms-2")
    for machine in (second, third):
        settings = machine.read("/etc/keystead/keystead.toml")
        machine.write(
            "/etc/keystead/keystead.toml", settings.replace("join_secret", "# join_secret")
        )
    first.follow("keystead cluster init --account 111122223333\nkeystead server")
    tokens, secret = text(PAGE, "Join with a token")
    make, rest = tokens.split("\n", 1)
    first.run(make)
    first.copy(second, "/etc/keystead/token")
    second.follow(rest)
    first.copy(third, "/etc/keystead/join.secret", "/etc/keystead/seal.key")
    third.follow(secret)
    eventually(lambda: voters(first) == 3)


@pytest.mark.runs(PAGE, "Automatically, without a first node")
def test_no_first_node(configured, text):
    machines = configured("kms-0", "kms-1", "kms-2")
    secrets, account = text(PAGE, "Automatically, without a first node")
    machines[0].run(secrets)
    for machine in machines:
        if machine is not machines[0]:
            machines[0].copy(machine, "/etc/keystead/join.secret", "/etc/keystead/seal.key")
        settings = machine.read("/etc/keystead/keystead.toml")
        machine.write(
            "/etc/keystead/keystead.toml", settings.replace("[cluster]", "[cluster]\nexpect = 3")
        )
    nodes = [machine.serve("keystead server") for machine in machines]
    for machine, node in zip(machines, nodes, strict=True):
        machine.await_ready(node)
    assert "AWS_ACCESS_KEY_ID" in machines[1].run(account)

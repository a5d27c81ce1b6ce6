"""All bytes between two regions, with the keys of their TLS connections handed over."""

import json
import os
import subprocess
import uuid

import pytest
from support.link import Links
from support.node import OTHER_REGION
from support.regions import await_agreement, connected, replicated
from support.tls_recording import opened, read_keys

HARNESS = os.environ.get("KEYSTEAD_HARNESS")


def name():
    return f"canary-{uuid.uuid4().hex}"


def all_of_a_single_region_key(kms):
    """Makes a single-Region key with a name of its own in everything that it has; returns them."""
    names = [name() for _ in range(5)]
    description, alias, sid, tag, value = names
    key = kms.create_key(
        Description=description, Tags=[{"TagKey": tag, "TagValue": value}]
    )["KeyMetadata"]
    kms.create_alias(AliasName=f"alias/{alias}", TargetKeyId=key["KeyId"])
    policy = json.loads(kms.get_key_policy(KeyId=key["KeyId"])["Policy"])
    policy["Statement"][0]["Sid"] = sid
    kms.put_key_policy(KeyId=key["KeyId"], Policy=json.dumps(policy))
    return [*names, key["KeyId"]]


def materials(node):
    """What a node that is stopped has of key material, by key id."""
    seal = str(node.cluster.folder / "seal.key")
    asked = ["--data", str(node.data), "--seal", seal, "--region", node.cluster.region]
    told = subprocess.run([HARNESS, "materials", *asked], check=False, capture_output=True, text=True)
    assert told.returncode == 0, told.stderr
    lines = [line.split() for line in told.stdout.splitlines() if line]
    return [(key, bytes.fromhex(plain)) for key, plain in lines]


@pytest.mark.skipif(not HARNESS, reason="KEYSTEAD_HARNESS names no program that opens materials")
def test_a_recording_tells_nothing(tmp_path):
    links, log = Links(keep=True), tmp_path / "keys"
    environment = {"SSLKEYLOGFILE": str(log), "KEYSTEAD_TEST_TLS_KEYS": "1"}
    with connected(size=1, ways=links, environment=environment) as both:
        here, there = both.clients()
        private = [name for kms in (here, there) for name in all_of_a_single_region_key(kms)]
        shared = [replicated(here, there, OTHER_REGION) for _ in range(3)]
        for key in shared:
            here.rotate_key_on_demand(KeyId=key)
        await_agreement([here, there], shared)
        here.update_primary_region(KeyId=shared[0], PrimaryRegion=OTHER_REGION)
        await_agreement([here, there], shared)
        cards = [json.loads(cluster.nodes[0].done("region", "card")) for cluster in both.clusters]
        links.cut()
        for cluster in both.clusters:
            cluster.nodes[0].stop()
        found = [one for cluster in both.clusters for one in materials(cluster.nodes[0])]
    assert len({key for key, _ in found} & set(shared)) == 3
    keys = read_keys(log)
    said = [side for link in links.all() for one in link.kept if all(one) for side in opened(one, keys)]
    # It can be read: every statement names both clusters.
    for card in cards:
        assert any(uuid.UUID(card["ClusterId"]).bytes in side for side in said)
    assert sum(map(len, said)) > 10_000
    needles = [one.encode() for one in [*private, *shared]]
    needles += [uuid.UUID(one.removeprefix("mrk-")).bytes for one in [private[5], *shared]]
    needles += [plain[at : at + 16] for _, plain in found for at in range(0, len(plain) - 15, 16)]
    for needle in needles:
        assert not any(needle in side for side in said), needle

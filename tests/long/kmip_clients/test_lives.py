"""All clients that the manual names go through their whole lives together, on one cluster."""

import contextlib
import json
import re

import pytest
from long.kmip_clients.kv_lives import REAL_KV, REPLAYED_KV
from long.kmip_clients.real_lives import REAL, Ceph
from long.kmip_clients.replayed_lives import REPLAYED
from protocols.kmip.kmip_site import done, key_id
from support.archive_sites import lose_site, restore
from support.pages import page_text

KINDS = REPLAYED + REPLAYED_KV + REAL + REAL_KV


def test_the_manual_says_how_each_client_is_tested():
    page = page_text("docs/reference/tested.md")
    rows = re.findall(r"^\| (.+), over (KMIP|KV) \| (real|replayed)", page, re.MULTILINE)
    listed = {(title, protocol): how == "real" for title, protocol, how in rows}
    assert listed == {(kind.title, kind.protocol): kind in REAL + REAL_KV for kind in KINDS}


def check_all_read(lives, stage):
    for life in lives:
        life.read()
    print(f"{len(lives)} clients have their keys after {stage}")


def check_refused(life, cause):
    # Ceph does not pass the cause on.
    with pytest.raises(life.refusal, match=None if isinstance(life, Ceph) else cause):
        life.read()


@pytest.fixture
def lives(balanced, tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield [kind(balanced, tmp_path_factory.mktemp(kind.__name__), stack) for kind in KINDS]


def test_every_client_has_its_keys_from_its_enrolment_to_its_removal(balanced, lives, tmp_path):
    cluster = balanced.cluster
    for life in lives:
        life.enrol()
        life.begin()
    for node in cluster.nodes:
        node.restart()
    cluster.await_leader()
    check_all_read(lives, "a restart")

    for life in lives:
        balanced.node.client().rotate_key_on_demand(KeyId=key_id(balanced.node, life.alias))
        life.rotate()
    check_all_read(lives, "a rotation")

    balanced.lose_leader()
    for life in lives:
        life.rotate()
    check_all_read(lives, "a rotation without the leader")

    old = json.loads(done(balanced.node, "kmip", "list", "--json"))["Certificates"]
    for life in lives:
        life.renew()
    for certificate in old:
        done(balanced.node, "kmip", "remove", certificate["Fingerprint"], "--yes")
    check_all_read(lives, "a renewal")

    balanced.node.done("backup", "create", tmp_path / "backup")
    restore(lose_site(cluster), tmp_path / "backup")
    check_all_read(lives, "a restore")

    for life in lives:
        balanced.disable(life.alias)
        check_refused(life, "disabled")
        balanced.node.client().enable_key(KeyId=key_id(balanced.node, life.alias))
        life.remove()
        check_refused(life, life.cause_after_removal)

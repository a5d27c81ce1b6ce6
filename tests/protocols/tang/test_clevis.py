"""Debian's Clevis binds and opens LUKS2 images through the gateway."""

import json

from protocols.tang.tang_site import Disk, decode, enrol, gateway_of, key_id, keys_of, tang
from support.audit_trail import output
from support.cluster import running


def test_one_machine_is_locked_out_also_without_the_leader(tmp_path):
    with running() as cluster:
        leader = cluster.await_leader()
        node, other = cluster.others(leader)
        with gateway_of([leader, node, other], tmp_path) as gateway:
            stolen, kept = (
                Disk(tmp_path / name).format().bind(enrol(node, gateway, name).command)
                for name in ("stolen", "kept")
            )
            assert stolen.opens() and kept.opens()
            leader.kill()
            cluster.await_leader()
            assert stolen.opens()
            late = enrol(node, gateway, "late")
            assert Disk(tmp_path / "late").format().bind(late.command).opens()

            key = key_id(node, "alias/tang/stolen")
            other.client().disable_key(KeyId=key)
            assert not stolen.opens() and kept.opens()
            other.client().enable_key(KeyId=key)
            assert stolen.opens()


def test_clevis_reports_a_rotation_and_binds_again(node, machine, tmp_path):
    disk = Disk(tmp_path / "disk").format().bind(machine.command)
    assert disk.clevis("report -q").returncode == 0
    output(tang(node, "rotate", machine.name))
    report = disk.clevis("report -q")
    assert report.returncode == 1 and "probably rotated" in report.stdout
    assert disk.opens()

    output(disk.clevis("regen -q"))
    assert disk.clevis("report -q").returncode == 0
    older = [key for key in keys_of(node, machine.name) if not key["Advertised"]]
    assert [key["Role"] for key in older] == ["exchange", "signing"]
    for key in older:
        node.client().disable_key(KeyId=key["KeyId"])
    assert disk.opens() and machine.unlock() == 403


def test_a_key_that_was_trusted_signs_its_successor(node, machine, tmp_path):
    old = machine.server.advertised("verify")
    trusted = json.loads(machine.command.split("'")[1])["thp"]
    output(tang(node, "rotate", machine.name))
    signed = machine.server.request("GET", f"/adv/{trusted}").json()
    new = machine.server.advertised("verify")
    assert new != old and new in json.loads(decode(signed["payload"]))["keys"]
    keys = json.dumps({"keys": [old, new]})
    Disk(tmp_path / "disk").run(f"jose jws ver --all -i '{json.dumps(signed)}' -k - <<<'{keys}'")
    assert machine.server.request("GET", f"/adv/{machine.key}").status == 404

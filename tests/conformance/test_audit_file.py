"""The audit file has the right records, even if it is moved away, removed or cut off."""

import contextlib
import json
import signal
import subprocess

import pytest
from expect import refused
from node import eventually, serving

CALLS = 20


def lines(path):
    return path.read_text().splitlines()


def request_ids(path):
    return [json.loads(line)["requestID"] for line in lines(path)]


def ask(kms):
    """Makes calls; returns their ids."""
    asked = [kms.list_keys() for _ in range(CALLS)]
    return [answer["ResponseMetadata"]["RequestId"] for answer in asked]


@pytest.mark.parametrize("member", ["KeySpec", "CustomerMasterKeySpec"])
def test_create_key_records_the_spec_under_either_name(tmp_path, member):
    with serving(tmp_path) as server:
        answer = server.client().create_key(KeyUsage="SIGN_VERIFY", **{member: "ECC_NIST_P256"})
        request_id = answer["ResponseMetadata"]["RequestId"]
        [record] = [line for line in lines(tmp_path / "audit.json") if request_id in line]
        assert json.loads(record)["requestParameters"]["keySpec"] == "ECC_NIST_P256"


def test_a_file_that_is_rotated(tmp_path):
    with serving(tmp_path) as server:
        kms, trail = server.client(), tmp_path / "audit.json"
        first = ask(kms)
        old = trail.rename(tmp_path / "audit.1")
        second = ask(kms)
        assert request_ids(old)[-CALLS:] == first
        assert request_ids(trail) == second
        trail.unlink()
        third = ask(kms)
        assert request_ids(trail) == third
        server.process.send_signal(signal.SIGHUP)
        eventually(lambda: "SIGHUP" in server.output(), 10, server.output)
        fourth = ask(kms)
        assert request_ids(trail) == third + fourth


@contextlib.contextmanager
def small_disk(folder):
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "keystead-test", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", folder], check=True)


@pytest.mark.root
def test_a_full_disk(tmp_path):
    """What cannot be written is not answered. With space again, each has its line."""
    disk = tmp_path / "disk"
    trail = disk / "audit.json"
    with small_disk(disk), serving(tmp_path, {"audit": {"path": str(trail)}}) as server:
        kms, told = server.client(), []
        filling = disk / "filling"
        filling.write_bytes(bytes(32 << 10))
        with refused("KMSInternalException", status=500):
            while True:
                told.append(kms.list_keys()["ResponseMetadata"]["RequestId"])
        with refused("KMSInternalException", status=500):
            kms.list_keys()
        assert not server.is_ready
        filling.unlink()
        assert server.is_ready
        told += ask(kms)
        whole = []
        for line in lines(trail):
            with contextlib.suppress(json.JSONDecodeError):
                whole.append(json.loads(line)["requestID"])
        assert len(lines(trail)) - len(whole) <= 1
        assert whole[-len(told) :] == told

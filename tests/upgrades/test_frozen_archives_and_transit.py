"""The releases' archives of changes, usage counts and transit data work in every later version."""

import base64
import json

import pytest
import urllib3
from data.additions import MESSAGE
from support.audit_answers import FAKETIME, shifted
from support.audit_trail import keystead, parse_lines
from support.node import clean_environment
from upgrades.frozen import ARCHIVES, Found, has, outlives_a_restore

pytestmark = pytest.mark.core

# Earlier releases had none of these.
WITHOUT = ("e3eb8a6.tar.gz", "74d126e.tar.gz", "afd3e0a.tar.gz")
PATHS = [path for path in ARCHIVES if path.name not in WITHOUT]
assert PATHS, "the frozen data is missing"
DATA = base64.b64encode(MESSAGE).decode()


@pytest.fixture(params=PATHS, ids=lambda path: path.name)
def today(request, tmp_path):
    found = Found(request.param, tmp_path)
    found.server.settings["transit"] = {"account": found.expected["account"]}
    found.server.configure()
    yield found
    found.end()


@pytest.fixture
def then(today, clock):
    """Runs at the time when the data was written: later, keys are deleted and counts expire."""
    today.server.environment["KEYSTEAD_TEST_CLOCK_OFFSET"] = str(clock.file)
    clock.set(today.ago)
    return today


def post(found, route, body):
    """Calls the transit API with the lasting token."""
    headers = {"X-Vault-Token": found.expected["transit"]["token"]}
    url = f"{found.server.endpoint}/v1/transit/{route}"
    return urllib3.request("POST", url, json=body, headers=headers)


def transit(found, route, body):
    reply = post(found, route, body)
    assert reply.status == 200, (route, reply.data)
    return reply.json()["data"]


def check_transit(found):
    for name, items in found.expected["transit"]["ciphertexts"].items():
        for item in items:
            renewed = {"ciphertext": transit(found, f"rewrap/{name}", item)["ciphertext"]}
            for body in item, item | renewed:
                assert transit(found, f"decrypt/{name}", body)["plaintext"] == DATA
    for name, signature in found.expected["transit"]["signatures"].items():
        for data, is_valid in (DATA, True), ("b3RoZXI=", False):
            verdict = transit(found, f"verify/{name}", signature | {"input": data})
            assert verdict["valid"] == is_valid


def test_the_lasting_token_opens_our_ciphertexts_and_vaults_until_its_access_key_ends(today):
    today.start()
    check_transit(today)
    access_key = today.expected["callers"]["gateway"]["AWS_ACCESS_KEY_ID"]
    today.client(service="iam").delete_access_key(UserName="gateway", AccessKeyId=access_key)
    assert post(today, "encrypt/own", {"plaintext": DATA}).status == 403
    today.stop()


def test_the_archive_is_restored_across_the_rotation_of_the_root_key(then):
    then.restore("archive")
    then.check(outlives_a_restore)
    check_transit(then)
    records = parse_lines((then.folder / "auditor/records.jsonl").read_text())
    grants = [record for record in records if record["eventName"] == "CreateGrant"]
    # The command also reports a gap, because only the records of changes return.
    exported = then.server.run("audit", "export", "--operation", "CreateGrant")
    assert grants and parse_lines(exported.stdout) == grants, exported.stderr
    then.stop()


def test_the_archive_is_restored_to_a_time_before_that_rotation(today):
    before = today.expected["before_root_rotation"]
    today.restore("archive", "--until", before["time"])
    assert today.client().list_keys()["Keys"] == before["keys"]
    check_transit(today)
    today.stop()


def test_a_node_continues_the_strict_archive(then):
    (scheduled := then.folder / "scheduled").mkdir()
    places = {"folder": str(scheduled), "archive_to": [str(then.folder / "archive")]}
    then.server.settings["backup"] = places | {"archive": True, "archive_before_use": True}
    then.server.configure()
    then.start()
    key = then.client().create_key()["KeyMetadata"]["KeyId"]
    blob = then.client().encrypt(KeyId=key, Plaintext=MESSAGE)["CiphertextBlob"]
    then.server.process.kill()
    then.server.process.wait()
    # With no new base, the restore needs the segments of both programs.
    assert len(list(then.folder.glob("archive/*/bases/*"))) == 1
    then.restore("archive")
    assert then.client().decrypt(CiphertextBlob=blob)["Plaintext"] == MESSAGE
    then.stop()


@pytest.mark.skipif(FAKETIME is None, reason="libfaketime is not installed")
@pytest.mark.parametrize("source", ["data", "backup.keystead", "archive"])
def test_the_uses_of_a_key_are_counted_as_they_were(then, source):
    """After a restore, the records of the requests are gone, and only the counts can answer."""
    if source == "data":
        then.start()
    else:
        then.restore(source)
    usage = then.expected["usage"]
    variables = then.server.exports | then.expected["callers"]["root"]
    variables |= {"AWS_REGION": then.expected["region"]} | shifted(int(then.ago.total_seconds()))
    command = "key", "usage", usage["key"], "--output", "json"
    done = keystead(*command, env=clean_environment(**variables))
    # A restored cluster reports a gap, because it cannot know the last calls before the loss.
    assert done.returncode == (0 if source == "data" else 1), done.stderr
    rows = json.loads(done.stdout)["Usage"]
    assert sorted((row["Uses"], row["Failed"]) for row in rows) == [(3, 3), (6, 0)]
    assert has(rows, usage["rows"])
    then.stop()

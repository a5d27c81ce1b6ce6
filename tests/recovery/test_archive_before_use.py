"""With the strict setting, new key material serves no request until a place has it."""

import contextlib
import json
import os
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError
from support import regions
from support.archive_sites import (
    PATIENCE_SECONDS,
    archiving,
    await_archived,
    encrypt,
    lose_site,
    new_key,
    opens,
    outage,
    restore,
    schedule,
    settings,
)
from support.bucket import NAME, bucket
from support.importing import import_material, make_material, new_external_key
from support.node import eventually, features
from support.sealing import away

pytestmark = pytest.mark.core

LATER = timedelta(days=91)


@contextlib.contextmanager
def retryable(words):
    with pytest.raises(ClientError, match=f"DependencyTimeoutException.*{words}") as caught:
        yield
    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 500


def material_in_use(kms, key):
    return kms.generate_data_key(KeyId=key, KeySpec="AES_256")["KeyMaterialId"]


def await_withheld(node, count):
    eventually(
        lambda: schedule(node)["WithheldMaterials"] == count, PATIENCE_SECONDS, node.last_words
    )


def test_an_outage_stops_only_new_material(tmp_path, monkeypatch):
    if "test-clock" not in features():
        pytest.skip("needs a program with the feature test-clock")
    clock = tmp_path / "clock"
    environment = {"KEYSTEAD_TEST_CLOCK": str(clock)}
    with archiving(tmp_path, environment=environment, archive_before_use=True) as cluster:
        kms = cluster.nodes[0].client()
        key, doomed, external = new_key(kms), new_key(kms), new_external_key(kms)
        kms.enable_key_rotation(KeyId=key, RotationPeriodInDays=90)
        first = material_in_use(kms, key)
        with outage(cluster):
            kms.schedule_key_deletion(KeyId=doomed)
            assert "the changes after" in schedule(cluster.nodes[0])["LostWithSite"]
            with retryable("changed nothing"):
                import_material(kms, external, make_material("SYMMETRIC_DEFAULT"))
            with retryable("changed nothing"):
                kms.create_key()
            with retryable("changed nothing"):
                kms.rotate_key_on_demand(KeyId=key)
            with retryable("changed nothing"):
                kms.describe_key(KeyId="alias/aws/s3")
            clock.write_text(str(int(LATER.total_seconds())))
            monkeypatch.setattr(
                "botocore.auth.get_current_datetime", lambda: datetime.now(UTC) + LATER
            )
            eventually(lambda: len(kms.list_keys()["Keys"]) == 2, PATIENCE_SECONDS, kms.list_keys)
            assert kms.list_key_rotations(KeyId=key)["Rotations"] == []
            assert material_in_use(kms, key) == first
        eventually(lambda: material_in_use(kms, key) != first, PATIENCE_SECONDS, cluster.describe)
        blobs = encrypt(kms, key), encrypt(kms, new_key(kms))
        kms = restore(lose_site(cluster), cluster.place)
        assert all(opens(kms, blob) for blob in blobs)


def test_material_waits_on_a_member_without_the_setting_and_across_its_restart(tmp_path):
    with archiving(tmp_path, size=3, archive_before_use=True) as cluster:
        strict, _, plain = cluster.nodes
        plain.own = {"backup": {"archive": False, "archive_before_use": False}}
        plain.configure().restart().lead()
        kms = plain.client(retries={"total_max_attempts": 2, "mode": "standard"})
        key = new_key(kms)
        first = material_in_use(kms, key)
        with away(cluster.place):
            # The second attempt gets the result of the first, and must wait, too.
            with retryable("The change was made"):
                kms.rotate_key_on_demand(KeyId=key)
            await_withheld(strict, 1)
            plain.restart()
            assert {material_in_use(node.client(), key) for node in cluster.nodes} == {first}
        await_withheld(strict, 0)
        assert material_in_use(kms, key) != first

        with away(cluster.place):
            answers = []
            kms.meta.events.register(
                "response-received.kms.CreateKey",
                lambda response_dict, **_: answers.append(json.loads(response_dict["body"])),
            )
            with retryable("The change was made"):
                kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")
            [new] = {one["KeyId"] for one in kms.list_keys()["Keys"]} - {key}
            assert [answer["keysteadOutcome"] for answer in answers] == ["DONE", "DONE"]
            assert new in answers[0]["message"]
            with retryable("not in the archive yet"):
                kms.get_public_key(KeyId=new)
            for node in cluster.others(plain):
                node.own = plain.own
                node.configure().restart()
            await_withheld(plain, 0)
            assert kms.get_public_key(KeyId=new)["PublicKey"]


def stored_files(folder):
    """Leaves out the files of a backup's rehearsal, which can outlive its killed node."""
    paths = (os.path.join(parent, name) for parent, _, names in os.walk(folder) for name in names)
    return {path for path in paths if ".rehearsal/" not in path}


def test_a_drill_creates_keys_and_stores_nothing(tmp_path):
    credentials = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage"}
    with (
        bucket(tmp_path / "bucket") as storage,
        archiving(tmp_path, environment=credentials, archive_before_use=True) as cluster,
    ):
        node = lose_site(cluster)
        delivery = {"deliver_to": f"s3://{NAME}", "s3_endpoint": storage.endpoint, "s3_region": "a"}
        node.own = {"audit": delivery}
        before = stored_files(tmp_path)
        kms = restore(node.configure(), cluster.place, "--drill")
        assert opens(kms, encrypt(kms, new_key(kms)))
        # Any other node delivers its audit records when it stops.
        assert node.stop() == 0
        assert stored_files(tmp_path) == before
        assert node.output().count("this cluster is a drill") == 1
        assert "not delivered" not in node.output()


def test_a_replica_waits_for_the_archive_of_its_region(tmp_path):
    with regions.connected(size=1) as both:
        _, cluster = both.clusters
        [node], cluster.place = cluster.nodes, tmp_path / "place"
        cluster.place.mkdir()
        node.own = settings(tmp_path, cluster.place, archive_before_use=True)
        await_archived(node.configure().restart())
        here, there = both.clients(0)
        new_key(there)
        with outage(cluster):
            key = regions.replicated(here, there, cluster.region)
            with retryable("not in the archive yet"):
                encrypt(there, key)
        await_withheld(node, 0)
        assert opens(here, encrypt(there, key))

        first = material_in_use(here, key)
        with outage(cluster):
            here.rotate_key_on_demand(KeyId=key)
            eventually(lambda: material_in_use(here, key) != first, 60, node.last_words)
            assert opens(there, encrypt(here, key)) and material_in_use(there, key) == first

"""The archive and the audit trail in a real MinIO: hidden versions, credentials and CAs."""

import contextlib
import gzip
import os

import pytest
from recovery.minio_server import minio
from support.archive_sites import await_archived, encrypt, lose_site, new_key, opens, settings
from support.certificates import Authority
from support.cluster import running
from support.node import eventually
from support.object_store import BUCKET

KEYS_PER_PAGE = 1000
IS_LONG_RUN = "KEYSTEAD_SITE_LOSSES" in os.environ


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with minio(tmp_path_factory.mktemp("minio")) as store:
        yield store


@contextlib.contextmanager
def archiving(store, folder, ca_variable="SSL_CERT_FILE"):
    """One node, whose archive and audit trail are below the name of `folder` in the bucket."""
    place = f"s3://{BUCKET}/{folder.name}"
    own = settings(folder, place, s3_endpoint=store.endpoint)
    own["audit"] = {"deliver_to": place, "s3_endpoint": store.endpoint, "deliver_every": "1s"}
    environment = {
        "AWS_SHARED_CREDENTIALS_FILE": str(store.credentials_file),
        ca_variable: str(store.ca_file),
    }
    with running(own, environment, size=1) as cluster:
        cluster.place = place
        await_archived(cluster.nodes[0])
        yield cluster


def fill_first_page(store, folder):
    """Adds drafts that push all segments to the second page of a listing."""
    for number in range(KEYS_PER_PAGE):
        store.s3.put_object(Bucket=BUCKET, Key=f"{folder}/-{number}.part", Body=b"")
    assert store.s3.list_object_versions(Bucket=BUCKET, Prefix=folder)["IsTruncated"]


def test_a_restore_reads_the_segments_that_delete_markers_hide(store, tmp_path):
    def segments():
        return {key for key in store.keys(f"{tmp_path.name}/") if key.endswith(".segment")}

    with archiving(store, tmp_path) as cluster:
        [node] = cluster.nodes
        kms = node.client()
        earlier = segments()
        blobs = []
        for _ in range(3):
            blobs.append(encrypt(kms, new_key(kms)))
            await_archived(node)
        lose_site(cluster)
        last = sorted(segments() - earlier)
        store.s3.put_object(Bucket=BUCKET, Key=last[0], Body=b"overwritten")
        for key in last:
            assert store.s3.delete_object(Bucket=BUCKET, Key=key)["DeleteMarker"]
        if IS_LONG_RUN:
            fill_first_page(store, last[0].rpartition("/")[0])

        done = node.run("backup", "restore", cluster.place, "--yes")
        assert done.returncode == 0, done.stderr
        kms = node.start().client()
        assert all(opens(kms, blob) for blob in blobs)
        assert "Delete markers hide" in done.stdout + done.stderr


def test_a_node_reads_a_renewed_credentials_file(store, tmp_path):
    def is_delivered(key):
        names = store.keys(f"{tmp_path.name}/AWSLogs/")
        files = (store.s3.get_object(Bucket=BUCKET, Key=name)["Body"].read() for name in names)
        return any(key.encode() in gzip.decompress(file) for file in files)

    def create_key_and_await_store():
        key = new_key(node.client())
        await_archived(node)
        eventually(lambda: is_delivered(key), 60, node.last_words)

    with archiving(store, tmp_path) as cluster:
        [node] = cluster.nodes
        create_key_and_await_store()
        store.close()
        store.start("second")
        create_key_and_await_store()


def test_aws_ca_bundle_adds_to_the_trusted_cas(store, tmp_path):
    bundle = tmp_path / "bundle.pem"
    with archiving(store, tmp_path, "AWS_CA_BUNDLE") as cluster:

        def verify(**more):
            arguments = ("backup", "verify", cluster.place)
            return cluster.nodes[0].run(*arguments, AWS_CA_BUNDLE=str(bundle), **more)

        invalid = b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
        for contents in (None, b"", invalid, Authority("unrelated").pem):
            if contents is not None:
                bundle.write_bytes(contents)
            done = verify(SSL_CERT_FILE=str(store.ca_file))
            assert done.returncode == 0, done.stderr
        done = verify()
        assert done.returncode != 0
        assert "UnknownIssuer" in done.stderr and "AWS_CA_BUNDLE" in done.stderr, done.stderr

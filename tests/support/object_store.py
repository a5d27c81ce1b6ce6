"""A SeaweedFS with a bucket under Object Lock, and clusters that write their archives there."""

import contextlib
import uuid

from botocore.exceptions import ClientError
from support.archive_sites import await_archived, settings
from support.cluster import running
from support.node import eventually
from support.seaweed import Seaweed
from support.tools import tool

BUCKET = "archive"
WRITER = ("writer", "writer-secret")
CREDENTIALS = dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), WRITER, strict=True))
LOCK = {
    "ObjectLockEnabled": "Enabled",
    "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}},
}


@contextlib.contextmanager
def seaweed(folder):
    with contextlib.closing(Seaweed(tool("seaweedfs"), folder)) as store:
        store.admit({WRITER: [f"{right}:{BUCKET}" for right in ("Read", "Write", "List")]})
        store.start_storage()
        store.start_gateway()
        store.s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        store.s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=LOCK)
        await_writable(store)
        yield store


def await_writable(store):
    def is_writable():
        with contextlib.suppress(ClientError):
            return store.s3.put_object(Bucket=BUCKET, Key="warm", Body=b"x")

    eventually(is_writable, 120, (store.folder / "weed.log").read_text)


@contextlib.contextmanager
def archiving(store, folder, size=3, **more):
    """A cluster whose archive is at `cluster.place`, under `cluster.prefix`."""
    prefix = uuid.uuid4().hex
    place = f"s3://{BUCKET}/{prefix}"
    own = settings(folder / prefix, place, s3_endpoint=store.endpoint, **more)
    with running(own, CREDENTIALS, size=size) as cluster:
        cluster.place, cluster.prefix = place, prefix
        if own["backup"]["archive"]:
            await_archived(cluster.nodes[0])
        yield cluster


def versions(store, cluster):
    """The key of each version that was ever written into the cluster's archives."""
    listing = store.s3.get_paginator("list_object_versions")
    pages = listing.paginate(Bucket=BUCKET, Prefix=f"{cluster.prefix}/")
    keys = [version["Key"] for page in pages for version in page.get("Versions", [])]
    return [key for key in keys if "/archive-" in key]

"""A node with every feature that has a task of its own."""

import contextlib

from key_stores.test_story_hsm_store import ENTRY, Tokens, new_store
from protocols.kmip.kmip_site import listening
from support import archive_sites, regions
from support.bucket import NAME, bucket
from support.cluster import running
from support.node import OTHER_REGION

STORAGE_CREDENTIALS = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage"}


@contextlib.contextmanager
def busy_node(folder, faults):
    """The only member of its cluster, with an archive, KMIP, an HSM and a connected Region."""
    place = folder / "place"
    place.mkdir()
    environment = faults.environment | STORAGE_CREDENTIALS | Tokens(folder).environment
    with bucket(folder / "bucket") as storage:
        settings = archive_sites.settings(folder, place) | {
            "audit": {"deliver_to": f"s3://{NAME}/trail", "s3_endpoint": storage.endpoint},
            "hsm": [ENTRY],
        }
        with running(settings, environment, within=listening, size=1) as cluster:
            with running(region=OTHER_REGION, size=1) as other:
                regions.add(cluster, other)
            [node] = cluster.nodes
            node.store = new_store(node.client()).connect()
            archive_sites.await_archived(node)
            yield node

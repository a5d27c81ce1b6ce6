"""Clusters with an archive, the loss of their site, and the way back."""

import contextlib
import json
import shutil

from support.cluster import Member, running
from support.node import eventually
from support.sealing import away

PATIENCE_SECONDS = 60
PLAINTEXT = b"secret"


def settings(folder, place, **more):
    backup = {"folder": str(folder / "backups"), "copy_to": [str(place)], "archive": True}
    return {"backup": backup | more}


@contextlib.contextmanager
def archiving(folder, size=1, environment=None, **more):
    """A cluster whose archive is in the directory `cluster.place`."""
    place = folder / "place"
    place.mkdir()
    with running(settings(folder, place, **more), environment, size=size) as cluster:
        cluster.place = place
        await_archived(cluster.nodes[0])
        yield cluster


def schedule(node):
    return json.loads(node.done("backup", "schedule", "--output", "json"))


def until(node, holds):
    """Waits until it holds for the status of the node's only place."""
    eventually(
        lambda: holds(schedule(node)["Archives"][0]), PATIENCE_SECONDS, lambda: schedule(node)
    )


def await_archived(node):
    def is_written(place):
        return not any(failure.startswith("segments") for failure in place["Failures"])

    until(node, lambda place: place["UnarchivedEntries"] == 0 and is_written(place))


@contextlib.contextmanager
def outage(cluster):
    with away(cluster.place):
        yield
    for node in cluster.running:
        await_archived(node)


def segments(place):
    return sorted(place.glob("archive-*/segments/*/*.segment"))


def new_key(kms):
    return kms.create_key()["KeyMetadata"]["KeyId"]


def encrypt(kms, key):
    return kms.encrypt(KeyId=key, Plaintext=PLAINTEXT)["CiphertextBlob"]


def opens(kms, blob):
    return kms.decrypt(CiphertextBlob=blob)["Plaintext"] == PLAINTEXT


def lose_site(cluster):
    """Leaves only the seal and the configuration, and returns the first node."""
    for node in cluster.running:
        node.process.kill()
    for node in cluster.nodes:
        node.process.wait()
        shutil.rmtree(node.folder)
        node.configure()
    shutil.rmtree(cluster.settings["backup"]["folder"], ignore_errors=True)
    return cluster.nodes[0]


def spare_machine(cluster):
    """Returns an empty node with the cluster's storage locations, which knows no member."""
    node = cluster.add(len(cluster.nodes) + 1, {"cluster": {"seeds": []}})
    return node.configure()


def survey(node):
    return json.loads(node.done("recover", "--plan", "--output", "json"))


def history_of_timeline(found, timeline):
    histories = [one for one in found["Histories"] if one["Incarnation"] == timeline]
    return max(histories, key=lambda one: one["Index"])["Name"]


def without_waiting(node: Member, options: tuple[object, ...]) -> tuple[object, ...]:
    """Saves the ten seconds in which a command waits for an original that the test has stopped."""
    if node.program or node.cluster.running or "--drill" in options:
        return options
    return (*options, "--replace-original")


def restore(node, source, *how):
    """Returns a client of the restored node."""
    node.done("backup", "restore", source, "--yes", *without_waiting(node, how))
    return node.start().client()


def refusal(node, source, *how):
    done = node.run("backup", "restore", source, "--yes", *without_waiting(node, how))
    assert done.returncode == 1 and not (node.data / "db").exists(), done.stdout
    return done.stderr

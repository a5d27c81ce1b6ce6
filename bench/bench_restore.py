"""How long the restore of a week takes from a distant bucket; `scripts/bench restore` runs it."""

import argparse
import datetime
import json
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import slow_bucket
from support import archive_sites
from support.node import binary, clean_environment

DAYS = 7
DELAY_SECONDS = 0.03
MAX_SECONDS = 60
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench"}


def add_base(node, archive):
    """A base is an ordinary backup. The node itself would write the next one only tomorrow."""
    draft = node.folder / "base"
    node.done("backup", "create", draft)
    about = json.loads(node.done("backup", "verify", draft, "--output", "json"))
    milliseconds = round(datetime.datetime.fromisoformat(about["Time"]).timestamp() * 1000)
    shutil.move(draft, archive / f"bases/{about['Index']:020}-{milliseconds}-{1:016x}.backup")


def move_segments(place, target):
    """The node lists its directory for each segment, which is faster with few files."""
    for file in archive_sites.segments(place)[:-10]:
        moved = target / file.relative_to(place)
        moved.parent.mkdir(parents=True, exist_ok=True)
        file.rename(moved)


def write_week(cluster, target, segments):
    """With `archive_before_use`, each new key has a segment of its own. Returns the keys."""
    [node] = cluster.nodes
    [archive] = cluster.place.glob("archive-*")
    # The node's first test must not miss the segments that are moved.
    archive_sites.until(node, lambda place: place["RestoredAgeSeconds"] is not None)
    (target / archive.name / "bases").mkdir(parents=True)
    midnights = {segments * day // DAYS for day in range(1, DAYS)}
    kms = node.client(retries={"total_max_attempts": 5})
    keys = set()
    for number in range(segments):
        if number in midnights:
            add_base(node, target / archive.name)
        if number % 50 == 0:
            move_segments(cluster.place, target)
        keys.add(archive_sites.new_key(kms))
    archive_sites.lose_site(cluster)
    shutil.copytree(archive, target / archive.name, dirs_exist_ok=True)
    shutil.rmtree(cluster.place)
    return keys


def restore_week(cluster, folder, keys):
    """Prints the figure, and returns the seconds."""
    node = archive_sites.lose_site(cluster)
    place = f"s3://{slow_bucket.NAME}"
    with slow_bucket.serving(folder, DELAY_SECONDS) as bucket:
        node.own = {"backup": {"copy_to": [place], "s3_endpoint": bucket.endpoint}}
        node.configure()
        command = binary(), "backup", "restore", place, "--yes", "--config", node.configuration
        command += ("--replace-original",)
        began = time.monotonic()
        subprocess.run(command, env=clean_environment(**CREDENTIALS), stdout=sys.stderr, check=True)
        seconds = time.monotonic() - began
    node.own = {"backup": {"copy_to": [], "archive": False, "archive_before_use": False}}
    pages = node.configure().start().client().get_paginator("list_keys").paginate(Limit=1000)
    assert {key["KeyId"] for page in pages for key in page["Keys"]} == keys
    node.stop()
    segments = len(archive_sites.segments(folder))
    print(f"{segments:,} segments in {seconds:.1f} s, with {len(bucket.requests):,} requests")
    return seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--segments", type=int, default=10_000)
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as name,
        archive_sites.archiving(Path(name), archive_before_use=True) as cluster,
    ):
        week = Path(name) / "week"
        keys = write_week(cluster, week, arguments.segments)
        return 0 if restore_week(cluster, week, keys) <= MAX_SECONDS else 1


if __name__ == "__main__":
    sys.exit(main())

"""After how many log entries nodes make a snapshot."""

import os

from support.node import features

REAL = 50_000
# Fewer than that, where the program lets a test say so: the way is the same.
SNAPSHOT_EVERY = (
    int(os.environ.get("KEYSTEAD_SNAPSHOT_EVERY", "2000")) if "test-clock" in features() else REAL
)
# The variables that say it to a node.
SNAPSHOTS = {"KEYSTEAD_TEST_SNAPSHOT_EVERY": str(SNAPSHOT_EVERY)}

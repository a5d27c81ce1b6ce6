"""With seal.copied_from, a seal file counts only while its original would open the node."""

import secrets

import pytest
from support.node import eventually
from support.sealing import initialise, unformed

PATIENCE_SECONDS = 30


@pytest.mark.slow
def test_the_original_is_watched(tmp_path):
    with unformed({"seal": {"copied_from": str(tmp_path)}}, size=1) as cluster:
        [node] = cluster.nodes

        def await_seals(count):
            def is_reported():
                return node.metric("keystead_automatic_seals") == count

            eventually(is_reported, PATIENCE_SECONDS, node.last_words)

        initialise(node)
        original, key = tmp_path / "seal.key", (cluster.folder / "seal.key").read_bytes()
        node.start()
        for wrong in (secrets.token_bytes(32), key + b"\n"):
            original.write_bytes(key)
            await_seals(1)
            original.write_bytes(wrong)
            await_seals(0)
        assert "no automatic seal can be used any more" in node.output() and node.is_ready

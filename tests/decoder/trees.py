"""This module follows "Trees" in docs/audit/audit-verification.md, and RFC 9162."""

import hashlib

from decoder import constants
from decoder.errors import RefusedError


def compute_root(record: bytes, index: int, size: int, path: list[bytes]) -> bytes:
    """Computes the root hash from an inclusion proof, as in section 2.1.3.2 of RFC 9162."""
    if index >= size:
        raise RefusedError("the index is outside the tree")
    position = index
    last_position = size - 1
    node = hashlib.sha256(constants.LEAF_PREFIX + record).digest()
    for sibling in path:
        if last_position == 0:
            raise RefusedError("the proof has too many hashes")
        if position % 2 == 1 or position == last_position:
            node = _inner_node(sibling, node)
            # The last node of a level rises unchanged until it has a sibling on its left.
            while position % 2 == 0 and position != 0:
                position //= 2
                last_position //= 2
        else:
            node = _inner_node(node, sibling)
        position //= 2
        last_position //= 2
    if last_position != 0:
        raise RefusedError("the proof has too few hashes")
    return node


def _inner_node(left: bytes, right: bytes) -> bytes:
    return hashlib.sha256(constants.INNER_NODE_PREFIX + left + right).digest()

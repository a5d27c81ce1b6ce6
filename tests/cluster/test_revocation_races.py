"""Uses of keys race with their revocation, while the leader changes again and again."""

import pytest
from support.tools import check_with_harness

pytestmark = pytest.mark.alone


def test_no_use_succeeds_after_the_acknowledgement():
    check_with_harness("revocation", "--races=400")

"""Three nodes under load are killed, paused and cut off for a minute."""

import pytest
from support.tools import check_with_harness

pytestmark = pytest.mark.alone


def test_nothing_that_was_acknowledged_is_lost():
    check_with_harness("chaos", "--minutes=1")

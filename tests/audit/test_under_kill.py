"""A node is killed at random under load."""

import pytest
from support.tools import check_with_harness

pytestmark = pytest.mark.core


def test_every_reply_has_its_record_and_no_record_has_a_secret():
    check_with_harness("audit-under-kill", "--requests=15000")

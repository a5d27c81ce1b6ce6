"""The first reply to each of 1,000 calls of CreateKey is lost."""

import pytest
from support.tools import check_with_harness

pytestmark = pytest.mark.core


def test_each_repeated_call_makes_one_key():
    check_with_harness("retries")

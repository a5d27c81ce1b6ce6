"""Project Wycheproof's vectors with imported keys, over the wire."""

from support.plugins.sample import seed
from support.tools import check_with_harness


def test_a_sample_of_the_keys():
    check_with_harness("wycheproof", "--keys=15", f"--seed={seed()}")

"""The two builds that `scripts/long fips` names. The program under test is the FIPS build."""

import os
import pathlib

from support.node import binary, fips_module

FIPS = binary()
ORDINARY = pathlib.Path(os.environ["KEYSTEAD_ORDINARY_BIN"])
assert fips_module(FIPS) and not fips_module(ORDINARY)

"""What the tests of the scripts share."""

import pytest
from scripts.clones import Clone


@pytest.fixture
def clone(tmp_path):
    return Clone(tmp_path)

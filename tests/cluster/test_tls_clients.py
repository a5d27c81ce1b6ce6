"""A client connects on all days, or `prepare` names it. `scripts/long tls-clients` tries more."""

import shutil

import pytest
from cluster import tls_clients
from cluster.machine_clock import needs_libfaketime

pytestmark = needs_libfaketime


@pytest.mark.skipif(not shutil.which("gnutls-cli"), reason="gnutls-cli is not installed")
def test_a_machine_without_a_name_keeps_its_clients():
    tls_clients.check(tls_clients.WITHOUT_COMPILER, "address", [])

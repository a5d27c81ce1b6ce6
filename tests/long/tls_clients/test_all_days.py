"""Seven TLS libraries try each chain on day 1, after a renewal, and after a CA's successor."""

import pytest
from cluster import tls_clients

RISKS = "--risk-forged-names", "--risk-forged-addresses"


@pytest.fixture(scope="module")
def clients(tmp_path_factory):
    compiled = tls_clients.compile_clients(tmp_path_factory.mktemp("clients"))
    return tls_clients.WITHOUT_COMPILER | compiled


@pytest.mark.parametrize("options", [(), RISKS[:1], RISKS[1:], RISKS], ids=" ".join)
@pytest.mark.parametrize("layout", tls_clients.LAYOUTS)
def test_a_client_connects_on_all_days_or_was_named(clients, layout, options):
    tls_clients.check(clients, layout, options)

import pytest
from protocols.pkcs11.conformance.library import compile_driver
from protocols.pkcs11.conformance.tokens import QUICK_SPECS, Token
from support.certificates import Authority


@pytest.fixture(scope="session")
def driver(tmp_path_factory):
    return compile_driver(tmp_path_factory.mktemp("driver"))


@pytest.fixture(scope="module")
def token(node, driver, tmp_path_factory):
    """A token with certified keys of all types and curves."""
    root = Authority("Root")
    issuers = [Authority("Intermediate", parent=root), root]
    return Token(node, tmp_path_factory.mktemp("token"), driver, QUICK_SPECS, issuers)


@pytest.fixture(scope="module")
def session(token):
    with token.session() as session:
        yield session

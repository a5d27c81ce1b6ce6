"""The rows of the operations that change key stores. They are apart from the others because they
need a node that has a proxy, and because an input is valid only until the next one is made."""

from support.key_stores import SECOND, external
from support.walk import row
from support.walk_columns import audit, none
from support.walk_rows import ROWS

ALL_ROWS = dict(ROWS)


def new_store(account):
    """Makes room first: an account has ten stores at most."""
    for store in account.ok("DescribeCustomKeyStores", {})["CustomKeyStores"][3:]:
        named = {"CustomKeyStoreId": store["CustomKeyStoreId"]}
        if store["ConnectionState"] != "DISCONNECTED":
            account.ok("DisconnectCustomKeyStore", named)
        account.ok("DeleteCustomKeyStore", named)
    return external()


def disconnected(account):
    return account.ok("CreateCustomKeyStore", new_store(account))


def connecting(account):
    named = disconnected(account)
    account.ok("ConnectCustomKeyStore", named)
    return named


def new_credential(account):
    return disconnected(account) | {"XksProxyAuthenticationCredential": SECOND}


ADDRESS = ["xksProxyConnectivity", "xksProxyUriEndpoint", "xksProxyUriPath"]
ID = ["customKeyStoreId"]
row(
    "CreateCustomKeyStore",
    ALL_ROWS,
    touches=[],
    alone=new_store,
    shape={"CustomKeyStoreId"},
    items=None,
    audit=audit(False, none, ["customKeyStoreName", "customKeyStoreType", *ADDRESS], ID),
    grpc={"CustomKeyStoreId"},
)
for verb, valid in [
    ("Connect", disconnected),
    ("Delete", disconnected),
    ("Disconnect", connecting),
    ("Update", new_credential),
]:
    row(
        f"{verb}CustomKeyStore",
        ALL_ROWS,
        touches=[],
        alone=valid,
        shape=set(),
        items=None,
        audit=audit(False, none, ID),
        grpc=set(),
    )

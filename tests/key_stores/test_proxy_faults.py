"""An XKS proxy that fails or lies. The errors are those of the table in AWS's specification."""

import http.client
import selectors
import threading

import pytest
from support.expect import refused, refused_saying
from support.key_stores import CLOSED, HASTY, MISNAMED, Store, decrypt, encrypt, external
from support.node import serving
from support.proxy_faults import check_failure, failing_calls
from support.xks_proxy import ANY_CALL, Cut, as_json, fleet, replace, response

FAULTS = {name: fault for name, (fault, _) in ANY_CALL.items()}
UNREACHABLE = "XksProxyUriUnreachableException"
INVALID = ("XksProxyInvalidResponseException", "XKS_PROXY_INVALID_RESPONSE")
# The error of CreateCustomKeyStore, and the code of a failed connection. All others are INVALID.
HEALTH = {
    "AuthenticationFailedException": (
        "XksProxyIncorrectAuthenticationCredentialException",
        "INVALID_CREDENTIALS",
    ),
    "InvalidUriPathException": (
        "XksProxyInvalidConfigurationException",
        "XKS_PROXY_INVALID_CONFIGURATION",
    ),
    "AccessDeniedException": (UNREACHABLE, "XKS_PROXY_ACCESS_DENIED"),
    "DependencyTimeoutException": (UNREACHABLE, "XKS_PROXY_TIMED_OUT"),
} | dict.fromkeys(
    ["ThrottlingException", "InvalidStateException", "hangs-up", "unavailable"],
    (UNREACHABLE, "XKS_PROXY_NOT_REACHABLE"),
)


@pytest.fixture
def kms(store_node):
    return store_node.client()


def test_while_a_store_is_created_updated_or_connected(kms, backends):
    store = Store(kms)
    lies = {
        "unavailable": replace(ekmFleetDetails=fleet("UNAVAILABLE")),
        "no-fleet": replace(ekmFleetDetails=[]),
        "no-proxies": replace(xksProxyFleetSize=0),
    }
    for name, fault in (FAULTS | lies).items():
        exception, code = HEALTH.get(name, INVALID)
        backends.proxy.faults |= {store.name: fault, "faulty": fault}
        with refused(exception):
            Store(kms, external(XksProxyUriPath="/faulty/kms/xks/v1"))
        with refused(exception):
            store.update(XksProxyUriPath="/faulty/kms/xks/v1")
        store.connect(error=code)
        with refused_saying("CustomKeyStoreInvalidStateException", "is FAILED"):
            store.connect()
        store.disconnect()
    del backends.proxy.faults[store.name]
    store.connect()


def test_a_proxy_that_cannot_be_asked(kms, backends):
    over = threading.Event()
    backends.proxy.faults["silent"] = lambda request, reply, last: over.wait() and reply
    for endpoint, words in [(CLOSED, "refused"), (MISNAMED, "TLS"), (HASTY, "within 250 ms")]:
        with refused_saying(UNREACHABLE, words):
            Store(kms, external(XksProxyUriEndpoint=endpoint, XksProxyUriPath="/silent/kms/xks/v1"))
    over.set()


@pytest.mark.parametrize("how", ["silence", "half an answer"])
def test_a_call_without_an_answer_gets_one_more_try(tmp_path, backends, how):
    proxy, over, name = backends.proxy, threading.Event(), f"retry-{len(how)}"

    def miss(key, count):
        left = iter(range(count))

        def fault(request, reply, last):
            if next(left, None) is None:
                return reply
            if how == "silence":
                return over.wait() and None
            return Cut(response(200, as_json(reply))[:-5])

        proxy.faults[key] = fault
        proxy.requests[key].clear()

    with serving(tmp_path, {"xks_proxy": [proxy.setting(HASTY, timeout="1s")]}) as server:
        kms, asked = server.client(), external(XksProxyUriEndpoint=HASTY)
        miss(asked["CustomKeyStoreName"], 1)
        store = Store(kms, asked).connect()
        miss(name, 1)
        key = store.key(XksKeyId=name)
        miss(name, 1)
        blob = encrypt(kms, key)
        miss(name, 1)
        assert decrypt(kms, blob) == b"secret"
        miss(name, 2)
        with refused("KMSInvalidStateException"):
            decrypt(kms, blob)
        assert len(proxy.requests[name]) == 2
        # An error is an answer.
        proxy.faults[name] = FAULTS["AccessDeniedException"]
        with refused("KMSInvalidStateException"):
            decrypt(kms, blob)
        assert len(proxy.requests[name]) == 3
    over.set()


def test_a_configuration_that_changed_under_a_store(tmp_path, backends):
    first = backends.settings["xks_proxy"][0]
    private = external(
        XksProxyConnectivity="VPC_ENDPOINT_SERVICE",
        XksProxyVpcEndpointServiceName=first["vpc_endpoint_service"],
    )
    with serving(tmp_path, {"xks_proxy": [first]}) as server:
        store = Store(server.client(), private)
        for changes, code in [
            (backends.settings["attestation"], "XKS_PROXY_INVALID_TLS_CONFIGURATION"),
            ({"vpc_endpoint_service": "another"}, "XKS_VPC_ENDPOINT_SERVICE_NOT_FOUND"),
            ({"endpoint": HASTY}, "XKS_VPC_ENDPOINT_SERVICE_INVALID_CONFIGURATION"),
        ]:
            assert server.stop() == 0
            server.settings["xks_proxy"] = [first | changes]
            store.kms = server.configure().start().client()
            store.connect(error=code).disconnect()


def test_while_a_key_is_created(kms, backends):
    store = Store(kms).connect()
    lies = {
        "short": replace(keySpec="AES_128"),
        "disabled": replace(keyStatus="DISABLED"),
        "one-way": replace(keyUsage=["ENCRYPT"]),
    }
    unfit = ["InvalidStateException", "InvalidKeyUsageException", "UnsupportedOperationException"]
    codes = dict.fromkeys([*lies, *unfit], "XksKeyInvalidConfigurationException") | {
        "KeyNotFoundException": "XksKeyNotFoundException",
        "AccessDeniedException": "KMSInvalidStateException",
    }
    for name, fault in (FAULTS | lies).items():
        backends.proxy.faults["new-key"] = fault
        with refused(codes.get(name, "CustomKeyStoreInvalidStateException")):
            store.key(XksKeyId="new-key")
    assert kms.list_keys()["Keys"] == []


def test_while_a_key_is_used(store_node, kms, backends):
    store = Store(kms).connect()
    sound = store.key()
    for operation, body, words in failing_calls(store, backends.proxy):
        check_failure(store_node.call(operation, body).text, words)
        assert decrypt(kms, encrypt(kms, sound)) == b"secret"
    assert 1 <= store_node.output().count("a call to a custom key store failed") <= 3


def test_a_proxy_that_hangs_holds_up_no_other_key(store_node, kms, backends):
    key, over = Store(kms).connect().key(XksKeyId="hangs"), threading.Event()
    others = [kms.create_key()["KeyMetadata"], Store(kms).connect().key()]
    backends.proxy.faults["hangs"] = lambda request, reply, last: over.wait() and reply
    body = as_json({"KeyId": key["KeyId"], "Plaintext": b"secret"})
    headers, waiting = dict(store_node.sign("TrentService.Encrypt", body).headers), {}
    # One more than a store may have.
    for _ in range(129):
        connection = http.client.HTTPConnection(store_node.host, store_node.port)
        connection.request("POST", "/", body, headers)
        waiting[connection.sock] = connection
    with selectors.DefaultSelector() as answered:
        for socket, connection in waiting.items():
            answered.register(socket, selectors.EVENT_READ, connection)
        [(first, _)] = answered.select(30)
        assert b"ThrottlingException" in first.data.getresponse().read()
        for other in others:
            assert decrypt(kms, encrypt(kms, other)) == b"secret"
        assert len(answered.select(0)) < 128
    over.set()
    for connection in waiting.values():
        connection.close()

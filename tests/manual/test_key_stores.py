"""Custom key stores, with SoftHSM and with `keystead xks serve` as the proxy."""

import json

import pytest
from manual.conftest import certificate
from manual.machine import eventually

STORES = "docs/use/key-stores.md"
HSM, PROXY = "Keys in an HSM", "Keys behind an XKS proxy"
TOKEN = """
mkdir /tmp/tokens && echo 'directories.tokendir = /tmp/tokens' >/tmp/softhsm2.conf
SOFTHSM2_CONF=/tmp/softhsm2.conf PIN=12345678
softhsm2-util --init-token --free --label keystead --so-pin $PIN --pin $PIN
"""


@pytest.mark.runs(STORES, HSM, PROXY, "Run an XKS proxy for AWS")
def test_both_kinds(machines, text):
    [machine] = machines("stores")
    machine.run(TOKEN + certificate("DNS:xks.example.com"))
    settings = [*text(STORES, HSM, "toml"), *text(STORES, PROXY, "toml")]
    # A busy machine may need more than 250 ms.
    machine.write("/tmp/stores.toml", "\n".join([*settings, 'timeout = "5s"']))
    machine.follow("keystead dev --ephemeral --config /tmp/stores.toml 2>audit.log")
    machine.environment |= machine.exports()
    prepare, proxy = text(STORES, "Run an XKS proxy for AWS")
    machine.run(prepare)
    machine.serve(proxy)
    eventually(lambda: "Serving the XKS" in machine.read("/tmp/served"))
    for heading, origin in [(HSM, "AWS_CLOUDHSM"), (PROXY, "EXTERNAL_KEY_STORE")]:
        printed = machine.run(*text(STORES, heading))
        key = json.loads(printed[printed.index("{") :])["KeyMetadata"]
        assert key["Origin"] == origin
        both = f"echo hello | keystead key encrypt {key['KeyId']} | keystead key decrypt"
        assert machine.run(both) == "hello\n"

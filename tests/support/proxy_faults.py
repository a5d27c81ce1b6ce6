"""Requests that meet each fault of a proxy, for a test and for a measurement."""

import json
import uuid

from support.key_stores import decrypt, encrypt
from support.xks_proxy import DECRYPT, ENCRYPT, PRIVATE, as_json


def failing_calls(store, proxy, **more):
    """For each fault, with a key of its own: an operation, its body and words of its error."""
    kms, calls = store.kms, []
    for faults in (ENCRYPT, DECRYPT):
        for name, (fault, words) in (faults | more).items():
            external = f"{name}-{uuid.uuid4()}"
            key = store.key(XksKeyId=external)
            blob = encrypt(kms, key)
            # The proxy now has other replies to repeat.
            assert decrypt(kms, encrypt(kms, key, b"theirs")) == b"theirs"
            proxy.faults[external] = fault
            operation, members = (
                ("Encrypt", {"KeyId": key["KeyId"], "Plaintext": b"secret"})
                if faults is ENCRYPT
                else ("Decrypt", {"CiphertextBlob": blob})
            )
            calls.append((operation, as_json(members), words))
    return calls


def check_failure(body, words):
    error = json.loads(body)
    assert error.get("__type") == "KMSInvalidStateException", words
    assert words in error["message"] and PRIVATE not in error["message"], (words, error)

"""Callers that write while something happens, and what was acknowledged to them."""

import concurrent.futures
import contextlib
import threading

from botocore.exceptions import BotoCoreError, ClientError
from support.node import eventually

PATIENCE_SECONDS = 30
WRITERS, ENOUGH = 4, 100


@contextlib.contextmanager
def writing(node, pause=0):
    """Callers that make keys and encrypt, each until a call fails or the block ends. Gives what was
    acknowledged: the log index, the key, and a ciphertext that holds the key's id. Each waits for `pause`
    seconds before the next key. Before the block begins, they outlast an election."""
    written, begun, over = [], threading.Event(), threading.Event()

    def work():
        kms = node.client()
        while not over.is_set():
            is_early = not begun.is_set()
            try:
                made = kms.create_key()
                key = made["KeyMetadata"]["KeyId"]
                blob = kms.encrypt(KeyId=key, Plaintext=key)["CiphertextBlob"]
                index = int(made["ResponseMetadata"]["HTTPHeaders"]["x-keystead-index"])
                written.append((index, key, blob))
            except (BotoCoreError, ClientError) as error:
                print(f"a caller of {node.folder.name} failed: {error}")
                if not (is_early and isinstance(error, kms.exceptions.KMSInternalException)):
                    return
            over.wait(pause)

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as threads:
        callers = [threads.submit(work) for _ in range(WRITERS)]
        try:
            await_more(written)
            begun.set()
            yield written
        finally:
            over.set()
    for caller in callers:
        caller.result()


def await_more(written):
    """Returns when several more calls were acknowledged, however slowly one follows the other."""
    goal = len(written) + ENOUGH
    while (seen := len(written)) < goal:
        eventually(lambda: len(written) > seen, PATIENCE_SECONDS, lambda: f"{seen} of {goal}")


def check_opens(node, written):
    kms = node.client()
    for _, key, blob in written:
        assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == key.encode()

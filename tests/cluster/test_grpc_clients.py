"""What happens to single nodes goes unnoticed with the documented service config."""

import importlib
import threading

import grpc
from support.cluster import SETTLE_SECONDS, running
from support.node import ACCOUNT, ROOT, eventually
from support.protos import PACKAGE, generated, message  # noqa: F401
from support.sealing import seal_now

CONFIG = ROOT / "examples/grpc/service-config.json"
CALLERS = 2


def test_no_call_fails(generated):  # noqa: F811
    service = importlib.import_module(f"{PACKAGE}.service_pb2_grpc")
    with running() as cluster:
        key = cluster.await_leader().client().create_key()["KeyMetadata"]["KeyId"]
        request = message("EncryptRequest")(key_id=key, plaintext=b"x")
        addresses = ",".join(f"127.0.0.1:{node.ports['clients']}" for node in cluster.nodes)
        options = [
            ("grpc.service_config", CONFIG.read_text()),
            ("grpc.default_authority", "localhost"),
        ]
        done, over = [], threading.Event()

        def call(stub):
            while not over.is_set():
                try:
                    stub.Encrypt(request)
                    done.append(None)
                except grpc.RpcError as error:
                    done.append(error)

        def ready(node):
            before = len(done)
            eventually(lambda: node.is_ready, SETTLE_SECONDS, node.last_words)
            cluster.settle()
            eventually(lambda: len(done) > before + 100, SETTLE_SECONDS, node.last_words)

        credentials = cluster.channel_credentials(ACCOUNT)
        with grpc.secure_channel(f"ipv4:{addresses}", credentials, options) as channel:
            stub = service.KeyManagementServiceStub(channel)
            callers = [threading.Thread(target=call, args=[stub]) for _ in range(CALLERS)]
            for caller in callers:
                caller.start()
            try:
                sealed, restarted = cluster.followers
                seal_now(sealed).done("unseal", "--automatic")
                ready(sealed)
                restarted.restart()
                ready(restarted)
                leader = cluster.await_leader()
                leader.kill()
                leader.start()
                ready(leader)
            finally:
                over.set()
                for caller in callers:
                    caller.join()
        failed = [error for error in done if error is not None]
        assert not failed, f"{len(failed)} of {len(done)}: {failed[0]}"

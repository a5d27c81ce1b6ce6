"""Calls KMIP's Create, Get and Locate. The numbers are those of the specification of KMIP 1.4."""

import socket
import ssl
import struct
from collections.abc import Sequence

from .cluster import ACCOUNT, Cluster
from .system import HOST, PATIENCE_SECONDS, MeterError

CONNECTIONS = 8
STRUCTURE, INTEGER, ENUMERATION, TEXT = 1, 2, 5, 7
CREATE, LOCATE, GET = 0x01, 0x08, 0x0A
SYMMETRIC_KEY, AES, ENCRYPT_AND_DECRYPT, UNINTERPRETED_TEXT = 2, 3, 12, 1
# The last byte of each tag. All tags begin with 0x4200.
ATTRIBUTE, ATTRIBUTE_NAME, ATTRIBUTE_VALUE = 0x08, 0x0A, 0x0B
BATCH_COUNT, BATCH_ITEM, NAME_TYPE, NAME_VALUE = 0x0D, 0x0F, 0x54, 0x55
OBJECT_TYPE, OPERATION, PROTOCOL_VERSION, MAJOR, MINOR = 0x57, 0x5C, 0x69, 0x6A, 0x6B
REQUEST_HEADER, REQUEST_MESSAGE, REQUEST_PAYLOAD = 0x77, 0x78, 0x79
RESULT_STATUS, TEMPLATE_ATTRIBUTE, UNIQUE_IDENTIFIER = 0x7F, 0x91, 0x94


def settings(port: int) -> str:
    return f'[kmip]\nlisten = "{HOST}:{port}"\naccount = "{ACCOUNT}"\n'


def item(tag: int, kind: int, value: bytes) -> bytes:
    return struct.pack(">HBBI", 0x4200, tag, kind, len(value)) + value + bytes(-len(value) % 8)


def structure(tag: int, *items: bytes) -> bytes:
    return item(tag, STRUCTURE, b"".join(items))


def number(tag: int, kind: int, value: int) -> bytes:
    return item(tag, kind, struct.pack(">I", value))


def attribute(name: str, value: bytes) -> bytes:
    return structure(ATTRIBUTE, item(ATTRIBUTE_NAME, TEXT, name.encode()), value)


def name_attribute(name: str) -> bytes:
    parts = (
        item(NAME_VALUE, TEXT, name.encode()),
        number(NAME_TYPE, ENUMERATION, UNINTERPRETED_TEXT),
    )
    return attribute("Name", structure(ATTRIBUTE_VALUE, *parts))


def request(operation: int, *payload: bytes) -> bytes:
    version = structure(PROTOCOL_VERSION, number(MAJOR, INTEGER, 1), number(MINOR, INTEGER, 4))
    header = structure(REQUEST_HEADER, version, number(BATCH_COUNT, INTEGER, 1))
    call = number(OPERATION, ENUMERATION, operation), structure(REQUEST_PAYLOAD, *payload)
    return structure(REQUEST_MESSAGE, header, structure(BATCH_ITEM, *call))


def create_request(name: str) -> bytes:
    template = structure(
        TEMPLATE_ATTRIBUTE,
        attribute("Cryptographic Algorithm", number(ATTRIBUTE_VALUE, ENUMERATION, AES)),
        attribute("Cryptographic Length", number(ATTRIBUTE_VALUE, INTEGER, 256)),
        attribute(
            "Cryptographic Usage Mask", number(ATTRIBUTE_VALUE, INTEGER, ENCRYPT_AND_DECRYPT)
        ),
        name_attribute(name),
    )
    return request(CREATE, number(OBJECT_TYPE, ENUMERATION, SYMMETRIC_KEY), template)


def identifier_in(response: bytes) -> bytes:
    """Returns the whole item with the first unique identifier."""
    start = response.index(item(UNIQUE_IDENTIFIER, TEXT, b"")[:4]) + 8
    length = int.from_bytes(response[start - 4 : start])
    return item(UNIQUE_IDENTIFIER, TEXT, response[start : start + length])


class KmipClient:
    """An enrolled client with several connections, which end with the cluster."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        cluster.command("kmip", "enrol", "meter")
        context = ssl.create_default_context(cafile=cluster.folder / "ca.pem")
        context.load_cert_chain(cluster.folder / "kmip-meter" / "client-with-key.pem")
        self.streams = []
        for _ in range(CONNECTIONS):
            plain = socket.create_connection((HOST, port), PATIENCE_SECONDS)
            secure = cluster.stack.enter_context(context.wrap_socket(plain, server_hostname=HOST))
            self.streams.append(cluster.stack.enter_context(secure.makefile("rwb")))

    def exchange(self, requests: Sequence[bytes]) -> list[bytes]:
        """Sends one request on each connection. Returns the responses, which must be successes."""
        for stream, message in zip(self.streams, requests, strict=True):
            stream.write(message)
            stream.flush()
        responses = [stream.read(int.from_bytes(stream.read(8)[4:])) for stream in self.streams]
        for response in responses:
            if number(RESULT_STATUS, ENUMERATION, 0) not in response:
                raise MeterError(f"the node refused a request of KMIP: {response[-200:]!r}")
        return responses


def send_usual_calls(cluster: Cluster, port: int, rounds: int) -> None:
    client = KmipClient(cluster, port)
    for round_number in range(rounds):
        names = [f"key-{round_number}-{place}" for place in range(CONNECTIONS)]
        created = client.exchange([create_request(name) for name in names])
        client.exchange([request(LOCATE, name_attribute(name)) for name in names])
        client.exchange([request(GET, identifier_in(response)) for response in created])

"""Calls a node's admin API, so that a polling loop need not start a program for each question."""

import functools
import pathlib
import tempfile

import grpc
import grpc_tools
from google.protobuf import descriptor_pb2, message_factory
from grpc_tools import protoc
from support.node import ROOT, START_SECONDS

PACKAGE = "keystead.admin.v1"
# Without its own pool, a channel inherits the backoff of one that found the node stopped.
OPTIONS = [("grpc.default_authority", "admin"), ("grpc.use_local_subchannel_pool", 1)]


@functools.cache
def message_classes():
    well_known = pathlib.Path(grpc_tools.__file__).parent / "_proto"
    with tempfile.NamedTemporaryFile() as output:
        arguments = [f"-I{ROOT}/proto", f"-I{well_known}", "--include_imports", f"-o{output.name}"]
        assert protoc.main(["protoc", *arguments, "keystead/admin/v1/admin.proto"]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(output.read()).file
    return message_factory.GetMessages(files)


def ask(data_directory, method):
    """Returns the response to an empty request."""
    response = message_classes()[f"{PACKAGE}.{method}Response"]
    with grpc.insecure_channel(f"unix://{data_directory}/admin.sock", OPTIONS) as channel:
        call = channel.unary_unary(f"/{PACKAGE}.Admin/{method}")
        return response.FromString(call(b"", timeout=START_SECONDS))

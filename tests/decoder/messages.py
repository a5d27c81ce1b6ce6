"""This module parses the protobuf messages of a backup.

It has a descriptor pool of its own, so its messages cannot clash with those of other tests.
"""

import functools
import pathlib
import tempfile
from typing import Any

from decoder.errors import RefusedError
from google.protobuf import descriptor_pb2, descriptor_pool, message, message_factory
from grpc_tools import protoc

PROTO_FOLDER = pathlib.Path(__file__).resolve().parents[2] / "proto"
BACKUP_PROTO = "keystead/backup/v1/backup.proto"


def parse(full_name: str, data: bytes) -> Any:
    """Parses a message of the backup's proto, or of a proto that it imports."""
    descriptor = _compiled_protos().FindMessageTypeByName(full_name)
    try:
        return message_factory.GetMessageClass(descriptor).FromString(data)
    except message.DecodeError as error:
        raise RefusedError(f"the data is no {full_name}") from error


@functools.cache
def _compiled_protos() -> descriptor_pool.DescriptorPool:
    with tempfile.TemporaryDirectory() as folder:
        output = pathlib.Path(folder) / "descriptors"
        options = [f"-I{PROTO_FOLDER}", "--include_imports", f"--descriptor_set_out={output}"]
        if protoc.main(["protoc", *options, BACKUP_PROTO]) != 0:
            raise RuntimeError(f"protoc cannot compile {BACKUP_PROTO}")
        descriptors = descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes())
    pool = descriptor_pool.DescriptorPool()
    for file in descriptors.file:
        pool.Add(file)
    return pool

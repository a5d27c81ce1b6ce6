"""What the api crate's tests compare its messages with, taken from the service models of botocore.

`python models.py` writes the files again. `test_models.py` fails when another version of botocore
has other models, so that raising the version shows what AWS has changed.
"""

import json
import re

import botocore.session
from support.node import ROOT

DATA = ROOT / "crates/core/api/tests/data"
PROTOS = ROOT / "proto/keystead"

Shape = botocore.model.Shape
Entry = dict[str, object]


def served(service: str) -> list[str]:
    """The operations that the protos have, of those that the service has."""
    text = (PROTOS / service / "v1/service.proto").read_text()
    names = set(re.findall(r"rpc (\w+)\(", text))
    return sorted(names & set(model(service).operation_names))


def model(service: str) -> botocore.model.ServiceModel:
    """The service model of botocore."""
    return botocore.session.get_session().get_service_model(service)


def value(shape: Shape) -> Entry:
    """One value: its type, its name and its limits."""
    entry: Entry = {"type": shape.type_name, "shape": shape.name}
    for name in ("min", "max", "pattern", "enum", "sensitive"):
        if name in shape.metadata:
            entry[name] = shape.metadata[name]
    match shape.type_name:
        case "list":
            entry["item"] = value(shape.member)
        case "map":
            entry["key"], entry["value"] = value(shape.key), value(shape.value)
        case "structure":
            entry["required"], entry["members"] = shape.required_members, members(shape)
    return entry


def members(shape: Shape | None) -> Entry:
    """The members of a structure."""
    return {name: member(item) for name, item in (shape.members if shape else {}).items()}


def member(shape: Shape) -> Entry:
    """A member of a structure."""
    deprecated = {"deprecated": True} if shape.metadata.get("deprecated") else {}
    return value(shape) | deprecated


def operation(service: str, name: str) -> Entry:
    """All that there is to say of an operation."""
    described = model(service).operation_model(name)
    output = described.output_shape
    entry: Entry = {
        "required": described.input_shape.required_members if described.input_shape else [],
        "members": members(described.input_shape),
        "output_required": output.required_members if output else [],
        "output_members": members(output),
    }
    if service != "kms":
        entry["result"] = output.serialization.get("resultWrapper") if output else None
        entry["errors"] = {
            error.metadata["error"]["code"]: error.metadata["error"]["httpStatusCode"]
            for error in described.error_shapes
        }
    return entry


def described(service: str) -> Entry:
    """The operations of a service that the protos have."""
    return {name: operation(service, name) for name in served(service)}


FILES = {"iam": "iam-operations.json", "sts": "sts-operations.json"}

if __name__ == "__main__":
    for service, file in FILES.items():
        (DATA / file).write_text(json.dumps(described(service), indent=1) + "\n")

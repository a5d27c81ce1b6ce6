"""Every operation that botocore's models of IAM and STS have gets a truthful answer: served, an
empty list, or a refusal that names what is missing. The api crate is tested with these models."""

import json

import pytest
from botocore.exceptions import ClientError
from support.models import DATA, FILES, described, model, served
from support.people import new_user

# Answers that say that there is none of it, and that there cannot be any.
MISSING, UNSUPPORTED = "NoSuchEntity", "UnsupportedOperation"


@pytest.mark.parametrize("service", FILES)
def test_the_models_are_those_of_this_botocore(service):
    kept = json.loads((DATA / FILES[service]).read_text())
    assert kept == json.loads(json.dumps(described(service))), "python models.py writes them again"


@pytest.fixture(scope="module")
def names(node):
    iam = node.client("iam")
    trust = {"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}
    document = json.dumps({"Version": "2012-10-17", "Statement": trust})
    iam.create_role(RoleName="asked-about", AssumeRolePolicyDocument=document)
    return {"UserName": new_user(node).name, "RoleName": "asked-about"}


def value(shape):
    """Something that a parameter may be."""
    match shape.type_name:
        case "structure":
            return {name: value(shape.members[name]) for name in shape.required_members}
        case "list":
            return [value(shape.member)]
        case "map":
            return {}
        case "boolean":
            return True
        case "integer":
            return shape.metadata.get("min", 1)
        case "timestamp":
            return 0
        case _:
            least = max(shape.metadata.get("min", 1), 20)
            return (getattr(shape, "enum", None) or ["1" * least])[0]


def answer(client, described, names):
    """What comes of an operation with just the parameters that it needs: its output, or a code."""
    shape = described.input_shape
    needed = {name: value(shape.members[name]) for name in shape.required_members} if shape else {}
    needed |= {name: known for name, known in names.items() if name in needed}
    try:
        reply = client._make_api_call(described.name, needed)
    except ClientError as error:
        return error.response["Error"]["Code"], error.response["Error"]["Message"]
    reply.pop("ResponseMetadata")
    return "OK", reply


@pytest.mark.parametrize("service", FILES)
def test_every_operation_is_answered(node, service, names):
    client, known = node.client(service), model(service)
    others = sorted(set(known.operation_names) - set(served(service)))
    answers = {name: answer(client, known.operation_model(name), names) for name in others}
    codes = {code for code, _ in answers.values()}
    assert codes <= {"OK", MISSING, UNSUPPORTED}, answers
    lists = {name: reply for name, (code, reply) in answers.items() if code == "OK"}
    for name, reply in lists.items():
        output = known.operation_model(name).output_shape.members
        [member] = [name for name, shape in output.items() if shape.type_name == "list"]
        assert (reply[member], reply.get("IsTruncated", False)) == ([], False), name
    refused = [text for code, text in answers.values() if code == UNSUPPORTED]
    assert all(text.startswith("Keystead does not have ") for text in refused)
    print(
        f"{service}: {len(served(service))} served, {len(lists)} empty lists, "
        f"{len(others) - len(lists) - len(refused)} about what does not exist, "
        f"{len(refused)} refused by name"
    )

"""The largest requests of every operation, made from the limits in botocore's models.

What a model leaves unlimited grows until the request has the 1 MiB or the 1,000 parameters that a
node takes.
"""

import bisect
import functools
import json
from urllib.parse import urlencode

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import botocore.model
import botocore.serialize
from support import models
from support.node import ACCOUNT, REGION

MAX_BODY, MAX_PARAMETERS, MAX_ITEMS, MAX_PAIRS = 1024 * 1024, 1000, 1000, 4096
# How texts begin and end whose pattern takes more than letters.
AFFIXES = {
    "CloudHsmClusterId": ("cluster-", ""),
    "GranteeServicePrincipal": ("a.", ".com"),
    "RetiringServicePrincipal": ("a.", ".com"),
    "NewPath": ("/", "/"),
    "Path": ("/", "/"),
    "PathPrefix": ("/", "/"),
    "PrimaryRegion": ("a-", "-1"),
    "ReplicaRegion": ("a-", "-1"),
    "SourceArn": (f"arn:aws:s3:us-east-1:{ACCOUNT}:", ""),
    "VersionId": ("v1.", ""),
    "XksProxyUriEndpoint": ("https://", ".test"),
    "XksProxyUriPath": ("/", "/kms/xks/v1"),
    "XksProxyVpcEndpointServiceName": ("com.amazonaws.vpce.us-east-1.vpce-svc-", ""),
}
LETTERS = {"AccessKeyId": "A", "TokenCode": "1", "XksProxyVpcEndpointServiceOwner": "1"}
# botocore does not have GetForwardAccessToken. These are the limits in proto/.
FORWARD_SHAPES = {
    "Request": {
        "type": "structure",
        "members": {
            "Method": {"shape": "Method"},
            "Path": {"shape": "Long"},
            "Headers": {"shape": "Headers"},
            "PayloadHash": {"shape": "Hash"},
        },
    },
    "Headers": {"type": "list", "member": {"shape": "Header"}, "max": 100},
    "Header": {
        "type": "structure",
        "members": {"Name": {"shape": "Name"}, "Value": {"shape": "Long"}},
    },
    "Method": {"type": "string", "enum": ["A" * 16]},
    "Long": {"type": "string", "max": 8192},
    "Name": {"type": "string", "max": 128},
    "Hash": {"type": "string", "max": 64},
}


@functools.cache
def operations():
    """Every operation that a node serves, by name."""
    found = {}
    for service in ("kms", "iam", "sts"):
        model = models.model(service)
        found |= {name: model.operation_model(name) for name in models.served(service)}
    name, sts = "GetForwardAccessToken", models.model("sts")
    own = {"name": name, "http": {"method": "POST", "requestUri": "/"}}
    own = {name: own | {"input": {"shape": "Request"}}}
    model = {"metadata": sts.metadata, "operations": own, "shapes": FORWARD_SHAPES}
    return found | {name: botocore.model.ServiceModel(model, "sts").operation_model(name)}


def value(name, shape, count=1, number=0):
    """The largest value of a shape. Lists have at most `count` items if the model has no limit or
    the count is above 1. `number` makes the items of a list differ."""
    most = shape.metadata.get("max")
    match shape.type_name:
        case "structure":
            return {key: value(key, each, 1, number) for key, each in shape.members.items()}
        case "list":
            items = min(most or count, count) if count > 1 or is_open(shape) else most
            return [value(name, shape.member, 1, at) for at in range(items)]
        case "map":
            return {f"{at:04}".ljust(120, "k"): "v" * 120 for at in range(count)}
        case "string" if shape.enum:
            return shape.enum[0]
        case "string":
            start, end = AFFIXES.get(name, ("", ""))
            start += f"{number}-" if number else ""
            length = most or MAX_BODY // MAX_ITEMS * count
            return start.ljust(length - len(end), LETTERS.get(name, "a")) + end
        case "blob":
            return bytes(most)
        case "integer":
            return most
        case "timestamp":
            return 253_402_300_799
        case "boolean":
            return False


def is_open(shape):
    """Whether the limits of the model alone would let a member exceed those of a request."""
    if shape.type_name == "string":
        return not shape.enum and "max" not in shape.metadata
    if shape.type_name == "list":
        return shape.metadata.get("max", MAX_ITEMS) > 100 or shape.name.startswith("Organization")
    return shape.type_name == "map"


def requests(name):
    """The inputs of an operation with every member at its limit: one for each open member, which
    then takes all the room that is left."""
    operation = operations()[name]
    members = operation.input_shape.members if operation.input_shape else {}
    whole = {key: value(key, shape) for key, shape in members.items()}
    yield whole
    for key, shape in members.items():
        if is_open(shape):
            most = MAX_PAIRS if shape.type_name == "map" else MAX_ITEMS
            yield filled(name, lambda count, k=key, s=shape: whole | {k: value(k, s, count)}, most)


def filled(name, make, most=MAX_ITEMS):
    """The input that `make` gives for the greatest count that a node takes."""

    def is_too_large(count):
        body = serialised(name, make(count))
        return len(body) > MAX_BODY or body.count(b"&") >= MAX_PARAMETERS

    count = 1
    while count < most and not is_too_large(min(2 * count, most)):
        count = min(2 * count, most)
    larger = range(count + 1, min(2 * count, most) + 1)
    return make(count + bisect.bisect(larger, False, key=is_too_large))


def serialised(name, parameters):
    operation = operations()[name]
    serializer = botocore.serialize.create_serializer(operation.metadata["protocol"], False)
    body = serializer.serialize_to_request(parameters, operation)["body"]
    return urlencode(body).encode() if isinstance(body, dict) else body


def send(node, name, parameters, credentials=None):
    """The reply of a node, as it was sent. `credentials` are for a caller of IAM or STS."""
    body, service = serialised(name, parameters), operations()[name].service_model.service_name
    if service == "kms":
        return node.call(name, body)
    request = botocore.awsrequest.AWSRequest("POST", f"{node.endpoint}/", data=body)
    request.headers["Content-Type"] = "application/x-www-form-urlencoded"
    credentials = botocore.credentials.Credentials(*credentials or node.credentials(ACCOUNT))
    botocore.auth.SigV4Auth(credentials, service, REGION).add_auth(request)
    return node.send(request.prepare())


def compact(statements):
    """A policy without white space."""
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":"))

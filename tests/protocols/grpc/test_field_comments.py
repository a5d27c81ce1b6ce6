"""A node demands of each field of a request what its comment in proto/client says."""

import pathlib
import re

import grpc
import grpc_tools
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc
from support.grpc_examples import PROTOS
from support.node import ACCOUNT

pytestmark = pytest.mark.dev("the caller has an access key")

SERVICES = ("keystead.kms.v1.KeyManagementService", "keystead.sts.v1.SecurityTokenService")
AMOUNT = r"(?:(\d+) to (\d+)|[Ee]xactly (\d+)|[Aa]t most (\d+)|[Aa]t least (\d+))"
LIMITS = re.compile(rf"(?:^ |\. ){AMOUNT}(?: characters?| bytes?| items?)?\.", re.MULTILINE)
ITEM_LIMITS = re.compile(rf"Each item has {AMOUNT} characters?\.")
PATTERN = re.compile(r"(?:The whole text|Each whole item) matches `(.+)`\.")
VIOLATION = re.compile(r"at '([\w.]+)' failed to satisfy constraint: Member must ([^;]+)")


class Protos:
    """The client's protos as protoc reads them, with the comment of each field."""

    def __init__(self, folder):
        well_known = pathlib.Path(grpc_tools.__file__).parent / "_proto"
        output = folder / "descriptors"
        options = [f"-I{PROTOS}", f"-I{well_known}", "--include_imports", "--include_source_info"]
        sources = map(str, PROTOS.rglob("*.proto"))
        assert protoc.main(["protoc", *options, f"-o{output}", *sources]) == 0
        self.pool = descriptor_pool.DescriptorPool()
        self.comments = {}
        for file in descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file:
            self.pool.Add(file)
            for place in file.source_code_info.location:
                match list(place.path):
                    case [file.MESSAGE_TYPE_FIELD_NUMBER, message_index, 2, field_index]:
                        message = file.message_type[message_index]
                        name = f"{file.package}.{message.name}.{message.field[field_index].name}"
                        self.comments[name] = place.leading_comments


def list_item(descriptor):
    """Some item for a list. A message has all its fields, because STS skips an empty one."""
    if descriptor.message_type:
        return {field.name: "a" for field in descriptor.message_type.fields}
    return 1 if descriptor.enum_type else "a"


class Field:
    """A field of an operation's request. `parents` are the fields that contain it."""

    def __init__(self, channel, method, parents, descriptor, comment):
        self.channel = channel
        self.method = method
        self.parents = parents
        self.descriptor = descriptor
        self.comment = comment

    def __str__(self):
        return f"{self.method.name}: {self.descriptor.full_name}"

    def error(self, value, **other_fields):
        """Sends a request with this value, or without the field for None. Returns the error."""
        fields = {self.descriptor.name: value}
        for parent in reversed(self.parents):
            if parent.is_repeated:
                fields = list_item(parent) | fields
            fields = {parent.name: [fields] if parent.is_repeated else fields}
        request = message_factory.GetMessageClass(self.method.input_type)(**fields, **other_fields)
        path = f"/{self.method.containing_service.full_name}/{self.method.name}"
        metadata = [("authorization", "Bearer test:test")]
        try:
            self.channel.unary_unary(path)(request.SerializeToString(), 30, metadata)
        except grpc.RpcError as error:
            return error
        return None

    def violations(self, value, is_about_item=False):
        """The rules that the node finds broken by this value of the field."""
        error = self.error(value)
        parts = [f"{it.name}.1.member" if it.is_repeated else it.name for it in self.parents]
        path = ".".join([*parts, self.descriptor.name]) + (".1.member" if is_about_item else "")
        found = VIOLATION.findall(error.details()) if error else []
        assert not found or error.code() == grpc.StatusCode.INVALID_ARGUMENT, str(self)
        return [rule for place, rule in found if place == path]

    def value_of_size(self, size):
        if self.descriptor.is_repeated:
            return [list_item(self.descriptor)] * size
        if self.descriptor.type == self.descriptor.TYPE_INT32:
            return size
        # The character has two bytes, so that a count of bytes would show.
        return "é" * size if self.descriptor.type == self.descriptor.TYPE_STRING else b"a" * size


@pytest.fixture(scope="module")
def fields(channels, tmp_path_factory):
    """All fields of all requests, at any depth."""
    protos = Protos(tmp_path_factory.mktemp("protos"))

    def fields_of(method, message, parents):
        for descriptor in message.fields:
            comment = protos.comments[descriptor.full_name]
            yield Field(channels(ACCOUNT), method, parents, descriptor, comment)
            inner = descriptor.message_type
            if inner and inner.file.package != "google.protobuf" and not inner.containing_type:
                yield from fields_of(method, inner, [*parents, descriptor])

    services = map(protos.pool.FindServiceByName, SERVICES)
    methods = [method for service in services for method in service.methods]
    return [field for method in methods for field in fields_of(method, method.input_type, [])]


def sizes(amount):
    """Yields the sizes at both ends of an amount, and whether each is within it."""
    least, most, exactly, only_most, only_least = amount.groups()
    if least := least or exactly or only_least:
        yield from ((int(least) - 1, False), (int(least), True))
    else:
        yield 0, True
    if most := most or exactly or only_most:
        yield from ((int(most), True), (int(most) + 1, False))


def breaks_a_limit(violations):
    return any("than or equal to" in rule for rule in violations)


def test_required_fields(fields):
    assert sum("Required." in field.comment for field in fields) > 90
    for field in fields:
        if field.descriptor.full_name.endswith(".GenerateRandomRequest.number_of_bytes"):
            assert "Required." in field.comment and "is required" in field.error(None).details()
        elif field.descriptor.name == "attestation_document":
            # An operation looks for it last, and only GenerateRandom needs no other field first.
            is_missed = "not be null" in field.violations(None)
            assert "Required." in field.comment
            assert is_missed or field.method.name != "GenerateRandom"
        elif "Required, unless" not in field.comment:
            is_missed = "not be null" in field.violations(None)
            assert is_missed == ("Required." in field.comment), str(field)


def test_fields_that_others_can_replace(fields, kms, key):
    """A request fails without the field, and gets further with what its comment names."""
    arn = key["Arn"]
    grantee = f"arn:aws:iam::{ACCOUNT}:root"
    grant = kms.create_grant(KeyId=arn, GranteePrincipal=grantee, Operations=["Encrypt"])
    ignored = {"dry_run": True, "dry_run_modifiers": [1]}
    service = "logs.amazonaws.com"
    source = {"source_arn": f"arn:aws:logs:us-east-1:{ACCOUNT}:log-group:orders"}
    # For each operation: the rest of a request, and the fields that replace the missing one.
    requests = {
        "CreateGrant": (
            {"key_id": arn, "operations": [1], "retiring_principal": grantee},
            {"grantee_service_principal": service, "constraints": source},
        ),
        "Decrypt": ({"key_id": arn}, ignored),
        "GenerateDataKey": ({"key_id": arn}, {"number_of_bytes": 32}),
        "GenerateDataKeyWithoutPlaintext": ({"key_id": arn}, {"number_of_bytes": 32}),
        "ListRetirableGrants": ({}, {"retiring_service_principal": service}),
        "ReEncrypt": ({"source_key_id": arn, "destination_key_id": arn}, ignored),
        "RetireGrant": ({}, {"key_id": arn, "grant_id": grant["GrantId"]}),
    }
    replaceable = [field for field in fields if "Required, unless" in field.comment]
    assert {field.method.name for field in replaceable} == requests.keys()
    for field in replaceable:
        rest, replacement = requests[field.method.name]
        assert field.error(None, **rest).code() == grpc.StatusCode.INVALID_ARGUMENT, str(field)
        error = field.error(None, **rest, **replacement)
        assert error is None or "would have succeeded" in error.details(), str(field)


def test_limits(fields):
    limited = [field for field in fields if LIMITS.search(field.comment)]
    assert len(limited) > 200
    for field in limited:
        if field.descriptor.name != "pending_window_in_days":
            for size, is_within in sizes(LIMITS.search(field.comment)):
                violations = field.violations(field.value_of_size(size))
                assert breaks_a_limit(violations) != is_within, f"{field} of size {size}"


def test_limits_of_items(fields):
    limited = [field for field in fields if ITEM_LIMITS.search(field.comment)]
    assert len(limited) > 15
    for field in limited:
        for size, is_within in sizes(ITEM_LIMITS.search(field.comment)):
            violations = field.violations(["é" * size], is_about_item=True)
            assert breaks_a_limit(violations) != is_within, f"{field} with an item of size {size}"


def test_patterns(fields):
    """The node's error quotes the pattern. A text without a pattern may have any character."""
    texts = [field for field in fields if field.descriptor.type == field.descriptor.TYPE_STRING]
    assert sum(1 for field in texts if PATTERN.search(field.comment)) > 70
    for field in texts:
        is_list = field.descriptor.is_repeated
        violations = field.violations(["\x01"] if is_list else "\x01", is_about_item=is_list)
        quoted = [rule.partition("pattern: ")[2] for rule in violations if "pattern: " in rule]
        assert quoted == PATTERN.findall(field.comment), str(field)


def test_requests_succeed_at_the_limits_of_numbers(fields, kms):
    """An operation could refuse a number that the validation of its request has let through."""
    further_fields = {
        "EnableKeyRotation": {"key_id"},
        "GenerateDataKey": {"key_id"},
        "GenerateDataKeyWithoutPlaintext": {"key_id"},
        "ListGrants": {"key_id"},
        "ListKeyPolicies": {"key_id"},
        "ListKeyRotations": {"key_id"},
        "ListResourceTags": {"key_id"},
        "ListRetirableGrants": {"retiring_principal"},
        "ScheduleKeyDeletion": {"key_id"},
    }
    numbers = [field for field in fields if field.descriptor.type == field.descriptor.TYPE_INT32]
    # The longest session of STS depends on the role and on the caller.
    numbers = [field for field in numbers if "kms" in field.descriptor.full_name]
    assert len(numbers) > 10
    for field in numbers:
        for size, is_within in sizes(LIMITS.search(field.comment)):
            values = {
                "key_id": kms.create_key()["KeyMetadata"]["KeyId"],
                "retiring_principal": f"arn:aws:iam::{ACCOUNT}:root",
            }
            needed = {name: values[name] for name in further_fields.get(field.method.name, ())}
            error = field.error(size, **needed)
            status = error.code().name if error else "OK"
            assert status == ("OK" if is_within else "INVALID_ARGUMENT"), f"{field} = {size}"

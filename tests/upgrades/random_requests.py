"""Random requests of every operation in proto/, valid and invalid.

The messages decide the members and their limits. A member that names something gets a name that an
earlier reply or request had, so that most requests meet what they name.
"""

import base64
import collections
import functools
import pathlib
import re
import tempfile
import time
from dataclasses import dataclass

import grpc_tools
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor
from grpc_tools import protoc
from support.importing import OAEP, wrap
from support.key_stores import ENDPOINT, FIRST
from support.node import ACCOUNT, OTHER_ACCOUNT, OTHER_REGION, REGION, ROOT
from upgrades.policy_grammar import Grammar

SERVICES = ("kms", "iam", "sts")
NAMES = ["a", "A", "b", "c", "d"]
# Changes go through the log, so they are drawn more often. The first match counts.
WEIGHTS = [
    ("GetParametersForImport|GenerateDataKeyPair.*", 0.3),
    ("GetFederationToken|GetSessionToken", 4),
    ("CreateKey|PutKeyPolicy|CreateGrant", 30),
    ("CreateRole|UpdateAssumeRolePolicy|Put.*Policy|Attach.*|ReplicateKey|AssumeRole", 12),
    ("(Get|List|Describe|Simulate|Decode|Generate|Verify|Derive).*", 0.5),
    ("Sign|.*capsulate|Decrypt|ReEncrypt|AssumeRoleWithWebIdentity", 0.5),
    (".*", 6),
]
# They take long to generate, and the state treats them like the other key specs.
SLOW = re.compile("RSA_(3072|4096)")
# Optional members that most requests need, or that would make most of them fail.
PRESENCE = {"Policy": 0.7, "GranteePrincipal": 0.95, "UserName": 0.9, "MultiRegion": 0.5}
PRESENCE |= dict.fromkeys(["GrantId", "KeyId", "ExpirationModel", "ClientIDList"], 0.9)
PRESENCE |= dict.fromkeys(["DryRun", "Marker", "GrantTokens", "SerialNumber", "TokenCode"], 0.02)
PRESENCE |= dict.fromkeys(["CustomerMasterKeySpec", "Recipient", "ProvidedContexts"], 0.02)
PRESENCE |= dict.fromkeys(["KeySpec", "KeyUsage", "Origin", "CustomKeyStoreId", "XksKeyId"], 0.07)
PRESENCE |= dict.fromkeys(["GranteeServicePrincipal", "RetiringServicePrincipal"], 0.04)
PRESENCE |= dict.fromkeys(["GrantToken", "KeyMaterialId", "PolicyName", "SourceArn"], 0.1)
# The members of replies that later requests use.
REMEMBERED = re.compile(".*(Id|Arn|Token|Blob)")


@dataclass(frozen=True)
class Operation:
    service: str
    name: str
    message: object

    @property
    def weight(self):
        return next(weight for names, weight in WEIGHTS if re.fullmatch(names, self.name))


@functools.cache
def descriptors():
    proto = ROOT / "proto"
    well_known = pathlib.Path(grpc_tools.__file__).parent / "_proto"
    files = [str(proto / f"keystead/{service}/v1/service.proto") for service in SERVICES]
    with tempfile.NamedTemporaryFile() as out:
        arguments = [f"-I{proto}", f"-I{well_known}", f"-o{out.name}", "--include_imports"]
        assert protoc.main(["protoc", *arguments, *files]) == 0
        found = descriptor_pb2.FileDescriptorSet.FromString(out.read())
    pool = descriptor_pool.DescriptorPool()
    for file in found.file:
        pool.Add(file)
    return pool


@functools.cache
def operations():
    return [
        Operation(service, method.name, method.input_type)
        for service in SERVICES
        for api in descriptors()
        .FindFileByName(f"keystead/{service}/v1/service.proto")
        .services_by_name.values()
        for method in api.methods
    ]


@functools.cache
def options(descriptor):
    """Keystead's options of a field or an enum value, such as "required" and "max"."""
    given = descriptor.GetOptions()
    kind = descriptors().FindMessageTypeByName(given.DESCRIPTOR.full_name)
    read = message_factory.GetMessageClass(kind).FromString(given.SerializeToString())
    return {option.name: value for option, value in read.ListFields()}


class Seen:
    """What replies have named. All generators of a history share it."""

    def __init__(self, aws_policies):
        self.aws_policies = aws_policies
        self.values = collections.defaultdict(lambda: collections.deque(maxlen=8))

    def add(self, operation, request, reply):
        """Notes the reply to a request that succeeded."""
        if operation.name.startswith(("Create", "Encrypt", "ImportKey")):
            self._walk("", reply)
        if key := reply.get("KeyMetadata") or reply.get("ReplicaKeyMetadata"):
            kind = "multi-Region key" if key.get("MultiRegion") else key["Origin"]
            self.values[kind].append(key["KeyId"])
        if operation.name == "CreateGrant":
            self.values["grant"].append({"KeyId": request["KeyId"], "GrantId": reply["GrantId"]})
        if operation.name == "GetParametersForImport":
            self.values["import"].append(request | reply)

    def _walk(self, parent, members):
        for name, value in members.items():
            if isinstance(value, dict):
                self._walk(name, value)
            elif isinstance(value, str) and REMEMBERED.fullmatch(name):
                self.values[f"{parent}.{name}".lstrip(".")].append(value)


class Names:
    """Draws the names of things that probably exist."""

    def __init__(self, random, seen):
        self.random, self.seen, self.accounts = random, seen, [ACCOUNT, OTHER_ACCOUNT]

    def recent(self, kind, otherwise):
        return self.random.choice(list(self.seen.values[kind]) or [otherwise])

    def account(self):
        return ACCOUNT if self.random.random() < 0.85 else OTHER_ACCOUNT

    def name(self):
        return self.random.choice(NAMES)

    def key(self):
        kind = self.random.choices(["AWS_KMS", "multi-Region key", "EXTERNAL", ""], [8, 6, 3, 1])
        return self.recent(kind[0], self.alias())

    def alias(self):
        return self.random.choice([f"alias/{self.name()}"] * 9 + ["alias/aws/s3"])

    def policy_arn(self):
        own = self.recent("Policy.Arn", f"arn:aws:iam::{ACCOUNT}:policy/a")
        return self.random.choice(self.seen.aws_policies) if self.random.random() < 0.2 else own

    def provider_arn(self):
        return f"arn:aws:iam::{self.account()}:oidc-provider/{self.name()}.issuer.test"


class Generator:
    def __init__(self, random, seen):
        self.random, self.names = random, Names(random, seen)
        self.weights = [operation.weight for operation in operations()]
        actions = [f"{operation.service}:{operation.name}" for operation in operations()]
        self.grammar = Grammar(random, self.names, actions)
        self.chance = self.grammar.chance
        self.by_member = {member: draw for names, draw in self.texts() for member in names.split()}

    def request(self):
        """An operation, and its input as JSON has it."""
        self.operation = self.random.choices(operations(), self.weights)[0]
        request = self.message(self.operation.message)
        if self.chance(0.8):
            request = self.coherent(request)
        return self.operation, request

    def coherent(self, request):
        """Replaces members that only work together."""
        names = self.names
        match self.operation.name:
            case "CreateKey" if self.chance(0.1):
                return request | {"Origin": "EXTERNAL"}
            case "CreateKey" if self.chance(0.05):
                store = {"CustomKeyStoreId": names.recent("CustomKeyStoreId", "cks-1")}
                return store | {"Origin": "EXTERNAL_KEY_STORE", "XksKeyId": names.name()}
            case "CreateCustomKeyStore":
                return {
                    "CustomKeyStoreName": names.name(),
                    "CustomKeyStoreType": "EXTERNAL_KEY_STORE",
                    "XksProxyConnectivity": "PUBLIC_ENDPOINT",
                    "XksProxyUriEndpoint": ENDPOINT,
                    "XksProxyUriPath": f"/{names.name()}/kms/xks/v1",
                    "XksProxyAuthenticationCredential": FIRST,
                }
            case "UpdateCustomKeyStore":
                store = {"CustomKeyStoreId": request.get("CustomKeyStoreId")}
                return store | {"NewCustomKeyStoreName": names.name()}
            case "CreateGrant":
                allowed = self.random.sample(["Decrypt", "DescribeKey", "CreateGrant"], 2)
                return request | {"Operations": allowed}
            case "AssumeRole" | "GetFederationToken":
                kept = ("RoleArn", "RoleSessionName", "Name", "Policy", "PolicyArns")
                return {name: value for name, value in request.items() if name in kept}
            case "ReplicateKey" | "UpdatePrimaryRegion":
                return request | {"KeyId": names.recent("multi-Region key", "alias/a")}
            case "RevokeGrant" | "RetireGrant":
                grant = names.recent("grant", {"KeyId": ""})
                arn = f"arn:aws:kms:{REGION}:{ACCOUNT}:key/{grant['KeyId']}"
                return grant | {"KeyId": arn}
            case "GetParametersForImport":
                how = {"WrappingAlgorithm": OAEP[1], "WrappingKeySpec": "RSA_2048"}
                return how | {"KeyId": names.recent("EXTERNAL", "alias/a")}
            case "ImportKeyMaterial":
                return request | self.wrapped_material()
        return request

    def wrapped_material(self):
        given = self.names.recent("import", {})
        if given.get("WrappingAlgorithm") not in OAEP:
            return {}
        material = self.names.name().encode() * 32
        wrapped = wrap(given["WrappingAlgorithm"], base64.b64decode(given["PublicKey"]), material)
        members = {name: given[name] for name in ("KeyId", "ImportToken")}
        return members | {"EncryptedKeyMaterial": base64.b64encode(wrapped).decode()}

    def message(self, descriptor):
        made = {}
        for field in descriptor.fields:
            presence = 0.995 if options(field).get("required") else PRESENCE.get(field.json_name)
            if self.chance(presence or 0.3):
                made[field.json_name] = self.member(field)
        return made

    def member(self, field):
        count = self.random.choice([0, 1, 1, 1, 1, 1, 2, 2, 3])
        if field.message_type and field.message_type.GetOptions().map_entry:
            return {self.names.name(): self.names.name() for _ in range(count)}
        if field.is_repeated:
            return [self.value(field) for _ in range(count)]
        return self.value(field)

    def value(self, field):
        limits = options(field)
        low, high = limits.get("min", 1), min(limits.get("max", 64), 50_000)
        match field.type:
            case FieldDescriptor.TYPE_MESSAGE if field.message_type.name == "Timestamp":
                return int(time.time()) + self.random.choice([-1, 2, 3600])
            case FieldDescriptor.TYPE_MESSAGE:
                return self.message(field.message_type)
            case FieldDescriptor.TYPE_ENUM:
                texts = (options(value).get("text") for value in field.enum_type.values)
                return self.random.choice([text for text in texts if text and not SLOW.match(text)])
            case FieldDescriptor.TYPE_BOOL:
                return self.chance(0.6)
            case FieldDescriptor.TYPE_INT32:
                return self.random.choice(
                    [low, high, 7, 90, 3600, self.random.randint(0, high + 1)]
                )
            case FieldDescriptor.TYPE_BYTES:
                blob = base64.b64encode(self.random.randbytes(32)).decode()
                return self.names.recent(field.json_name, blob)
        if self.chance(0.01):
            return self.random.choice(["", "x" * high, "x" * (high + 1), "é", "a b", "arn:x"])
        return self.by_member.get(field.json_name, self.names.name)()

    def texts(self):
        """For the members with these names, what draws a text."""
        names, grammar, choice = self.names, self.grammar, self.random.choice

        def recent(kind):
            return lambda: names.recent(kind, "0" * 20)

        def policy():
            return grammar.document("key" if self.operation.service == "kms" else "identity")

        def document():
            is_trust = self.operation.name == "UpdateAssumeRolePolicy"
            return grammar.document("trust" if is_trust else "identity")

        def policy_name():
            return "default" if self.operation.service == "kms" else names.name()

        return [
            ("KeyId TargetKeyId SourceKeyId DestinationKeyId", names.key),
            ("AliasName", names.alias),
            ("Policy", policy),
            ("PolicyDocument PolicyInputList", document),
            ("AssumeRolePolicyDocument", lambda: grammar.document("trust")),
            ("PolicyName", policy_name),
            ("GranteePrincipal RetiringPrincipal PolicySourceArn", grammar.principal),
            ("GranteeServicePrincipal RetiringServicePrincipal", lambda: "logs.amazonaws.com"),
            ("SourceArn", lambda: f"arn:aws:logs:{REGION}:{ACCOUNT}:x"),
            ("PolicyArn PermissionsBoundary arn", names.policy_arn),
            ("RoleArn", recent("Role.Arn")),
            ("AccessKeyId", recent("AccessKey.AccessKeyId")),
            ("GrantId", recent("GrantId")),
            ("GrantToken GrantTokens", recent("GrantToken")),
            ("KeyMaterialId", recent("KeyMaterialId")),
            ("CustomKeyStoreId", recent("CustomKeyStoreId")),
            ("OpenIDConnectProviderArn", names.provider_arn),
            ("Url", lambda: f"https://{names.name()}.issuer.test"),
            ("ThumbprintList", lambda: choice("01") * 40),
            ("ReplicaRegion PrimaryRegion", lambda: choice([OTHER_REGION] * 3 + [REGION])),
            ("Path NewPath PathPrefix", lambda: choice(["/", "/", "/a/"])),
            ("VersionId", lambda: f"v{self.random.randint(1, 7)}"),
            ("Key TagKey TagKeys TransitiveTagKeys", lambda: choice(["team", "Team", "a", "b"])),
            ("Value TagValue", lambda: choice(["red", "Red", ""])),
            ("Name RoleSessionName ExternalId SourceIdentity", lambda: names.name() * 2),
            ("ActionNames", lambda: choice(grammar.actions)),
        ]

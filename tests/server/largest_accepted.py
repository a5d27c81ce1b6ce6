"""The largest requests that succeed: those of `largest`, about things that exist.

A request that names nothing real is refused early. These go all the way, to the log and the disk.
"""

import base64
import functools
import itertools
import socket

from server import largest
from server.largest import compact
from support import walk_world
from support.node import ACCOUNT, OTHER_REGION

IAM, ROOT = f"arn:aws:iam::{ACCOUNT}:", f"arn:aws:iam::{ACCOUNT}:root"
# They need a key store, an identity provider, a service, or a message that Keystead never sends.
NOT_PREPARED = {
    *(f"{verb}CustomKeyStore" for verb in ("Create", "Update", "Delete", "Connect", "Disconnect")),
    "AssumeRoleWithWebIdentity",
    "DecodeAuthorizationMessage",
    "GetForwardAccessToken",
}
# Members that exclude others, or that ask for something that is not prepared.
LEFT_OUT = {
    *("CustomKeyStoreId", "CustomKeyStoreName", "XksKeyId", "CustomerMasterKeySpec", "KeySpec"),
    *("GranteeServicePrincipal", "RetiringServicePrincipal", "Recipient", "DryRunModifiers"),
    *("Marker", "GrantToken", "KeyMaterialId", "ValidTo", "ResourceOwners", "IncludeKeyMaterial"),
    *("SerialNumber", "TokenCode", "OrderedOrganizationPolicyInputList", "PolicyExclusionList"),
    *("ResourceHandlingOption", "MinimumSessionTokenSize", "ProvidedContexts"),
}
KINDS = {
    walk_world.SIGNING: ("Sign", "Verify", "GetPublicKey"),
    walk_world.MAC: ("GenerateMac", "VerifyMac"),
    walk_world.AGREEMENT: ("DeriveSharedSecret",),
    walk_world.ENCAPSULATION: ("Encapsulate", "Decapsulate"),
    walk_world.IMPORTED: (
        "GetParametersForImport",
        "ImportKeyMaterial",
        "DeleteImportedKeyMaterial",
    ),
    walk_world.SYMMETRIC + walk_world.MULTI_REGION: ("ReplicateKey",),
    walk_world.SYMMETRIC + walk_world.REPLICATED: ("UpdatePrimaryRegion",),
}
# What must have happened to the same things before.
BEFORE = {
    "CancelKeyDeletion": "ScheduleKeyDeletion",
    "DeleteAlias": "CreateAlias",
    "UpdateAlias": "CreateAlias",
    "RemoveUserFromGroup": "AddUserToGroup",
    "DeletePolicyVersion": "CreatePolicyVersion",
    "DeleteRolePermissionsBoundary": "PutRolePermissionsBoundary",
    "DeleteUserPermissionsBoundary": "PutUserPermissionsBoundary",
    "RemoveClientIDFromOpenIDConnectProvider": "AddClientIDToOpenIDConnectProvider",
} | {
    f"{verb}{entity}Policy": f"{before}{entity}Policy"
    for entity in ("User", "Group", "Role")
    for verb, before in (("Get", "Put"), ("Delete", "Put"), ("Detach", "Attach"))
}
NUMBERS = itertools.count(1)
ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}


def document(statement, counted, length=131_072):
    """A policy with as many statements as its quota allows, and white space up to its length."""
    each = len(compact([statement] * 2)) - len(compact([statement]))
    return compact([statement] * ((counted - len(compact([]))) // each)).ljust(length)


KEY_POLICY = document(ALLOW | {"Principal": {"AWS": ROOT}}, 32_000, 32_768)
TRUST = document({"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": ROOT}}, 2048)
INLINE_QUOTAS = {"PutUserPolicy": 2048, "PutGroupPolicy": 5120, "PutRolePolicy": 10_240}
CONTEXT = {f"{at:04}": "" for at in range(2048)}


@functools.cache
def closed_port():
    """A socket that does not listen, for a node that fetches the keys of an identity provider."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    return held


class World:
    """The things that one operation is about. Each is created when a request first names it."""

    def __init__(self, node, operation):
        self.node, self.operation, self.known = node, operation, {}
        self.account, self.iam = walk_world.Account(node), node.client("iam")
        self.number = next(NUMBERS)

    def send(self):
        """The reply to the request."""
        if before := BEFORE.get(self.operation):
            reply = largest.send(self.node, before, self.input_of(before))
            assert reply.status == 200, f"{before}: {reply.text}"
        caller = self.user() if self.operation in ("AssumeRole", "GetFederationToken") else None
        return largest.send(self.node, self.operation, self.input_of(self.operation), caller)

    def user(self):
        """The credentials of a user who may do everything."""
        named = {"UserName": self.entity("User")}
        self.iam.attach_user_policy(**named, PolicyArn=self.policy())
        key = self.iam.create_access_key(**named)["AccessKey"]
        return key["AccessKeyId"], key["SecretAccessKey"]

    def input_of(self, operation):
        shape = largest.operations()[operation].input_shape
        members = shape.members if shape else {}
        names = [name for name in members if name not in LEFT_OUT]
        return {name: self.member(operation, name, members[name]) for name in names}

    def member(self, operation, name, shape):
        if operation == f"Create{name.removesuffix('Name')}" and name != "AliasName":
            return self.name(shape.metadata["max"])
        is_kms = largest.operations()[operation].service_model.service_name == "kms"
        found = self.of_kms(name, shape) if is_kms else self.of_iam(operation, name, shape)
        return found or largest.value(name, shape, 50 if name in ("Tags", "TagKeys") else 1)

    def name(self, length):
        return f"n{self.number}-".ljust(length, "n")

    def once(self, name, make):
        if name not in self.known:
            self.known[name] = make()
        return self.known[name]

    @property
    def key(self):
        kinds = (kind for kind, names in KINDS.items() if self.operation in names)
        return self.once("key", lambda: self.account.key(next(kinds, walk_world.SYMMETRIC)))

    def made(self, operation, member):
        """A blob that the key makes for the largest input of another operation."""
        reply = largest.send(self.node, operation, self.input_of(operation))
        return base64.b64decode(reply.body[member])

    def of_kms(self, name, shape):
        match name:
            case "KeyId" | "TargetKeyId" | "SourceKeyId" | "DestinationKeyId":
                return self.key.arn
            case "AliasName":
                return "alias/" + self.name(250)
            case "EncryptionContext" | "SourceEncryptionContext" | "DestinationEncryptionContext":
                return CONTEXT
            case "GrantTokens":
                grant = {
                    "KeyId": self.key.id,
                    "GranteePrincipal": ROOT,
                    "Operations": ["DescribeKey"],
                }
                return [self.account.ok("CreateGrant", grant)["GrantToken"]] * shape.metadata["max"]
            case "Constraints":
                pairs = {str(at).ljust(100_000, "k"): "v" * 384 for at in range(8)}
                return {"EncryptionContextSubset": pairs}
            case "GrantId":
                return self.key.grant()
            case "CiphertextBlob":
                return self.made("Encrypt", name)
            case "Signature":
                return self.made("Sign", name)
            case "Mac":
                return self.made("GenerateMac", name)
            case "SharedSecretCiphertextBlob":
                return self.made("Encapsulate", name)
            case "ImportToken" | "EncryptedKeyMaterial":
                return base64.b64decode(self.key.material()[name])
        return {
            "Policy": KEY_POLICY,
            "PolicyName": "default",
            "GranteePrincipal": ROOT,
            "RetiringPrincipal": ROOT,
            "ReplicaRegion": OTHER_REGION,
            "PrimaryRegion": OTHER_REGION,
            "PendingWindowInDays": 30,
            "KeyUsage": "ENCRYPT_DECRYPT",
            "KeyPairSpec": "ECC_NIST_P521",
            "SigningAlgorithm": "ECDSA_SHA_256",
            "MacAlgorithm": "HMAC_SHA_256",
            "PublicKey": base64.b64decode(walk_world.AGREED["PublicKey"]),
            "WrappingAlgorithm": "RSAES_OAEP_SHA_256",
            "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
            "ImportType": "EXISTING_KEY_MATERIAL",
        }.get(name)

    def entity(self, kind):
        """The name of a user, group or role."""
        about = {f"{kind}Name": self.name(64)}
        about |= {"AssumeRolePolicyDocument": TRUST} if kind == "Role" else {}
        self.once(kind, lambda: getattr(self.iam, f"create_{kind.lower()}")(**about))
        return self.name(64)

    def policy(self):
        about = {"PolicyName": self.name(128), "PolicyDocument": document(ALLOW, 6144)}
        return self.once("policy", lambda: self.iam.create_policy(**about)["Policy"]["Arn"])

    def of_iam(self, operation, name, shape):
        url = f"https://localhost:{closed_port().getsockname()[1]}/{self.name(200)}"
        match name:
            case "UserName" | "GroupName" | "RoleName":
                return self.entity(name.removesuffix("Name"))
            case "NewUserName" | "NewGroupName":
                return "new-" + self.name(shape.metadata["max"] - 4)
            case "PolicyArn" | "PermissionsBoundary":
                return self.policy()
            case "PolicyArns":
                return [{"arn": self.policy()}] * 10
            case "PolicySourceArn" | "CallerArn":
                return f"{IAM}user/{self.entity('User')}"
            case "AccessKeyId":
                return self.iam.create_access_key(UserName=self.entity("User"))["AccessKey"][name]
            case "OpenIDConnectProviderArn":
                return self.once(
                    name, lambda: self.iam.create_open_id_connect_provider(Url=url)[name]
                )
            case "PolicyDocument" if operation != "UpdateAssumeRolePolicy":
                return document(ALLOW, INLINE_QUOTAS.get(operation, 6144))
            case "RoleArn":
                return f"{IAM}role/{self.entity('Role')}"
            case "Tags" | "TransitiveTagKeys" if operation in ("AssumeRole", "GetFederationToken"):
                return largest.value(name, shape, 2)
            case "DurationSeconds":
                return 3600
        return {
            "Url": url,
            "ClientIDList": [f"{at}".ljust(255, "c") for at in range(100)],
            "ThumbprintList": [str(at) * 40 for at in range(5)],
            "VersionId": "v2" if operation == "DeletePolicyVersion" else "v1",
            "PolicyDocument": TRUST,
            "AssumeRolePolicyDocument": TRUST,
            "Policy": document(ALLOW, 1024, 2048),
            "PolicyInputList": [document(ALLOW, 10_240, 0)] * 40,
            "PermissionsBoundaryPolicyInputList": [document(ALLOW, 10_240, 0)],
            "ResourcePolicy": KEY_POLICY,
            "ResourceOwner": ROOT,
            "ActionNames": [f"kms:{at}".ljust(128, "a") for at in range(800)],
        }.get(name)

"""Small requests that ask for much work or a large reply."""

import grpc
from server.largest import compact
from server.largest_accepted import ALLOW, ROOT, TRUST

STS = "/keystead.sts.v1.SecurityTokenService"


def simulation(policies, results):
    """An input of SimulateCustomPolicy in which each result names every statement."""
    return {
        "PolicyInputList": [compact([ALLOW] * 200)] * policies,
        "ActionNames": [f"kms:Action{at}" for at in range(results // 10)],
        "ResourceArns": [f"arn:aws:s3:::bucket-{at}" for at in range(10)],
        "MaxItems": 1000,
    }


def conditional(operator, pattern, **more):
    """A statement that compares the value `a` of the encryption context with a pattern."""
    return ALLOW | more | {"Condition": {operator: {"kms:EncryptionContext:a": pattern}}}


def key_with(kms, operator, pattern):
    """A key whose policy has such a statement besides the one for the account."""
    owner = {"Principal": {"AWS": ROOT}}
    statements = [ALLOW | owner, conditional(operator, pattern, **owner)]
    return kms.create_key(Policy=compact(statements))["KeyMetadata"]["Arn"]


def repeated_variable(kms, length):
    """An input of Encrypt for a key whose policy repeats a value of this length 1,100 times."""
    key = key_with(kms, "StringEqualsIgnoreCase", "${kms:EncryptionContext:a}" * 1100)
    return {"KeyId": key, "Plaintext": b"x", "EncryptionContext": {"a": "a" * length}}


def padded_roles(iam, count, path):
    """Creates roles whose trust policies are 128 KiB long, and returns their names."""
    names = [f"{path.strip('/')}-{at:04}" for at in range(count)]
    for name in names:
        iam.create_role(RoleName=name, Path=path, AssumeRolePolicyDocument=TRUST)
    return names


def long_grants(kms, count):
    """Creates a key with grants of 250 kB each, and returns the key and their ids."""
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    grant = {"KeyId": key, "GranteePrincipal": ROOT, "RetiringPrincipal": ROOT}
    grant["Constraints"] = {"EncryptionContextSubset": {"k" * 250_000: "v"}}
    return key, [kms.create_grant(**grant, Operations=["Decrypt"])["GrantId"] for _ in range(count)]


def many_policy_arns(node, count):
    """The error for an unsigned AssumeRoleWithWebIdentity over gRPC with so many short ARNs."""
    with grpc.insecure_channel(f"{node.host}:{node.port}") as channel:
        try:
            channel.unary_unary(f"{STS}/AssumeRoleWithWebIdentity")(POLICY_ARN * count, timeout=120)
        except grpc.RpcError as error:
            return error
    raise AssertionError("the call succeeded")


# The field `policy_arns` with the ARN "a".
POLICY_ARN = b"\x2a\x03\x0a\x01a"

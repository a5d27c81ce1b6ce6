"""What release 0.2.0 added to the stored data. Each function takes the World of freeze.py."""

import json
import time

from data import backends
from data.answers import exports, policy, published
from support.key_stores import Store, external

MESSAGE = b"written once"
POWER_USER = "arn:aws:iam::aws:policy/AWSKeyManagementServicePowerUser"
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"
# Several times `keys.use_interval`.
REPORT_SECONDS = 4


def add_all(world):
    """Returns the members that expected.json gets for them."""
    use_key_stores(world)
    attach_aws_policies(world)
    federate(world)
    world.run("cluster", "rotate-authority")
    return {
        "proxy_keys": dict(world.backends.proxy.keys),
        "published": publish(world),
        "used_role": use_once(world),
    }


def use_key_stores(world):
    """A connected store of each type and a disconnected one, each with a ciphertext."""
    in_hsm = {
        "CustomKeyStoreName": "hsm",
        "CloudHsmClusterId": backends.CLUSTER,
        "KeyStorePassword": backends.PIN,
        "TrustAnchorCertificate": "none",
    }
    for asked in (in_hsm, external(), external()):
        store = Store(world.kms, asked).connect()
        made = world.kms.encrypt(KeyId=store.key()["KeyId"], Plaintext=MESSAGE)
        world.ask("decrypt", CiphertextBlob=made["CiphertextBlob"])
    store.disconnect()
    world.ask("describe_custom_key_stores")


def attach_aws_policies(world):
    """AWS managed policies: attached, as a boundary, and as the policy of a session."""
    iam = world.iam
    user = iam.create_user(UserName="power", PermissionsBoundary=POWER_USER)["User"]["Arn"]
    iam.attach_user_policy(UserName="power", PolicyArn=ADMINISTRATOR)
    world.callers["power"] = exports(iam.create_access_key(UserName="power")["AccessKey"])
    trust = policy("Allow", "sts:AssumeRole", Principal={"AWS": user})
    role = iam.create_role(RoleName="admin", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.attach_role_policy(RoleName="admin", PolicyArn=ADMINISTRATOR)
    # The boundary does not allow AssumeRole.
    iam.delete_user_permissions_boundary(UserName="power")
    session = world.client("sts", "power").assume_role(
        RoleArn=role, RoleSessionName="narrow", PolicyArns=[{"arn": POWER_USER}]
    )
    iam.put_user_permissions_boundary(UserName="power", PermissionsBoundary=POWER_USER)
    world.callers["narrowed session"] = exports(session["Credentials"])
    key = world.kms.create_key()["KeyMetadata"]["KeyId"]
    blob = world.kms.encrypt(KeyId=key, Plaintext=MESSAGE)["CiphertextBlob"]
    for caller in ("power", "narrowed session"):
        world.ask("describe_key", caller, KeyId=key)
        world.ask("decrypt", caller, CiphertextBlob=blob)
    world.ask("get_user", service="iam", UserName="power")
    world.ask("list_attached_user_policies", service="iam", UserName="power")
    world.ask("list_entities_for_policy", service="iam", PolicyArn=ADMINISTRATOR)


def federate(world):
    """A key policy that names a user and a federated user, and a grant for another one."""
    kms, iam = world.kms, world.iam
    user = iam.create_user(UserName="broker")["User"]["Arn"]
    federates = policy("Allow", "sts:GetFederationToken", "*")
    iam.put_user_policy(UserName="broker", PolicyName="federates", PolicyDocument=federates)
    world.callers["broker"] = exports(iam.create_access_key(UserName="broker")["AccessKey"])
    arns, sts = {}, world.client("sts", "broker")
    for name in ("named", "granted", "other"):
        made = sts.get_federation_token(Name=name, Policy=policy("Allow", "kms:*", "*"))
        world.callers[f"{name} federated session"] = exports(made["Credentials"])
        arns[name] = made["FederatedUser"]["Arn"]
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    document = json.loads(kms.get_key_policy(KeyId=key)["Policy"])
    named = policy("Allow", "kms:Decrypt", "*", Principal={"AWS": [user, arns["named"]]})
    document["Statement"] += json.loads(named)["Statement"]
    kms.put_key_policy(KeyId=key, Policy=json.dumps(document))
    kms.create_grant(
        KeyId=key,
        GranteePrincipal=arns["granted"],
        RetiringPrincipal=user,
        Operations=["DescribeKey"],
    )
    blob = kms.encrypt(KeyId=key, Plaintext=MESSAGE)["CiphertextBlob"]
    for caller in ("broker", *(f"{name} federated session" for name in arns)):
        world.ask("get_caller_identity", caller, "sts")
        # Not what the grant allows: 0.2.0 denies that, and a wrong answer must not be kept.
        world.ask("decrypt", caller, CiphertextBlob=blob)


def publish(world):
    """Publishes two keys; returns the key set."""
    for spec in ("RSA_2048", "ECC_NIST_P256"):
        key = world.kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]
        world.kms.create_alias(AliasName=f"alias/well-known/jwks/{spec}", TargetKeyId=key["KeyId"])
    return published(world.kms.meta.endpoint_url, key["AWSAccountId"])


def use_once(world):
    """An access key and a role that nobody uses again; returns the role with its last use."""
    iam = world.iam
    user = iam.create_user(UserName="visitor")["User"]["Arn"]
    access_key = iam.create_access_key(UserName="visitor")["AccessKey"]
    world.callers["visitor"] = exports(access_key)
    trust = policy("Allow", "sts:AssumeRole", Principal={"AWS": user})
    role = iam.create_role(RoleName="visited", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    session = world.client("sts", "visitor").assume_role(RoleArn=role, RoleSessionName="once")
    world.callers["visitor session"] = exports(session["Credentials"])
    world.client("sts", "visitor session").get_caller_identity()
    time.sleep(REPORT_SECONDS)
    world.ask("get_access_key_last_used", service="iam", AccessKeyId=access_key["AccessKeyId"])
    used = iam.get_role(RoleName="visited")["Role"]
    assert used["RoleLastUsed"]["LastUsedDate"]
    return used

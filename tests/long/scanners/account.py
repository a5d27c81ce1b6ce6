"""An account with known faults, and beside each fault something that is in order."""

from support.policies import FOREIGN_ROOT, ROOT, allow, policy, statement, text_of

ADMINISTRATOR_ACCESS = "arn:aws:iam::aws:policy/AdministratorAccess"


def create_keys(kms):
    """Returns the ARNs of the keys by their names. Only `plain` has no owner."""

    def create(name, **parameters):
        owner = [] if name == "plain" else [{"TagKey": "owner", "TagValue": "shop"}]
        arn = kms.create_key(Tags=owner, **parameters)["KeyMetadata"]["Arn"]
        kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=arn)
        return arn

    def usable_by(principal):
        use = statement(Principal={"AWS": principal}, Action="kms:Decrypt")
        return text_of(policy(statement(), use))

    keys = {
        "plain": create("plain"),
        "rotated": create("rotated"),
        "public": create("public", Policy=usable_by("*")),
        "shared": create("shared", Policy=usable_by(FOREIGN_ROOT)),
        "disabled": create("disabled"),
        "doomed": create("doomed"),
        "signing": create("signing", KeySpec="ECC_NIST_EDWARDS25519", KeyUsage="SIGN_VERIFY"),
        "post-quantum": create("post-quantum", KeySpec="ML_DSA_65", KeyUsage="SIGN_VERIFY"),
        "multi-region": create("multi-region", MultiRegion=True),
    }
    kms.enable_key_rotation(KeyId=keys["rotated"])
    kms.disable_key(KeyId=keys["disabled"])
    kms.schedule_key_deletion(KeyId=keys["doomed"])
    kms.create_grant(KeyId=keys["shared"], GranteePrincipal=FOREIGN_ROOT, Operations=["Encrypt"])
    return keys


def create_identities(iam):
    """`admin` may do everything, and has two access keys. `shop` has one, and a group."""
    for name, key_count in (("admin", 2), ("shop", 1)):
        iam.create_user(UserName=name, Tags=[{"Key": "owner", "Value": name}])
        for _ in range(key_count):
            iam.create_access_key(UserName=name)
    iam.attach_user_policy(UserName="admin", PolicyArn=ADMINISTRATOR_ACCESS)

    iam.create_group(GroupName="applications")
    iam.add_user_to_group(GroupName="applications", UserName="shop")
    actions = {"all-of-kms": "kms:*", "encrypt": "kms:Encrypt", "escalate": "iam:CreateAccessKey"}
    for name, action in actions.items():
        document = text_of(policy(allow(action)))
        tags = [{"Key": "owner", "Value": "shop"}]
        created = iam.create_policy(PolicyName=name, PolicyDocument=document, Tags=tags)
        iam.attach_group_policy(GroupName="applications", PolicyArn=created["Policy"]["Arn"])

    for name, trusted in (("own", ROOT), ("foreign", FOREIGN_ROOT)):
        trust = statement(Principal={"AWS": trusted}, Action="sts:AssumeRole", Resource=None)
        iam.create_role(RoleName=name, AssumeRolePolicyDocument=text_of(policy(trust)))
    iam.attach_role_policy(RoleName="foreign", PolicyArn=ADMINISTRATOR_ACCESS)

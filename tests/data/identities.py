"""Users, roles and sessions, with their rights. The functions take the World of freeze.py."""

from data.additions import MESSAGE
from data.answers import exports, policy


def give_rights(world, keys):
    """Makes a user with rights of every kind."""
    kms, iam = world.kms, world.iam
    user = iam.create_user(UserName="clerk", Path="/office/")["User"]["Arn"]
    iam.create_group(GroupName="clerks")
    iam.add_user_to_group(GroupName="clerks", UserName="clerk")
    encrypt = policy("Allow", ["kms:Encrypt"], "*")
    managed = iam.create_policy(PolicyName="encrypts", PolicyDocument=encrypt)["Policy"]["Arn"]
    iam.attach_group_policy(GroupName="clerks", PolicyArn=managed)
    looks = policy("Allow", ["kms:DescribeKey", "kms:ListGrants"], "*")
    iam.put_user_policy(UserName="clerk", PolicyName="looks", PolicyDocument=looks)
    bound = policy("Allow", ["kms:Encrypt", "kms:Decrypt", "kms:DescribeKey"], "*")
    boundary = iam.create_policy(PolicyName="bound", PolicyDocument=bound)["Policy"]["Arn"]
    iam.put_user_permissions_boundary(UserName="clerk", PermissionsBoundary=boundary)
    arn = kms.describe_key(KeyId=keys["untagged"])["KeyMetadata"]["Arn"]
    denied = policy("Deny", ["kms:Encrypt"], arn)
    iam.put_group_policy(GroupName="clerks", PolicyName="not", PolicyDocument=denied)
    kms.create_grant(
        KeyId=keys["enabled"],
        GranteePrincipal=user,
        Operations=["Decrypt"],
        Constraints={"EncryptionContextSubset": {"name": "enabled"}},
    )
    world.callers["clerk"] = exports(iam.create_access_key(UserName="clerk")["AccessKey"])
    ask_for_rights(world, "clerk", keys)


def ask_for_rights(world, caller, keys):
    """Some that the caller has, and some that it has not."""
    for name in ("enabled", "untagged", "rotated"):
        context = {"name": name}
        made = world.kms.encrypt(KeyId=keys[name], Plaintext=MESSAGE, EncryptionContext=context)
        blob = {"CiphertextBlob": made["CiphertextBlob"], "EncryptionContext": context}
        world.ask("decrypt", caller, **blob)
        # What it would give is another one each time.
        world.ask("encrypt", caller, KeyId=keys[name], Plaintext=MESSAGE, DryRun=True)
        world.ask("describe_key", caller, KeyId=keys[name])
        world.ask("list_grants", caller, KeyId=keys[name])


def give_role(world, keys):
    """Makes a role with all that a role has, and the user who alone may take it on."""
    iam = world.iam
    user = iam.create_user(UserName="porter", Path="/gate/")["User"]["Arn"]
    condition = {"StringEquals": {"sts:ExternalId": "gate-7"}}
    trust = policy("Allow", "sts:AssumeRole", Principal={"AWS": user}, Condition=condition)
    bound = policy("Allow", ["kms:Encrypt", "kms:Decrypt", "kms:DescribeKey"], "*")
    moves = iam.create_policy(PolicyName="moves", PolicyDocument=bound)["Policy"]["Arn"]
    iam.create_role(
        RoleName="mover",
        AssumeRolePolicyDocument=trust,
        Path="/works/",
        Description="moves things",
        MaxSessionDuration=7200,
        PermissionsBoundary=moves,
        Tags=[{"Key": "team", "Value": "blue"}],
    )
    blue = {"StringEquals": {"aws:PrincipalTag/team": "blue"}}
    encrypt = policy("Allow", "kms:Encrypt", "*", Condition=blue)
    iam.put_role_policy(RoleName="mover", PolicyName="blue", PolicyDocument=encrypt)
    opens = policy("Allow", ["kms:Decrypt", "kms:ListGrants"], "*")
    managed = iam.create_policy(PolicyName="opens", PolicyDocument=opens)["Policy"]["Arn"]
    iam.attach_role_policy(RoleName="mover", PolicyArn=managed)
    world.callers["porter"] = exports(iam.create_access_key(UserName="porter")["AccessKey"])
    ask_for_rights(world, "porter", keys)


def take_on(world, keys):
    """Sessions of the user and of the role: one that is revoked, and some made after that."""
    sts = world.client("sts", "porter")

    def of_user():
        return exports(sts.get_session_token(DurationSeconds=129_600)["Credentials"])

    world.callers["revoked session"] = of_user()
    world.run("account", "revoke-sessions", "--account", world.account, "--user", "porter")
    role = world.iam.get_role(RoleName="mover")["Role"]["Arn"]
    asked = {"RoleArn": role, "RoleSessionName": "shift-1", "ExternalId": "gate-7"}
    of_role = sts.assume_role(**asked, DurationSeconds=7200)["Credentials"]
    world.callers |= {"user session": of_user(), "role session": exports(of_role)}
    for caller in ("revoked session", "user session", "role session"):
        world.ask("get_caller_identity", caller, "sts")
        ask_for_rights(world, caller, keys)


def give_provider(world):
    """Registers an issuer of tokens."""
    world.iam.create_open_id_connect_provider(
        Url="https://idp.example.com/tenant",
        ClientIDList=["sts.amazonaws.com", "app"],
        ThumbprintList=["a" * 40],
        Tags=[{"Key": "team", "Value": "gate"}],
    )

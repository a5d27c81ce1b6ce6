"""`keystead key allow` and `key disallow`. The users' own calls judge what the commands say."""

import concurrent.futures
import json
import random

import pytest
from botocore.exceptions import ClientError
from support.commands import Shell
from support.node import ACCOUNT, OTHER_ACCOUNT, OTHER_REGION, serving
from support.people import delete_user, iam_of, new_user, unique_name
from support.policies import allow, deny, policy, statement, text_of
from support.sessions import assume, keys_of, new_role, trust

ACTIONS = "Encrypt", "GenerateDataKey", "DescribeKey"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("allow")) as server:
        yield server


@pytest.fixture(scope="module")
def kms(server):
    return server.client()


@pytest.fixture
def shell(server, tmp_path):
    return Shell(server, tmp_path)


@pytest.fixture
def key(kms):
    return kms.create_key()["KeyMetadata"]["Arn"]


def result(shell, line, **variables):
    return json.loads(shell.output("key", *line.split(), "--json", **variables))


def variables_of(user):
    return {"AWS_ACCESS_KEY_ID": user.access_key[0], "AWS_SECRET_ACCESS_KEY": user.access_key[1]}


def usable(client, key):
    """Those of ACTIONS that really succeed."""
    calls = (
        lambda: client.encrypt(KeyId=key, Plaintext=b"x"),
        lambda: client.generate_data_key(KeyId=key, NumberOfBytes=1),
        lambda: client.describe_key(KeyId=key),
    )
    allowed = set()
    for action, call in zip(ACTIONS, calls, strict=True):
        try:
            call()
            allowed.add(action)
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDeniedException"
    return allowed


def named(rows, user):
    actions = (action for row in rows if row["Principal"] == user.arn for action in row["Actions"])
    return {action.removeprefix("kms:") for action in actions} & set(ACTIONS)


def group_of(server, *users):
    iam, name = iam_of(server), unique_name("group")
    iam.create_group(GroupName=name)
    for user in users:
        iam.add_user_to_group(GroupName=name, UserName=user.name)
    return name


def test_random_changes_say_what_the_users_then_experience(server, shell, key):
    users = [
        new_user(server, Path="/team/"),
        new_user(server, allow("kms:Encrypt", key)),
        new_user(server, deny("kms:GenerateDataKey")),
    ]
    clients = [user.client() for user in users]
    targets = [(f"--user {user.name}", [user]) for user in users]
    targets.append((f"--group {group_of(server, *users[1:])}", users[1:]))
    choose, now = random.Random(102), [usable(client, key) for client in clients]
    for _ in range(24):
        verb, (option, members) = choose.choice(["allow", "disallow"]), choose.choice(targets)
        actions = choose.sample(ACTIONS, choose.randrange(3))
        line = f"{verb} {key} {option}" + (f" --action {','.join(actions)}" if actions else "")
        said, before = result(shell, line), now
        now, wanted = [usable(client, key) for client in clients], set(actions or ACTIONS)
        for user, could, can in zip(users, before, now, strict=True):
            assert named(said.get("Gains", []), user) == can - could, line
            assert named(said.get("Losses", []), user) == could - can, line
            if user not in members:
                assert can == could, line
            elif verb == "allow":
                assert named(said["StillDenied"], user) == wanted - can, line
            else:
                assert named(said["StillAllowed"], user) == can - ({"DescribeKey"} - wanted), line


def test_a_user_gets_a_key_whose_policy_leaves_nothing_to_iam(server, shell, kms):
    only_root = statement(Condition={"StringEquals": {"aws:PrincipalType": "Account"}})
    key = kms.create_key(Policy=text_of(policy(only_root)))["KeyMetadata"]["Arn"]
    user = new_user(server)
    said = shell.output("key", "allow", key, "--user", user.name).decode()
    assert f"{user.arn} gains " in said and usable(user.client(), key) == set(ACTIONS)
    with pytest.raises(ClientError, match="AccessDenied"):
        user.client().disable_key(KeyId=key)
    shell.output("key", "disallow", key, "--user", user.name)
    assert json.loads(kms.get_key_policy(KeyId=key)["Policy"]) == policy(only_root)


def test_a_plan_changes_nothing(server, shell, key):
    user = new_user(server)
    assert named(result(shell, f"allow {key} --user {user.name} --plan")["Gains"], user)
    assert not usable(user.client(), key)
    result(shell, f"allow {key} --user {user.name}")
    assert named(result(shell, f"disallow {key} --user {user.name} --plan")["Losses"], user)
    assert usable(user.client(), key) == set(ACTIONS)


def test_disallow_takes_back_one_key_of_user_create(server, shell, kms, key):
    other, name = kms.create_key()["KeyMetadata"]["Arn"], unique_name()
    made = json.loads(shell.output("user", "create", name, "--key", key, "--key", other, "--json"))
    client = server.client(credentials=(made["AccessKeyId"], made["SecretAccessKey"]))
    assert result(shell, f"disallow {key} --user {name}")["StillAllowed"] == []
    assert (usable(client, key), usable(client, other)) == (set(), set(ACTIONS))


def test_disallow_names_the_role_through_which_a_user_still_gets_in(server, shell, key):
    user, role = new_user(server), unique_name("role")
    trust = {"Effect": "Allow", "Principal": {"AWS": user.arn}, "Action": "sts:AssumeRole"}
    iam_of(server).create_role(RoleName=role, AssumeRolePolicyDocument=text_of(policy(trust)))
    [gain] = result(shell, f"allow {key} --role {role}")["Gains"]
    assert user.arn in gain["AssumedBy"]
    said = shell.output("key", "disallow", key, "--user", user.name).decode()
    assert f"{user.arn} may still call " in said
    assert f" as arn:aws:iam::{ACCOUNT}:role/{role}" in said
    result(shell, f"disallow {key} --role {role}")
    assert result(shell, f"disallow {key} --user {user.name}")["StillAllowed"] == []


def test_disallow_says_that_it_has_not_checked_existing_sessions(server, shell, key):
    user = new_user(server)
    role = new_role(server, document=trust(user.arn))
    session = server.client(credentials=keys_of(assume(user.client("sts"), role)))
    result(shell, f"allow {key} --role {role['RoleName']}")
    iam_of(server).update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=trust())
    done = shell.run("key", "disallow", key, "--user", user.name, "--json")
    assert json.loads(done.stdout)["StillAllowed"] == [] and usable(session, key)
    said = done.stderr.decode()
    assert "existing sessions were not checked" in said and role["Arn"] in said
    done = shell.run("key", "disallow", key, "--role", role["RoleName"])
    assert role["Arn"] not in done.stderr.decode() and not usable(session, key)


def test_disallow_names_a_federated_user_that_the_key_policy_names(server, shell, kms):
    user = new_user(server, allow("sts:GetFederationToken"))
    federated = f"arn:aws:sts::{ACCOUNT}:federated-user/partner"
    partner = statement(Sid="Partner", Principal={"AWS": federated}, Action="kms:Encrypt")
    key = kms.create_key(Policy=text_of(policy(statement(), partner)))["KeyMetadata"]["Arn"]
    said = shell.run("key", "disallow", key, "--user", user.name).stderr.decode()
    assert f"{federated} may call Encrypt." in said and "sts:GetFederationToken" in said
    token = user.client("sts").get_federation_token(Name="partner")
    assert usable(server.client(credentials=keys_of(token)), key) == {"Encrypt"}


def test_a_lifted_condition_is_a_gain_and_a_remaining_one_is_named(server, shell, key):
    condition = {"StringEquals": {"kms:EncryptionContext:team": "hr"}}
    user = new_user(server, allow("kms:Encrypt", key, Condition=condition))
    line = f"{key} --user {user.name} --action Encrypt"
    assert named(result(shell, f"allow {line}")["Gains"], user) == {"Encrypt"}
    said = result(shell, f"disallow {line}")
    assert named(said["Losses"], user) == {"Encrypt"} and not usable(user.client(), key)
    assert "team" in "".join(said["StillAllowed"][0]["Conditions"])


def test_disallow_names_the_stored_keys_that_a_user_keeps(server, shell, key):
    user = new_user(server, allow("kms:ListStoredKeys", key))
    said = shell.output("key", "disallow", key, "--user", user.name).decode()
    assert "ListStoredKeys" in said and "keystead user delete" in said


def test_disallow_names_the_replicas_and_the_other_accounts(node, tmp_path):
    kms, user = node.client(), new_user(node)
    foreign = statement(Principal={"AWS": OTHER_ACCOUNT}, Action="kms:Decrypt")
    made = kms.create_key(MultiRegion=True, Policy=text_of(policy(statement(), foreign)))
    key = made["KeyMetadata"]["KeyId"]
    kms.replicate_key(KeyId=key, ReplicaRegion=OTHER_REGION)
    said = result(Shell(node, tmp_path), f"disallow {key} --user {user.name}")
    assert said["UnchangedRegions"] == [OTHER_REGION]
    assert OTHER_ACCOUNT in "".join(said["PrincipalsOfOtherAccounts"])


def test_concurrent_commands_lose_no_change(server, shell, key):
    users = [new_user(server) for _ in range(6)]
    for verb, expected in ("allow", set(ACTIONS)), ("disallow", set()):
        lines = [f"{verb} {key} --user {user.name}" for user in users]
        with concurrent.futures.ThreadPoolExecutor(len(users)) as pool:
            list(pool.map(lambda line: result(shell, line), lines))
        assert [usable(user.client(), key) for user in users] == [expected] * len(users)


def test_concurrent_commands_give_no_key_of_user_create_back(server, shell, kms):
    keys, name = [kms.create_key()["KeyMetadata"]["Arn"] for _ in range(3)], unique_name()
    options = (word for key in keys for word in ("--key", key))
    made = json.loads(shell.output("user", "create", name, *options, "--json"))
    client = server.client(credentials=(made["AccessKeyId"], made["SecretAccessKey"]))
    with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
        list(pool.map(lambda key: result(shell, f"disallow {key} --user {name}"), keys))
    assert not any(usable(client, key) for key in keys)


def test_a_deleted_user_blocks_nothing_and_leaves_nothing_to_a_namesake(server, shell, key):
    first, colleague = new_user(server), new_user(server)
    result(shell, f"allow {key} --user {first.name}")
    delete_user(iam_of(server), first.name)
    namesake = new_user(server, name=first.name)
    result(shell, f"allow {key} --user {colleague.name}")
    assert usable(colleague.client(), key) and not usable(namesake.client(), key)


def test_an_administrator_of_the_key_alone_is_told_what_is_not_known(server, shell, key):
    owner, user = new_user(server, allow("kms:*", key)), new_user(server)
    with_path = new_user(server, Path="/team/")
    result(shell, f"allow {key} --user {with_path.name}")
    result(shell, f"disallow {key} --user {with_path.name.upper()}", **variables_of(owner))
    assert not usable(with_path.client(), key)
    shell.error("key", "disallow", key, "--user", "misspelt", **variables_of(owner))
    for verb, expected in ("allow", set(ACTIONS)), ("disallow", set()):
        said = result(shell, f"{verb} {key} --user {user.name}", **variables_of(owner))
        assert not said["IsComplete"] and usable(user.client(), key) == expected


def test_a_user_of_the_key_cannot_pass_it_on(server, shell, key):
    user, friend = new_user(server), new_user(server)
    result(shell, f"allow {key} --user {user.name}")
    shell.error("key", "allow", key, "--user", friend.name, **variables_of(user))
    assert not usable(friend.client(), key)


@pytest.mark.parametrize(
    ("options", "cause"),
    [("--user nobody", "NoSuchEntity"), ("--user {} --action PutKeyPolicy", "not a use")],
)
def test_bad_input_changes_nothing(server, shell, kms, key, options, cause):
    before = kms.get_key_policy(KeyId=key)["Policy"]
    assert cause in shell.error("key", "allow", key, *options.format(new_user(server).name).split())
    assert kms.get_key_policy(KeyId=key)["Policy"] == before


def test_a_colleague_lists_keys_only_with_that_permission(server, shell, key):
    user = new_user(server)
    result(shell, f"allow {key} --user {user.name}")
    assert "--list-keys" in shell.error("key", "list", **variables_of(user))
    result(shell, f"allow {key} --user {user.name} --list-keys")
    assert key in {row["Arn"] for row in result(shell, "list", **variables_of(user))}
    result(shell, f"disallow {key} --user {user.name} --list-keys")
    shell.error("key", "list", **variables_of(user))

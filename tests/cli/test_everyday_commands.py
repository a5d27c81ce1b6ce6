"""The commands for aliases, tags, groups, applications and kinds of keys, judged with boto3."""

import json

import pytest
from support.commands import Shell
from support.expect import refused, unique_alias
from support.families import ALGORITHMS
from support.iam_world import arn, fresh, key_of, new_user
from support.node import ACCOUNT, REGION
from support.policies import allow, policy, text_of

SLOW_SPECS = {"RSA_3072", "RSA_4096"}
USUAL_SPECS = {
    "ENCRYPT_DECRYPT": "SYMMETRIC_DEFAULT",
    "SIGN_VERIFY": "ECC_NIST_P256",
    "GENERATE_VERIFY_MAC": "HMAC_256",
    "KEY_AGREEMENT": "ECC_NIST_P256",
    "ENCAPSULATE_DECAPSULATE": "ML_KEM_768",
}
DOCUMENT = text_of(policy(allow("kms:GenerateRandom")))


@pytest.fixture
def shell(node, tmp_path):
    return Shell(node, tmp_path)


@pytest.fixture(scope="module")
def iam(node):
    return node.client("iam")


@pytest.fixture
def alias(kms, key):
    name = unique_alias()
    kms.create_alias(AliasName=name, TargetKeyId=key["KeyId"])
    return name


@pytest.fixture
def group(iam):
    return iam.create_group(GroupName=fresh("group"))["Group"]["GroupName"]


def caller(iam, *actions):
    """Returns the variables of a new user who may do only these actions."""
    access_key = key_of(iam, new_user(iam, *map(allow, actions)))
    return {
        "AWS_ACCESS_KEY_ID": access_key["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": access_key["SecretAccessKey"],
    }


def result(shell, *words, **variables):
    return json.loads(shell.output(*words, "--json", **variables))


def refusal(shell, *words, **variables):
    """Returns the error of a command, whether its parser or the node refuses it."""
    done = shell.run(*words, **variables)
    assert done.returncode in (1, 2, 3) and not done.stdout, done
    return done.stderr.decode()


def row_of(table, name):
    [row] = [line for line in table.decode().splitlines() if line.startswith(f"{name} ")]
    return row


def target(kms, alias):
    return kms.describe_key(KeyId=alias)["KeyMetadata"]["KeyId"]


def tags(kms, key):
    listed = kms.list_resource_tags(KeyId=key["KeyId"])["Tags"]
    return {tag["TagKey"]: tag["TagValue"] for tag in listed}


def members(iam, group):
    return [user["UserName"] for user in iam.get_group(GroupName=group)["Users"]]


class TestAliases:
    def test_one_is_added_moved_and_removed(self, shell, kms, key, alias):
        first, second = key["KeyId"], kms.create_key()["KeyMetadata"]
        name = fresh("name")
        full = f"alias/{name}"
        added = result(shell, "key", "alias", "add", name, "--key", alias)
        assert added == {"AliasName": full, "TargetKeyId": first, "PreviousKeyId": None}
        assert target(kms, full) == first
        moved = result(shell, "key", "alias", "move", full, "--key", second["Arn"])
        assert moved == {"AliasName": full, "TargetKeyId": second["KeyId"], "PreviousKeyId": first}
        assert target(kms, full) == second["KeyId"]
        assert second["KeyId"] in shell.output("key", "alias", "remove", name).decode()
        with refused("NotFoundException"):
            target(kms, full)
        assert kms.describe_key(KeyId=second["KeyId"])["KeyMetadata"]["Enabled"]

    def test_the_list_has_those_of_the_account_or_of_one_key(self, shell, kms, key, alias):
        other = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName=(second := unique_alias()), TargetKeyId=other)
        listed = {row["AliasName"]: row for row in result(shell, "key", "alias", "list")}
        assert {alias, second} <= listed.keys()
        assert all(row["TargetKeyId"] for row in listed.values())
        table = shell.output("key", "alias", "list", alias)
        assert len(table.splitlines()) == 2 and key["KeyId"] in row_of(table, alias)

    def test_bad_input_changes_nothing(self, shell, kms, alias):
        other = kms.create_key()["KeyMetadata"]["KeyId"]
        before = kms.list_aliases(Limit=100)["Aliases"]
        for words, cause in [
            (["add", alias, "--key", other], "keystead key alias move"),
            (["add", "two words", "--key", other], "letters, digits"),
            (["add", "aws/mine", "--key", other], "NotAuthorizedException"),
            (["add", "new", "--key", "missing"], "alias/missing"),
            (["move", "missing", "--key", other], "alias/missing"),
            (["move", alias, "--key", "missing"], "alias/missing"),
            (["remove", "missing"], "alias/missing"),
        ]:
            assert cause in refusal(shell, "key", "alias", *words)
        assert kms.list_aliases(Limit=100)["Aliases"] == before

    def test_a_change_needs_no_permission_to_list_or_describe(self, shell, kms, iam, key, alias):
        variables = caller(iam, "kms:UpdateAlias", "kms:DeleteAlias")
        other = kms.create_key()["KeyMetadata"]["KeyId"]
        assert "kms:ListAliases" in refusal(shell, "key", "alias", "list", **variables)
        moved = result(shell, "key", "alias", "move", alias, "--key", other, **variables)
        assert moved["PreviousKeyId"] is None and target(kms, alias) == other
        assert result(shell, "key", "alias", "remove", alias, **variables)["TargetKeyId"] is None
        assert kms.list_aliases(KeyId=other)["Aliases"] == []


class TestTags:
    def test_they_are_added_replaced_listed_and_removed(self, shell, kms, key, alias):
        shell.output("key", "tag", "add", alias, "team=old", "sum=a=b", "empty=")
        assert result(shell, "key", "tag", "add", alias, "team=new")["KeyId"] == key["Arn"]
        assert tags(kms, key) == {"team": "new", "sum": "a=b", "empty": ""}
        listed = result(shell, "key", "tag", "list", key["Arn"])
        assert {row["TagKey"]: row["TagValue"] for row in listed} == tags(kms, key)
        assert row_of(shell.output("key", "tag", "list", alias), "team").split() == ["team", "new"]
        removed = result(shell, "key", "tag", "remove", alias, "sum", "empty")
        assert removed["KeyId"] == key["Arn"] and tags(kms, key) == {"team": "new"}

    def test_bad_input_changes_nothing(self, shell, kms, key):
        kms.tag_resource(KeyId=key["KeyId"], Tags=[{"TagKey": "team", "TagValue": "a"}])
        for verb, words, cause in [
            ("add", ["good=1", "bare"], "NAME=VALUE"),
            ("add", ["a=1,b=2"], "comma"),
            ("add", ["good=1", "aws:own=1"], "TagException"),
            ("remove", ["team", "taem"], 'no tag "taem"'),
        ]:
            assert cause in refusal(shell, "key", "tag", verb, key["KeyId"], *words)
        assert tags(kms, key) == {"team": "a"}

    def test_a_change_needs_no_permission_to_list(self, shell, kms, iam, key):
        variables, key_id = caller(iam, "kms:TagResource", "kms:UntagResource"), key["KeyId"]
        assert "kms:ListResourceTags" in refusal(shell, "key", "tag", "list", key_id, **variables)
        shell.output("key", "tag", "add", key_id, "a=1", "b=2", **variables)
        shell.output("key", "tag", "remove", key_id, "a", **variables)
        assert tags(kms, key) == {"b": "2"}


class TestGroups:
    def test_a_member_is_added_and_removed(self, shell, iam):
        group, user = fresh("group"), new_user(iam)
        assert result(shell, "user", "group", "create", group)["Arn"] == arn("group", group)
        added = result(shell, "user", "group", "add", group, user)
        assert added == {"GroupName": group, "UserName": user} and members(iam, group) == [user]
        assert user in row_of(shell.output("user", "group", "list"), group)
        assert result(shell, "user", "group", "remove", group, user) == added
        assert members(iam, group) == []

    def test_a_deletion_leaves_the_users_and_the_managed_policies(self, shell, iam, group):
        user = new_user(iam)
        managed = iam.create_policy(PolicyName=group, PolicyDocument=DOCUMENT)["Policy"]["Arn"]
        iam.add_user_to_group(GroupName=group, UserName=user)
        iam.put_group_policy(GroupName=group, PolicyName="own", PolicyDocument=DOCUMENT)
        iam.attach_group_policy(GroupName=group, PolicyArn=managed)
        [row] = [row for row in result(shell, "user", "group", "list") if row["GroupName"] == group]
        parts = row["Users"], row["InlinePolicies"], row["AttachedPolicies"]
        assert parts == ([user], ["own"], [managed])
        assert result(shell, "user", "group", "delete", group, "--yes") == {"GroupName": group}
        with refused("NoSuchEntity", status=404):
            members(iam, group)
        assert iam.list_groups_for_user(UserName=user)["Groups"] == []
        assert iam.get_policy(PolicyArn=managed)["Policy"]["AttachmentCount"] == 0

    def test_bad_input_changes_nothing(self, shell, iam, group):
        member, stranger = new_user(iam), new_user(iam)
        iam.add_user_to_group(GroupName=group, UserName=member)
        before = iam.list_groups()["Groups"]
        for words, cause in [
            (["create", group], "EntityAlreadyExists"),
            (["create", "two words"], "two words"),
            (["add", group, "nobody"], "nobody"),
            (["add", member, group], "NoSuchEntity"),
            (["remove", group, stranger], "is not a member"),
            (["delete", "missing", "--yes"], "NoSuchEntity"),
            (["delete", group], "--yes"),
        ]:
            assert cause in refusal(shell, "user", "group", *words)
        assert iam.list_groups()["Groups"] == before and members(iam, group) == [member]

    def test_a_caller_who_may_not_list_the_members(self, shell, iam, group):
        """The list marks what is missing, a deletion does not begin, and a removal works."""
        user = new_user(iam)
        iam.add_user_to_group(GroupName=group, UserName=user)
        variables = caller(iam, "iam:ListGroups", "iam:RemoveUserFromGroup", "iam:DeleteGroup")
        listing = "user", "group", "list"
        assert "(access denied)" in row_of(shell.output(*listing, **variables), group)
        assert {row["Error"] for row in result(shell, *listing, **variables)} == {"AccessDenied"}
        deletion = "user", "group", "delete", group, "--yes"
        assert "iam:GetGroup" in refusal(shell, *deletion, **variables)
        assert members(iam, group) == [user]
        shell.output("user", "group", "remove", group, user, **variables)
        assert members(iam, group) == []


def test_whoami_needs_no_permission_and_shows_no_secret(shell, node, iam):
    variables = caller(iam)
    sts = node.client("sts", credentials=tuple(variables.values()))
    assert result(shell, "user", "whoami", **variables) == {
        "Arn": sts.get_caller_identity()["Arn"],
        "Account": ACCOUNT,
        "AccessKeyId": variables["AWS_ACCESS_KEY_ID"],
        "Region": REGION,
        "Endpoint": node.endpoint,
    }
    assert row_of(shell.output("user", "whoami"), "Arn").endswith(f"{ACCOUNT}:root")
    wrong = variables | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    assert "SignatureDoesNotMatch" in refusal(shell, "user", "whoami", **wrong)


class TestApplications:
    @pytest.fixture
    def application(self, shell):
        shell.output("app", "create", name := fresh("billing"))
        return name

    def test_the_list_has_no_other_users(self, shell, kms, iam, application):
        person = new_user(iam, allow("kms:Encrypt"))
        [access_key] = iam.list_access_keys(UserName=application)["AccessKeyMetadata"]
        rows = {row["UserName"]: row for row in result(shell, "app", "list")}
        row, alias = rows[application], f"alias/{application}"
        assert (row["Aliases"], row["KeyIds"]) == ([alias], [target(kms, alias)])
        assert row["AccessKeyIds"] == [access_key["AccessKeyId"]] and person not in rows

    def test_the_list_marks_what_the_caller_may_not_read(self, shell, iam, application):
        assert "iam:ListUsers" in refusal(shell, "app", "list", **caller(iam))
        variables = caller(iam, "iam:ListUsers", "kms:ListAliases")
        assert "(access denied)" in row_of(shell.output("app", "list", **variables), application)
        rows = result(shell, "app", "list", **variables)
        assert {row["Error"] for row in rows} == {"AccessDenied"}

    def test_the_list_needs_no_permission_to_list_aliases(self, shell, kms, iam, application):
        done = shell.run("app", "list", **caller(iam, "iam:List*", "iam:GetUserPolicy"))
        assert done.returncode == 0, done.stderr.decode()
        assert b"aliases of the keys are not shown" in done.stderr
        assert target(kms, f"alias/{application}") in row_of(done.stdout, application)


class TestKindsOfKeys:
    def create(self, shell, kms, *options):
        """Returns the spec and the usage of the new key, and the command's remarks."""
        done = shell.run("key", "create", *options)
        assert done.returncode == 0, done.stderr
        key = kms.describe_key(KeyId=done.stdout.decode().strip())["KeyMetadata"]
        return key["KeySpec"], key["KeyUsage"], done.stderr.decode()

    @pytest.mark.parametrize("spec", sorted({spec for spec, _ in ALGORITHMS} - SLOW_SPECS))
    def test_a_spec_alone_is_enough(self, shell, kms, spec):
        """If the spec has two usages, the key signs, and the command names the other usage."""
        usages = {usage for of_spec, usage in ALGORITHMS if of_spec == spec}
        [expected] = usages & {"SIGN_VERIFY"} or usages
        *kind, remarks = self.create(shell, kms, "--spec", spec)
        assert kind == [spec, expected]
        assert {usage for usage in usages if f"--usage {usage}" in remarks} == usages - {expected}

    @pytest.mark.parametrize("usage", sorted({usage for _, usage in ALGORITHMS}))
    def test_a_usage_alone_is_enough(self, shell, kms, usage):
        assert self.create(shell, kms, "--usage", usage)[:2] == (USUAL_SPECS[usage], usage)

    def test_a_wrong_kind_creates_no_key(self, shell, kms):
        before = kms.list_keys(Limit=1000)["Keys"]
        for options in ("--spec=HMAC_256 --usage=SIGN_VERIFY", "--spec=RSA_1", "--usage=SIGN"):
            assert "ValidationException" in refusal(shell, "key", "create", *options.split())
        assert kms.list_keys(Limit=1000)["Keys"] == before

"""What IAM and STS tell about an account as a whole, and what they answer for somebody else."""

import time

import pytest
from support.expect import refused
from support.node import ACCOUNT, OTHER_ACCOUNT, REGION
from support.people import new_user, unique_name
from support.policies import allow, deny, policy, statement, text_of
from support.reviewing import reviewed
from support.sessions import trust

POWER_USER = "arn:aws:iam::aws:policy/AWSKeyManagementServicePowerUser"
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"


@pytest.fixture(scope="module")
def iam(node):
    return node.client("iam")


class TestManagedPolicies:
    """AWS's own are there for every account, and nobody changes them."""

    def test_an_attached_one_counts(self, node, iam):
        user = new_user(node)
        kms, key = user.client(), node.client().create_key()["KeyMetadata"]["KeyId"]
        with refused("AccessDeniedException"):
            kms.describe_key(KeyId=key)
        iam.attach_user_policy(UserName=user.name, PolicyArn=POWER_USER)
        assert kms.describe_key(KeyId=key)
        with refused("AccessDeniedException"):
            kms.disable_key(KeyId=key)
        attached = iam.list_attached_user_policies(UserName=user.name)["AttachedPolicies"]
        assert attached == [{"PolicyName": POWER_USER.split("/")[1], "PolicyArn": POWER_USER}]
        found = iam.list_entities_for_policy(PolicyArn=POWER_USER)["PolicyUsers"]
        assert user.name in {entity["UserName"] for entity in found}
        assert (
            node.client("iam", account=OTHER_ACCOUNT).list_entities_for_policy(
                PolicyArn=POWER_USER
            )["PolicyUsers"]
            == []
        )
        iam.detach_user_policy(UserName=user.name, PolicyArn=POWER_USER)
        with refused("AccessDeniedException"):
            kms.describe_key(KeyId=key)

    def test_as_a_boundary(self, node, iam):
        user = new_user(node, allow("kms:*"), PermissionsBoundary=POWER_USER)
        key = user.client().create_key()["KeyMetadata"]["KeyId"]
        with refused("AccessDeniedException"):
            user.client().disable_key(KeyId=key)

    def test_they_are_listed_with_those_of_the_account(self, iam):
        name = iam.create_policy(
            PolicyName="AdministratorAccess", PolicyDocument=text_of(policy(allow("kms:*")))
        )["Policy"]["Arn"]
        for scope, expected in (
            ("AWS", {ADMINISTRATOR}),
            ("Local", {name}),
            ("All", {ADMINISTRATOR, name}),
        ):
            pages = iam.get_paginator("list_policies").paginate(
                Scope=scope, PaginationConfig={"PageSize": 2}
            )
            found = [each["Arn"] for page in pages for each in page["Policies"]]
            assert len(found) == len(set(found))
            assert {arn for arn in found if arn.endswith("/AdministratorAccess")} == expected
        iam.delete_policy(PolicyArn=name)

    def test_nobody_changes_them(self, iam):
        version = iam.get_policy(PolicyArn=POWER_USER)["Policy"]["DefaultVersionId"]
        shown = iam.get_policy_version(PolicyArn=POWER_USER, VersionId=version)["PolicyVersion"]
        assert "kms:CreateKey" in shown["Document"]["Statement"][0]["Action"]
        for change, more in (
            (iam.delete_policy, {}),
            (iam.tag_policy, {"Tags": [{"Key": "a", "Value": "b"}]}),
            (iam.create_policy_version, {"PolicyDocument": text_of(policy(allow("*")))}),
        ):
            with refused("UnmodifiableEntity"):
                change(PolicyArn=POWER_USER, **more)
        with refused("NoSuchEntity", status=404):
            iam.get_policy(PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")


def test_the_summary_and_the_details(node, iam):
    user = new_user(node, allow("kms:Decrypt"), Tags=[{"Key": "Team", "Value": "a"}])
    iam.attach_user_policy(UserName=user.name, PolicyArn=ADMINISTRATOR)
    summary = iam.get_account_summary()["SummaryMap"]
    pages = list(
        iam.get_paginator("get_account_authorization_details").paginate(
            PaginationConfig={"PageSize": 3}
        )
    )
    users = {each["UserName"]: each for page in pages for each in page["UserDetailList"]}
    assert len(users) == summary["Users"] == sum(len(page["UserDetailList"]) for page in pages)
    shown = users[user.name]
    [inline] = shown["UserPolicyList"]
    assert inline["PolicyDocument"]["Statement"][0]["Action"] == "kms:Decrypt"
    assert [each["PolicyArn"] for each in shown["AttachedManagedPolicies"]] == [ADMINISTRATOR]
    assert ADMINISTRATOR in {each["Arn"] for page in pages for each in page["Policies"]}
    only = iam.get_account_authorization_details(Filter=["Role"])
    assert (only["UserDetailList"], only["GroupDetailList"], only["Policies"]) == ([], [], [])


class TestSimulation:
    """It says what a request would be answered, without one."""

    def results(self, reply):
        return {
            (each["EvalActionName"], each["EvalResourceName"]): each["EvalDecision"]
            for each in reply["EvaluationResults"]
        }

    def test_of_a_user(self, node, iam):
        user = new_user(node, allow("kms:*"), deny("kms:Disable*"))
        asked = {
            "PolicySourceArn": user.arn,
            "ActionNames": ["kms:Encrypt", "kms:DisableKey", "iam:GetUser"],
        }
        assert self.results(iam.simulate_principal_policy(**asked)) == {
            ("kms:Encrypt", "*"): "allowed",
            ("kms:DisableKey", "*"): "explicitDeny",
            ("iam:GetUser", "*"): "implicitDeny",
        }
        pages = iam.get_paginator("simulate_principal_policy").paginate(
            **asked, PaginationConfig={"PageSize": 1}
        )
        assert [len(page["EvaluationResults"]) for page in pages] == [1, 1, 1]

    def test_conditions_and_what_they_ask_about(self, iam):
        condition = {"StringEquals": {"aws:PrincipalTag/team": "${aws:username}"}}
        texts = [text_of(policy(allow("kms:Encrypt", Condition=condition)))]
        keys = iam.get_context_keys_for_custom_policy(PolicyInputList=texts)["ContextKeyNames"]
        assert sorted(keys) == ["aws:PrincipalTag/team", "aws:username"]
        given = [
            {"ContextKeyName": name, "ContextKeyValues": ["a"], "ContextKeyType": "string"}
            for name in keys
        ]
        for entries, decision, missing in ((given, "allowed", []), ([], "implicitDeny", keys)):
            [result] = iam.simulate_custom_policy(
                PolicyInputList=texts, ActionNames=["kms:Encrypt"], ContextEntries=entries
            )["EvaluationResults"]
            assert (result["EvalDecision"], result.get("MissingContextValues", [])) == (
                decision,
                missing,
            )

    def test_a_boundary_and_the_policy_of_a_resource(self, node, iam):
        user = new_user(node)
        asked = {"PolicySourceArn": user.arn, "ActionNames": ["kms:Encrypt"]}
        resource = text_of(policy(statement(Principal={"AWS": user.arn}, Action="kms:Encrypt")))
        key = f"arn:aws:kms:{REGION}:{ACCOUNT}:key/any"
        reply = iam.simulate_principal_policy(**asked, ResourcePolicy=resource, ResourceArns=[key])
        assert self.results(reply) == {("kms:Encrypt", key): "allowed"}
        [result] = iam.simulate_principal_policy(
            **asked,
            PolicyInputList=[text_of(policy(allow("kms:*")))],
            PermissionsBoundaryPolicyInputList=[text_of(policy(allow("kms:Decrypt")))],
        )["EvaluationResults"]
        assert result["EvalDecision"] == "implicitDeny"
        allowed = result["PermissionsBoundaryDecisionDetail"]["AllowedByPermissionsBoundary"]
        assert allowed is False

    def test_what_cannot_be_simulated(self, node, iam):
        with refused("NoSuchEntity", status=404):
            iam.simulate_principal_policy(
                PolicySourceArn=f"arn:aws:iam::{ACCOUNT}:user/nobody", ActionNames=["kms:Encrypt"]
            )
        with refused("InvalidInput"):
            iam.simulate_custom_policy(PolicyInputList=["{}"], ActionNames=["kms:Encrypt"])
        with refused("AccessDenied", status=403):
            new_user(node).client("iam").simulate_custom_policy(
                PolicyInputList=[text_of(policy(allow("*")))], ActionNames=["kms:Encrypt"]
            )


# Other nodes learn of a use only with the next report.
@pytest.mark.one_node
def test_when_an_access_key_and_a_role_were_last_used(node, iam):
    begun = time.time() - 1
    user, name = new_user(node, allow("*")), unique_name("role")
    key = user.access_key[0]
    never = iam.get_access_key_last_used(AccessKeyId=key)["AccessKeyLastUsed"]
    assert never == {"ServiceName": "N/A", "Region": "N/A"}
    user.client().list_keys()
    used = iam.get_access_key_last_used(AccessKeyId=key)
    assert used["UserName"] == user.name
    last = used["AccessKeyLastUsed"]
    assert (last["ServiceName"], last["Region"]) == ("kms", REGION)
    assert begun < last["LastUsedDate"].timestamp() < time.time() + 1

    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust())["Role"]["Arn"]
    assert iam.get_role(RoleName=name)["Role"]["RoleLastUsed"] == {}
    session = user.client("sts").assume_role(RoleArn=arn, RoleSessionName="ci")["Credentials"]
    names = ("AccessKeyId", "SecretAccessKey", "SessionToken")
    role = node.client("sts", credentials=[session[name] for name in names])
    assert role.get_caller_identity()
    last = iam.get_role(RoleName=name)["Role"]["RoleLastUsed"]
    assert (last["Region"], last["LastUsedDate"].timestamp() > begun) == (REGION, True)


class TestFederationToken:
    """A user answers for somebody, who may do what both are allowed."""

    def client(self, node, user, service="kms", **asked):
        made = user.client("sts").get_federation_token(Name="bob", **asked)
        assert made["FederatedUser"] == {
            "FederatedUserId": f"{ACCOUNT}:bob",
            "Arn": f"arn:aws:sts::{ACCOUNT}:federated-user/bob",
        }
        names = ("AccessKeyId", "SecretAccessKey", "SessionToken")
        return node.client(service, credentials=[made["Credentials"][name] for name in names])

    def test_what_both_allow(self, node):
        user = new_user(node, allow(["kms:CreateKey", "kms:ListKeys", "sts:GetFederationToken"]))
        some = text_of(policy(allow(["kms:ListKeys", "kms:ListAliases"])))
        bob = self.client(node, user, Policy=some)
        assert bob.list_keys()
        for refusal in (bob.list_aliases, bob.create_key):
            with refused("AccessDeniedException"):
                refusal()
        with refused("AccessDeniedException"):
            self.client(node, user).list_keys()
        caller = self.client(node, user, "sts").get_caller_identity()
        assert caller["Arn"].endswith(":federated-user/bob")
        with refused("InvalidClientTokenId", status=403):
            self.client(node, user, "iam", Policy=some).list_users()

    def test_a_key_policy_names_him(self, node):
        user = new_user(node, allow("sts:GetFederationToken"))
        kms = node.client()
        bob = {"AWS": f"arn:aws:sts::{ACCOUNT}:federated-user/bob"}
        root = statement(Principal={"AWS": ACCOUNT}, Action="kms:*")
        key = kms.create_key(
            Policy=text_of(policy(root, statement(Principal=bob, Action="kms:DescribeKey")))
        )["KeyMetadata"]["KeyId"]
        assert self.client(node, user).describe_key(KeyId=key)

    def test_tags_need_their_own_permission(self, node):
        tags = [{"Key": "team", "Value": "payments"}]
        with refused("AccessDenied", status=403):
            self.client(node, new_user(node, allow("sts:GetFederationToken")), Tags=tags)
        user = new_user(node, allow(["sts:GetFederationToken", "sts:TagSession"]))
        assert self.client(node, user, "sts", Tags=tags).get_caller_identity()

    @pytest.mark.parametrize("may_tag", [False, True])
    def test_he_has_the_tags_of_the_user_unless_a_session_tag_replaces_them(self, node, may_tag):
        actions = ["kms:Encrypt", "sts:GetFederationToken", *["sts:TagSession"] * may_tag]
        user = new_user(node, allow(actions), Tags=[{"Key": "Team", "Value": "interns"}])
        interns = {"StringEquals": {"aws:PrincipalTag/team": "interns"}}
        text = text_of(policy(statement(), statement(Effect="Deny", Condition=interns)))
        key = node.client().create_key(Policy=text)["KeyMetadata"]["Arn"]
        everything = text_of(policy(allow("*")))
        with refused("AccessDeniedException"):
            self.client(node, user, Policy=everything).encrypt(KeyId=key, Plaintext=b"x")
        rows = reviewed(node, "ListKeyAccess", KeyId=key)["Principals"]
        assert any(row["AssumedBy"] == [user.arn] and row["Rights"] for row in rows) == may_tag
        if may_tag:
            tags = [{"Key": "team", "Value": "staff"}]
            assert self.client(node, user, Policy=everything, Tags=tags).encrypt(
                KeyId=key, Plaintext=b"x"
            )

    def test_who_may_not_ask(self, node):
        with refused("AccessDenied", status=403):
            new_user(node, deny("sts:*")).client("sts").get_federation_token(Name="bob")
        with refused("AccessDenied", status=403):
            node.client("sts").get_federation_token(Name="bob")


def test_whose_access_key_it_is(node):
    user = new_user(node, allow("sts:GetAccessKeyInfo"))
    sts = user.client("sts")
    assert sts.get_access_key_info(AccessKeyId=user.access_key[0])["Account"] == ACCOUNT
    other = new_user(node, account=OTHER_ACCOUNT).access_key[0]
    for unknown in (other, "AKIAIOSFODNN7EXAMPLE"):
        with refused("NoSuchEntity", status=404):
            sts.get_access_key_info(AccessKeyId=unknown)
    with refused("AccessDenied", status=403):
        new_user(node, deny("sts:*")).client("sts").get_access_key_info(AccessKeyId=other)
    with refused("InvalidAuthorizationMessageException"):
        node.client("sts").decode_authorization_message(EncodedMessage="x" * 20)


def test_a_token_of_any_size(node):
    made = node.client("sts").get_session_token(MinimumSessionTokenSize=4000)
    assert made["SessionTokenSize"] == len(made["Credentials"]["SessionToken"]) == 4000
    names = ("AccessKeyId", "SecretAccessKey", "SessionToken")
    client = node.client(credentials=[made["Credentials"][name] for name in names])
    assert client.list_keys()


def test_long_names_of_tags_page_by_page(iam):
    """Markers have 320 characters, names up to 512 bytes."""
    name, tags = unique_name(), [{"Key": f"{'鍵' * 126}{n:02}", "Value": ""} for n in range(4)]
    iam.create_user(UserName=name, Tags=tags)
    found, more = [], {}
    while True:
        page = iam.list_user_tags(UserName=name, MaxItems=1, **more)
        found += page["Tags"]
        if not page["IsTruncated"]:
            break
        more = {"Marker": page["Marker"]}
    assert sorted(found, key=lambda tag: tag["Key"]) == tags


def test_tags_of_policies_may_differ_in_case(iam):
    """Those of users and roles may not."""
    document = text_of(policy(allow("kms:*")))
    tags = [{"Key": "Costcenter", "Value": "1"}]
    arn = iam.create_policy(PolicyName=unique_name("p"), PolicyDocument=document, Tags=tags)[
        "Policy"
    ]["Arn"]
    iam.tag_policy(PolicyArn=arn, Tags=[{"Key": "costcenter", "Value": "2"}])
    shown = {tag["Key"]: tag["Value"] for tag in iam.list_policy_tags(PolicyArn=arn)["Tags"]}
    assert shown == {"Costcenter": "1", "costcenter": "2"}
    name = unique_name()
    iam.create_user(UserName=name, Tags=tags)
    iam.tag_user(UserName=name, Tags=[{"Key": "costcenter", "Value": "2"}])
    assert iam.list_user_tags(UserName=name)["Tags"] == [{"Key": "costcenter", "Value": "2"}]


def test_a_tag_value_cannot_have_the_reserved_prefix(node):
    user = new_user(node, allow("iam:TagUser"))
    with refused("InvalidInput", "Tag values that start with 'aws:' are reserved."):
        user.client("iam").tag_user(UserName=user.name, Tags=[{"Key": "a", "Value": "aws:x"}])


def test_an_account_knows_its_temporary_keys(node):
    own, other = (
        new_user(node, allow("sts:GetAccessKeyInfo"), account=account).client("sts")
        for account in (ACCOUNT, OTHER_ACCOUNT)
    )
    key = own.get_session_token()["Credentials"]["AccessKeyId"]
    assert own.get_access_key_info(AccessKeyId=key)["Account"] == ACCOUNT
    for sts, unknown in (other, key), (own, key[:-1]), (own, "ASIA" + "A" * 16):
        with refused("NoSuchEntity", status=404):
            sts.get_access_key_info(AccessKeyId=unknown)


def test_the_key_of_a_roles_session_is_of_the_roles_account(node):
    guest = new_user(node, allow("sts:*"), account=OTHER_ACCOUNT)
    trust = {"Effect": "Allow", "Principal": {"AWS": guest.arn}, "Action": "sts:AssumeRole"}
    document = text_of(policy(trust))
    role = node.client("iam").create_role(RoleName=guest.name, AssumeRolePolicyDocument=document)
    session = guest.client("sts").assume_role(RoleArn=role["Role"]["Arn"], RoleSessionName="guest")
    key = session["Credentials"]["AccessKeyId"]
    assert node.client("sts").get_access_key_info(AccessKeyId=key)["Account"] == ACCOUNT

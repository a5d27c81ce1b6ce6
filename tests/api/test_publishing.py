"""Publishing a key has its own permission, and no key policy prevents its withdrawal."""

import json
import uuid

import pytest
from api.test_jwks import PREFIX, published
from support.expect import refused, refused_saying
from support.node import ACCOUNT, serving
from support.people import new_user
from support.policies import allow, deny, policy, statement, text_of
from support.security import STRICT, last_record, last_warning, report, unsafe_uses

POWER_USER = "arn:aws:iam::aws:policy/AWSKeyManagementServicePowerUser"
ALIASES = f"arn:aws:kms:*:*:{PREFIX}*"
KIND = "publish_without_permission"


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("strict"), environment=STRICT) as server:
        yield server


@pytest.fixture(scope="module")
def lenient(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("lenient")) as server:
        yield server


def power_user(server, *statements):
    """The client of a new power user, and a signing key whose policy allows only this user."""
    user = new_user(server, *statements)
    server.client("iam").attach_user_policy(UserName=user.name, PolicyArn=POWER_USER)
    own = text_of(policy(statement(Principal={"AWS": user.arn})))
    kms = user.client()
    key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY", Policy=own)
    return kms, key["KeyMetadata"]["KeyId"]


def new_alias(kms, key, prefix=PREFIX):
    name = f"{prefix}{uuid.uuid4()}"
    kms.create_alias(AliasName=name, TargetKeyId=key)
    return name


def test_a_power_user_cannot_publish(strict):
    kms, key = power_user(strict)
    with refused_saying("AccessDeniedException", "kms:PublishKey"):
        new_alias(kms, key)
    assert key not in published(strict)
    new_alias(kms, key, "alias/well-known/jwks-")


def test_the_permission_is_for_the_names_that_it_lists(strict):
    kms, key = power_user(strict, allow("kms:PublishKey", Resource=ALIASES.replace("/*", "/a-*")))
    with refused_saying("AccessDeniedException", "kms:PublishKey"):
        new_alias(kms, key, f"{PREFIX}b-")
    new_alias(kms, key, f"{PREFIX}a-")
    assert key in published(strict)
    assert unsafe_uses(strict, KIND) == 0


def test_an_alias_gets_another_key_only_with_the_permission(strict):
    root = strict.client()
    first = root.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]
    alias = new_alias(root, first["KeyId"])
    kms, key = power_user(strict, allow("kms:UpdateAlias"))
    with refused_saying("AccessDeniedException", "kms:PublishKey"):
        kms.update_alias(AliasName=alias, TargetKeyId=key)
    assert key not in published(strict)
    kms, key = power_user(strict, allow("kms:UpdateAlias"), allow("kms:PublishKey"))
    kms.update_alias(AliasName=alias, TargetKeyId=key)
    assert key in published(strict)


def test_without_the_setting_it_is_counted(lenient):
    before = unsafe_uses(lenient, KIND)
    kms, key = power_user(lenient)
    alias = new_alias(kms, key)
    assert "kms:PublishKey" in last_warning(lenient)
    assert key in published(lenient)
    with refused("AlreadyExistsException"):
        kms.create_alias(AliasName=alias, TargetKeyId=key)
    new_alias(kms, key, "alias/")
    new_alias(*power_user(lenient, allow("kms:PublishKey")))
    assert last_warning(lenient) == ""
    assert unsafe_uses(lenient, KIND) == before + 1


def test_the_account_withdraws_a_key_against_its_policy(lenient):
    kms, key = power_user(lenient)
    withdrawing = [allow("kms:DeleteAlias"), allow("kms:PublishKey")]
    for account in (lenient.client(), new_user(lenient, *withdrawing).client()):
        account.delete_alias(AliasName=new_alias(kms, key))
        assert key not in published(lenient)
        # For other aliases, the key policy still decides.
        with refused("AccessDeniedException"):
            account.delete_alias(AliasName=new_alias(kms, key, "alias/"))
    alias = new_alias(kms, key)
    for statements in (withdrawing[:1], withdrawing[1:], [*withdrawing, deny("kms:DeleteAlias")]):
        with refused("AccessDeniedException"):
            new_user(lenient, *statements).client().delete_alias(AliasName=alias)
    kms.delete_alias(AliasName=alias)


def test_the_operator_finds_and_withdraws_a_key_from_before_the_setting(tmp_path):
    with serving(tmp_path) as server:
        kms, key = power_user(server)
        aliases, other = (
            sorted(new_alias(kms, key) for _ in range(2)),
            new_alias(kms, key, "alias/"),
        )
        assert server.stop() == 0
        server.environment = STRICT
        assert published(server.start()) == [key]
        listed = report(server)["PublishedKeys"]
        assert [each["AliasName"] for each in listed] == aliases
        assert aliases[0] in server.run("report").stdout

        done = server.run("key", "withdraw", "--key-id", listed[0]["KeyArn"], "--output", "json")
        assert json.loads(done.stdout) == {"DeletedAliases": aliases}
        record = last_record(server)
        assert (record["eventName"], record["recipientAccountId"]) == ("WithdrawKey", ACCOUNT)
        assert record["requestParameters"] == {"keyId": key, "aliasNames": aliases}
        assert published(server) == []
        left = server.client().list_aliases(KeyId=key)["Aliases"]
        assert [each["AliasName"] for each in left] == [other]

        assert "No alias publishes" in server.run("key", "withdraw", "--key-id", key).stdout
        foreign = listed[0]["KeyArn"].replace(ACCOUNT, "999999999999")
        unknown = [(str(uuid.uuid4()), "no key"), (foreign, "no key")]
        for wrong, cause in [*unknown, (other, "not a key id or ARN")]:
            done = server.run("key", "withdraw", "--key-id", wrong)
            assert done.returncode == 1 and cause in done.stderr

"""`keystead migrate` between two nodes. tests/manual/test_moving.py copies from moto."""

import json

import pytest
import urllib3
from support.audit_trail import development_node
from support.commands import Shell
from support.node import ACCOUNT, CREDENTIALS, OTHER_ACCOUNT, serving
from support.people import new_user
from support.policies import FOREIGN_ROOT, ROOT, allow, deny, policy, statement

CHANGES = ["CreateKey", "EnableKeyRotation", "DisableKey", "CreateAlias", "UntagResource"]


class Move:
    """From the other account of one node into the first account of another."""

    def __init__(self, source, target, folder):
        self.source, self.target, self.shell = source, target, Shell(target, folder)
        self.old, self.new = source.client(account=OTHER_ACCOUNT), target.client()
        self.profiles = folder / "credentials"
        self.caller = target.credentials(ACCOUNT)
        self.use(CREDENTIALS[OTHER_ACCOUNT])

    def use(self, credentials):
        text = "[old]\naws_access_key_id = {}\naws_secret_access_key = {}\n"
        self.profiles.write_text(text.format(*credentials))

    def create(self, name, **parameters):
        key = self.old.create_key(**parameters)["KeyMetadata"]["KeyId"]
        self.old.create_alias(AliasName=f"alias/{name}", TargetKeyId=key)
        return key

    def run(self, *options, status=0, source=None):
        where = "--from", source or self.source.endpoint, "--from-profile", "old"
        done = self.shell.run(
            "migrate",
            *where,
            *options,
            AWS_SHARED_CREDENTIALS_FILE=self.profiles,
            AWS_ACCESS_KEY_ID=self.caller[0],
            AWS_SECRET_ACCESS_KEY=self.caller[1],
        )
        printed = (done.stdout + done.stderr).decode()
        assert done.returncode == status, printed
        return printed

    def copy(self, name):
        return self.new.describe_key(KeyId=f"alias/{name}")["KeyMetadata"]

    def count(self):
        return len(self.new.list_keys(Limit=1000)["Keys"])


def control(node, method, route, **body):
    answer = urllib3.request(method, f"{node.endpoint}/_keystead/{route}", json=body or None)
    assert answer.status < 300, answer.data
    return answer


def row(printed, name):
    return next(line for line in printed.splitlines() if f"alias/{name}" in line)


@pytest.fixture
def move(tmp_path):
    with development_node("--ephemeral") as source, development_node("--ephemeral") as target:
        yield Move(source, target, tmp_path)


def test_it_copies_once_and_only_reads_the_source(move):
    tags = [{"TagKey": "team", "TagValue": "pay"}]
    document = policy(statement(Sid="Mine", Principal={"AWS": FOREIGN_ROOT}))
    key = move.create("pay", Description="wages", Tags=tags, Policy=json.dumps(document))
    move.old.enable_key_rotation(KeyId=key, RotationPeriodInDays=90)
    move.old.schedule_key_deletion(KeyId=move.create("former"))
    move.create("imported", Origin="EXTERNAL")
    control(move.source, "DELETE", "calls")
    assert "Key material does not come along" in move.run("--plan")
    assert "--yes" in move.run(status=1) and move.count() == 0
    move.run("--yes")
    assert "nothing to copy" in move.run("--yes") and move.count() == 3
    states = [move.copy(name)["KeyState"] for name in ("pay", "former", "imported")]
    assert states == ["Enabled", "PendingDeletion", "PendingImport"]
    copy = {"KeyId": move.copy("pay")["KeyId"]}
    assert move.copy("pay")["Description"] == "wages"
    assert tags[0] in move.new.list_resource_tags(**copy)["Tags"]
    assert move.new.get_key_rotation_status(**copy)["RotationPeriodInDays"] == 90
    [copied] = json.loads(move.new.get_key_policy(**copy)["Policy"])["Statement"]
    assert (copied["Sid"], copied["Principal"]) == ("Mine", {"AWS": ROOT})
    calls = control(move.source, "GET", "calls").json()["calls"]
    assert {call["readOnly"] for call in calls} == {True}


@pytest.mark.parametrize("operation", CHANGES)
def test_a_second_run_finishes_the_first(move, operation):
    key = move.create("pay")
    move.old.enable_key_rotation(KeyId=key)
    move.old.disable_key(KeyId=key)
    control(move.target, "POST", "faults", operation=operation, error="AccessDeniedException")
    printed = move.run("--yes", status=1)
    assert "repeat the command" in printed and "(alias/pay): " in printed
    control(move.target, "DELETE", "faults")
    move.run("--yes")
    copy = move.copy("pay")
    assert move.count() == 1 and copy["KeyState"] == "Disabled"
    assert move.new.get_key_rotation_status(KeyId=copy["KeyId"])["KeyRotationEnabled"]


def test_one_bad_key_does_not_stop_the_others(move):
    stranger = new_user(move.source, account=OTHER_ACCOUNT).arn
    owner, other = (statement(Principal={"AWS": arn}) for arn in (FOREIGN_ROOT, stranger))
    hidden = owner | {"Effect": "Deny", "Action": "kms:GetKeyPolicy"}
    move.create("unknown", Policy=json.dumps(policy(owner, other)))
    move.create("hidden", Policy=json.dumps(policy(owner, hidden)))
    move.create("taken")
    move.create("good")
    mine = move.new.create_key()["KeyMetadata"]["KeyId"]
    move.new.create_alias(AliasName="alias/taken", TargetKeyId=mine)
    printed = move.run("--yes", status=1)
    for words in ("3 of 4 keys", "unreadable", "invalid principals", "names another key here"):
        assert words in printed
    assert row(printed, "unknown").startswith("refused")
    assert f"must exist here: {stranger.replace(OTHER_ACCOUNT, ACCOUNT)}" in printed
    assert move.count() == 2 and move.copy("taken")["KeyId"] == mine and move.copy("good")


def test_several_pages_and_a_selection(move):
    for number in range(120):
        move.create(f"key-{number}")
    move.run("--yes", "--key", "alias/key-7")
    assert move.count() == 1
    control(move.source, "POST", "faults", operation="*", error="ThrottlingException", times=2)
    move.run("--yes")
    assert "nothing to copy" in move.run("--yes") and move.count() == 120


def test_a_mount_for_keys_of_kms_gets_a_warning(move):
    move.create("pay")
    printed = move.run("--yes", "--to-transit", "other")
    assert move.copy("pay")["Enabled"]
    assert "--to-transit is not used" in printed


def test_an_empty_source_may_be_the_wrong_one(move):
    assert "check --from-region" in move.run("--plan")


def test_an_account_is_not_copied_into_itself(move):
    move.new.create_key()
    move.use(CREDENTIALS[ACCOUNT])
    assert "itself" in move.run("--yes", status=1, source=move.target.endpoint)
    assert move.count() == 1


def test_a_copy_decides_as_its_original(move):
    denials = {
        "own": ("Resource", "{arn}", 400),
        "pattern": ("Resource", "arn:aws:kms:*:*:key/{id:.8}*", 400),
        "all-but-own": ("NotResource", "{arn}", 200),
        "new-account": ("Resource", f"arn:aws:kms:*:{ACCOUNT}:key/*", 200),
    }
    for name, (element, resource, _) in denials.items():
        key = move.old.describe_key(KeyId=move.create(name))["KeyMetadata"]
        deny = {"Effect": "Deny", "Principal": "*", "Action": "kms:Encrypt"}
        deny[element] = [resource.format(arn=key["Arn"], id=key["KeyId"])]
        document = policy(statement(Principal={"AWS": FOREIGN_ROOT}, Resource=key["Arn"]), deny)
        move.old.put_key_policy(KeyId=key["Arn"], Policy=json.dumps(document))
    assert "replaces the resource" in move.run("--yes")
    for name, (_, _, status) in denials.items():
        for node, account in (move.source, OTHER_ACCOUNT), (move.target, ACCOUNT):
            access_key, secret = CREDENTIALS[account]
            body = {"KeyId": f"alias/{name}", "Plaintext": "eA=="}
            assert node.call("Encrypt", body, access_key=access_key, secret=secret).status == status


def check_prediction(move, causes, copies):
    """The plan names each cause, and the run copies all other keys."""
    plan = move.run("--plan", status=1)
    for name, cause in causes.items():
        assert row(plan, name).startswith("refused") and cause in row(plan, name), plan
    assert move.count() == 0
    printed = move.run("--yes", status=1)
    assert "failed  " not in printed and printed.count("copied  ") == move.count() == copies


def test_the_plan_predicts_what_policies_refuse(move):
    def create(name, *statements):
        key, owner = move.create(name), statement(Principal={"AWS": FOREIGN_ROOT})
        move.old.enable_key_rotation(KeyId=key)
        if name == "doomed":
            move.old.schedule_key_deletion(KeyId=key)
        text = json.dumps(policy(owner, *statements))
        move.old.put_key_policy(KeyId=key, Policy=text, BypassPolicyLockoutSafetyCheck=True)

    here, gone = (new_user(move.source, account=OTHER_ACCOUNT) for _ in range(2))
    rights = allow("*"), deny("kms:CreateAlias", "arn:aws:kms:*:*:alias/forbidden")
    move.caller = new_user(move.target, *rights, name=here.name).access_key
    has_alias = {"ForAnyValue:StringEquals": {"kms:ResourceAliases": "alias/named"}}
    create("good", statement(Principal={"AWS": here.arn}))
    create("unknown", statement(Principal={"AWS": [here.arn, gone.arn]}))
    create("locked", deny("kms:PutKeyPolicy", Principal="*"))
    create("rotating", deny("kms:EnableKeyRotation", Principal="*"))
    create("doomed", deny("kms:ScheduleKeyDeletion", Principal="*"))
    create("named", deny("kms:UntagResource", Principal="*", Condition=has_alias))
    create("forbidden")
    move.create("rsa", KeySpec="RSA_2048", KeyUsage="SIGN_VERIFY", MultiRegion=True)
    causes = {
        "unknown": gone.name,
        "locked": "will not allow you to update the key policy",
        "rotating": "EnableKeyRotation would fail",
        "doomed": "ScheduleKeyDeletion would fail",
        "named": "UntagResource would fail",
        "forbidden": "CreateAlias would fail",
    }
    assert here.name not in row(move.run("--plan", status=1), "unknown")
    check_prediction(move, causes, copies=2)


def test_the_plan_predicts_the_quotas(tmp_path):
    quotas = {"keys_per_account": 2, "aliases_per_key": 1, "tags_per_key": 2, "policy_size": 700}
    with development_node("--ephemeral") as source, serving(tmp_path, {"quotas": quotas}) as target:
        move = Move(source, target, tmp_path)
        move.old.create_alias(AliasName="alias/b", TargetKeyId=move.create("aliases"))
        move.create("tags", Tags=[{"TagKey": "a", "TagValue": "b"}])
        long = policy(statement(Sid="x" * 700, Principal={"AWS": FOREIGN_ROOT}))
        move.create("long", Policy=json.dumps(long))
        for name in "xyz":
            move.create(name)
        causes = {"aliases": "1 aliases", "tags": "CreateKey", "long": "700", "z": "only 2 more"}
        check_prediction(move, causes, copies=2)


def test_the_plan_checks_an_unfinished_copy(move):
    move.create("pay")
    control(move.target, "POST", "faults", operation="CreateAlias", error="AccessDeniedException")
    move.run("--yes", status=1)
    control(move.target, "DELETE", "faults")
    assert row(move.run("--plan"), "pay").startswith("finish")
    assert "alias/pay" not in str(move.new.list_aliases())
    [copy] = move.new.list_keys()["Keys"]
    accepted = f"--use-existing={copy['KeyId']}"
    for action in ("kms:UntagResource", "kms:DescribeKey"):
        move.caller = new_user(move.target, allow("*"), deny(action)).access_key
        assert action in row(move.run("--plan", accepted, status=1), "pay")


def claim(move, name, *more_tags, **parameters):
    """Another user creates a key with the tags of a copy. Returns the user's ARN and the key."""
    original = move.old.describe_key(KeyId=f"alias/{name}")["KeyMetadata"]["Arn"]
    bob = new_user(move.target, allow(["kms:CreateKey", "kms:TagResource"]))
    tags = [{"TagKey": tag, "TagValue": original} for tag in ("keystead:migrated-from", *more_tags)]
    document = json.dumps(policy(statement(), statement(Principal={"AWS": bob.arn})))
    kms = move.target.client(credentials=bob.access_key)
    created = kms.create_key(Policy=document, Tags=tags, **parameters)
    return bob.arn, created["KeyMetadata"]["KeyId"]


def test_tags_do_not_make_the_key_of_another_a_copy(move):
    move.create("pay")
    bob, key = claim(move, "pay", "keystead:migration-unfinished", Origin="EXTERNAL")
    printed = move.run("--yes", status=1)
    assert row(printed, "pay").startswith("refused") and bob in printed
    assert "anyone who supplies its key material" in printed
    assert "alias/pay" not in str(move.new.list_aliases())
    assert row(move.run("--yes", f"--use-existing={key}"), "pay").startswith("finish")


def test_the_key_of_another_does_not_pass_for_a_finished_copy(move):
    """tests/upgrades/test_earlier_copies.py has the copies of release 0.4.0."""
    move.create("pay")
    bob, key = claim(move, "pay")
    printed = move.run("--yes", status=1)
    assert row(printed, "pay").startswith("refused") and bob in printed
    assert "somebody else's" in printed and "anyone who supplies" not in printed
    assert "alias/pay" not in str(move.new.list_aliases())
    printed = move.run("--yes", f"--use-existing={key}")
    assert row(printed, "pay").startswith("keep") and "somebody else's" not in printed


def test_later_claims_do_not_displace_the_own_copy(move):
    move.create("pay")
    move.run("--yes")
    for _ in range(10):
        claim(move, "pay")
    assert f"its copy is {move.copy('pay')['KeyId']}" in move.run("--yes")

"""`keystead access apply`: what it refuses, so that half a file does no harm, and its warnings."""

from support.declaring import OWN, Terminal, listing
from support.people import delete_user
from support.policies import allow, policy, text_of

ADMINISTRATOR = text_of(policy(allow("*")))


def test_pruning_leaves_who_can_make_users(operator):
    """Unless nobody could before: then there is nobody to lose."""
    iam = operator.begin()
    iam.create_user(UserName="admin")
    iam.put_user_policy(UserName="admin", PolicyName="all", PolicyDocument=ADMINISTRATOR)
    before = listing(iam)
    done = operator.run("--yes", "--prune")
    assert done.returncode == 1
    assert f"account {operator.account}: no user and no role that is left" in done.stderr
    assert listing(iam) == before
    iam.delete_user_policy(UserName="admin", PolicyName="all")
    operator.apply("--prune")
    assert ("user", "admin") not in listing(iam)


def test_many_deletions_are_counted_out(operator):
    iam = operator.begin()
    for number in range(5):
        iam.create_user(UserName=f"user-{number}")
    before = listing(iam)
    for count in ((), ("--deletions", "4")):
        done = operator.run("--yes", "--prune", *count)
        assert done.returncode == 1
        assert "this plan deletes 5 of 11 entities" in done.stderr
        assert "--deletions 5" in done.stderr
    terminal = Terminal(operator, "--prune")
    terminal.until("Enter their number to continue: ")
    terminal.answer("yes")
    assert terminal.end()[0] == 1
    assert listing(iam) == before
    operator.apply("--prune", "--deletions", "5")
    assert [name for kind, name in listing(iam) if kind == "user"] == ["alice"]


def test_a_small_plan_deletes_no_more_than_was_confirmed(operator):
    iam = operator.begin()
    iam.create_user(UserName="extra")
    done = operator.run("--yes", "--prune", "--deletions", "0")
    assert done.returncode == 1 and "the plan deletes 1" in done.stderr
    assert ("user", "extra") in listing(iam)
    operator.apply("--prune", "--deletions", "2")
    assert ("user", "extra") not in listing(iam)


def test_actions_that_do_not_exist_are_shown(operator):
    """They are allowed, as by AWS: a policy may be older or newer than the service."""
    wrong = text_of(policy(allow(["kms:Encrpyt", "kms:Get*", "s3:GetObject", "iam:Nothing*"])))
    operator.change((text_of(OWN), wrong))
    done = operator.run("--plan")
    shown = done.stdout + done.stderr
    assert done.returncode == 0, shown
    place = f"account {operator.account}, user alice, policy own: there is no action "
    assert place + "kms:Encrpyt" in shown
    assert place + "iam:Nothing*" in shown
    assert shown.count("there is no action ") == 2


def test_who_was_made_again_is_trusted_again(operator):
    """A trust policy names the user who is gone; the file means the one who is there."""
    iam = operator.begin()
    delete_user(iam, "alice")
    operator.apply()
    trusted = iam.get_role(RoleName="base")["Role"]["AssumeRolePolicyDocument"]
    [statement] = trusted["Statement"]
    alice = iam.get_user(UserName="alice")["User"]
    assert statement["Principal"]["AWS"] == alice["Arn"]
    key = iam.create_access_key(UserName="alice")["AccessKey"]
    credentials = key["AccessKeyId"], key["SecretAccessKey"]
    sts = operator.server.client("sts", credentials=credentials)
    base = iam.get_role(RoleName="base")["Role"]["Arn"]
    iam.put_user_policy(UserName="alice", PolicyName="more", PolicyDocument=ADMINISTRATOR)
    iam.delete_user_permissions_boundary(UserName="alice")
    assert sts.assume_role(RoleArn=base, RoleSessionName="session-1")["AssumedRoleUser"]

"""A release and this program apply the same log alike, and accept each other's credentials."""

import json

import pytest
from botocore.exceptions import ClientError
from cluster.machine_clock import needs_libfaketime
from cluster.renewing_site import prepared
from support import health
from support.certificates import DAY
from support.node import ACCOUNT, eventually
from support.releases import (
    CLUSTER_VERSION,
    FIRST,
    RELEASES,
    WITH_REVOCATIONS,
    WITH_STORED_KEYS,
    mostly_the_last,
)
from support.sealing import unformed
from upgrades.mixed_runs import backups, differences, run

pytestmark = pytest.mark.release

ROOT = f"arn:aws:iam::{ACCOUNT}:root"
USER = f"arn:aws:iam::{ACCOUNT}:user/alice"
GUEST = f"arn:aws:sts::{ACCOUNT}:federated-user/guest"
OF_AWS = "arn:aws:iam::aws:policy/AdministratorAccess"
# Even a short history must have a success of each of these.
COMMON_CHANGES = {"create token", "renew token", "revoke token", "declare mount", "remove mount"}
COMMON_CHANGES |= {"rotate key", "set minimum", "retire version", "write KV", "KMIP CREATE"}
COMMON_CHANGES |= {"KMIP DESTROY", "kmip enrol", "operator exclude"}
# These succeed from cluster version 13 on, and never before.
LATER_CHANGES = {"revoke credential", "revoke descendants", "revoke user", "revoke certificate"}
LATER_CHANGES |= {"revoke person", "readmit person", "renewal on", "accept settings"}
LATER_CHANGES |= {"delete KV version"}


def policy(*statements):
    allowing = [{"Effect": "Allow"} | statement for statement in statements]
    return json.dumps({"Version": "2012-10-17", "Statement": allowing})


def key_policy(*principals):
    return policy({"Principal": {"AWS": [ROOT, *principals]}, "Action": "kms:*", "Resource": "*"})


def credentials(made):
    return [
        made[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken") if name in made
    ]


def code(call, **members):
    try:
        call(**members)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


def upgrade(node, program=None, empty=False):
    assert node.stop() == 0, node.output()
    node.program = program
    if empty:
        node.empty()
    node.start()
    node.cluster.settle()


@pytest.mark.parametrize("release", mostly_the_last(RELEASES), ids=str)
def test_a_random_history(release):
    history = run(release, seed=1, requests=1_200)
    for operation in ("CreateKey", "PutKeyPolicy", "CreateGrant"):
        codes = {code for name, code in history.with_release if name == operation}
        assert "OK" in codes and len(codes) > 2, f"the history proves little of {operation}"
    succeeded = {kind for kind, is_done in history.changes_with_release if is_done}
    if release in WITH_STORED_KEYS:
        assert succeeded >= COMMON_CHANGES
    assert succeeded & LATER_CHANGES == (LATER_CHANGES if release in WITH_REVOCATIONS else set())


@needs_libfaketime
@pytest.mark.parametrize("release", mostly_the_last(WITH_REVOCATIONS), ids=str)
def test_members_of_both_versions_renew_certificates_and_accept_each_others(release):
    program = release.program()
    with prepared(size=3, first_program=program, members_program=program) as site:
        new, old, _ = site.nodes
        old.done("operator", "renewal", "on")
        upgrade(new)
        for renewing, other in (new, old), (old, new):
            site.clock.advance(200 * DAY)
            site.await_renewal()
            site.wait(lambda node=renewing: site.renews("prod/admin", node))
            done = site.use("prod/admin", "credentials", "list", node=other)
            # A command that falls back on the profile's first certificate warns of a lost renewal.
            assert done.returncode == 0 and "renewal" not in done.stderr, done.stderr
        assert differences(new, *backups([new, old])) == []


@pytest.fixture(scope="module")
def mixed():
    """The first member runs this program, and the others the first release."""
    with unformed() as cluster:
        for node in cluster.nodes:
            node.program = FIRST.program()
        upgrade(cluster.form().nodes[0])
        iam = cluster.nodes[1].client("iam")
        iam.create_user(UserName="alice")
        allowed = policy({"Action": "sts:*", "Resource": "*"})
        iam.put_user_policy(UserName="alice", PolicyName="sts", PolicyDocument=allowed)
        trust = policy({"Principal": {"AWS": USER}, "Action": "sts:AssumeRole"})
        cluster.role = iam.create_role(RoleName="r", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        cluster.alice = credentials(iam.create_access_key(UserName="alice")["AccessKey"])
        yield cluster


def name_a_federated_user(node, key):
    """Returns the error codes."""
    kms, iam = node.client(), node.client("iam")
    grant = {"KeyId": key, "Operations": ["Decrypt"]}
    trust = policy({"Principal": {"AWS": [USER, GUEST]}, "Action": "sts:AssumeRole"})
    return [
        code(kms.put_key_policy, KeyId=key, PolicyName="default", Policy=key_policy(USER, GUEST)),
        code(kms.create_key, Policy=key_policy(USER, GUEST)),
        code(kms.create_grant, **grant, GranteePrincipal=GUEST),
        code(kms.create_grant, **grant, GranteePrincipal=USER, RetiringPrincipal=GUEST),
        code(iam.update_assume_role_policy, RoleName="r", PolicyDocument=trust),
    ]


def newer_sessions(node, cluster):
    """For each kind of session that the first release does not know, the call and its input."""
    sts = node.client("sts", credentials=cluster.alice)
    role = {"RoleArn": cluster.role, "RoleSessionName": "session"}
    condition = {"DateLessThan": {"aws:CurrentTime": "2999-01"}}
    newer_policy = policy({"Action": "*", "Resource": "*", "Condition": condition})
    return [
        (sts.get_federation_token, {"Name": "guest"}),
        (sts.assume_role, role | {"PolicyArns": [{"arn": OF_AWS}]}),
        (sts.assume_role, role | {"Policy": newer_policy}),
        (sts.assume_role, role | {"MinimumSessionTokenSize": 4000}),
    ]


@pytest.mark.slow
def test_health_says_why_a_member_of_a_release_was_not_asked(mixed):
    new, old, _ = mixed.nodes

    def reasons():
        return {one["Member"]: one["Reason"] for one in health.ask(new)["NotAsked"]}

    expected = "it runs a release before 0.6.0, or is starting or stopping"
    eventually(lambda: reasons().get(old.name) == expected, health.SECONDS, lambda: str(reasons()))


def test_no_member_accepts_a_federated_user_while_one_is_of_the_first_release(mixed):
    new, old, other = mixed.nodes
    kms = old.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    blob = kms.encrypt(KeyId=key, Plaintext=b"secret")["CiphertextBlob"]
    assert "OK" not in name_a_federated_user(old, key)
    for replay in (False, True):
        if replay:
            upgrade(new, empty=True)
        clients = [node.client(credentials=mixed.alice) for node in mixed.nodes]
        codes = [code(client.decrypt, CiphertextBlob=blob) for client in clients]
        assert codes == ["AccessDeniedException"] * 3
    refused = name_a_federated_user(new, key)
    assert refused == ["UnsupportedOperationException"] * 4 + ["UnsupportedOperation"]
    assert differences(new, *backups([new, other])) == []


def test_no_session_is_issued_that_another_member_would_reject(mixed):
    for call, members in newer_sessions(mixed.nodes[0], mixed):
        with pytest.raises(ClientError, match=r"UnsupportedOperation.*run an older version"):
            call(**members)


def test_a_session_from_a_session_works_on_a_member_of_a_release(mixed):
    new, old, _ = mixed.nodes
    first = new.client("sts", credentials=mixed.alice).get_session_token()["Credentials"]
    sts = new.client("sts", credentials=credentials(first))
    second = sts.assume_role(RoleArn=mixed.role, RoleSessionName="second")["Credentials"]
    assert code(old.client("sts", credentials=credentials(second)).get_caller_identity) == "OK"


def test_after_the_upgrade_a_federated_user_can_stand_wherever_a_principal_can(mixed):
    for node in mixed.nodes[1:]:
        upgrade(node)
    node, other, _ = mixed.nodes
    eventually(lambda: node.polled_status().cluster_version == CLUSTER_VERSION, 60, mixed.describe)
    for call, members in newer_sessions(node, mixed):
        session = credentials(call(**members)["Credentials"])
        assert other.client("sts", credentials=session).get_caller_identity()["Account"] == ACCOUNT

    kms, sts = node.client(), node.client("sts", credentials=mixed.alice)
    by_policy, by_grant = (kms.create_key()["KeyMetadata"]["Arn"] for _ in range(2))
    blobs = [
        kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"] for key in (by_policy, by_grant)
    ]
    allowed = policy({"Action": "kms:*", "Resource": "*"})
    session = credentials(sts.get_federation_token(Name="guest", Policy=allowed)["Credentials"])
    guest = other.client(credentials=session)

    def decrypts():
        return [code(guest.decrypt, CiphertextBlob=blob) == "OK" for blob in blobs]

    assert decrypts() == [False, False]
    assert name_a_federated_user(node, by_policy) == ["OK"] * 5
    both = {"GranteePrincipal": GUEST, "RetiringPrincipal": GUEST}
    grant = kms.create_grant(KeyId=by_grant, Operations=["Decrypt"], **both)["GrantId"]
    assert decrypts() == [True, True]
    listed = kms.list_grants(KeyId=by_grant, GranteePrincipal=GUEST)["Grants"]
    assert [one["GrantId"] for one in listed] == [grant]
    retirable = kms.list_retirable_grants(RetiringPrincipal=GUEST)["Grants"]
    assert grant in [one["GrantId"] for one in retirable]
    guest.retire_grant(KeyId=by_grant, GrantId=grant)
    assert decrypts() == [True, False]

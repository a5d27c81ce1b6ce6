"""What the records of the audit trail contain."""

import base64
import datetime
import json
import os
import signal
import subprocess

import pytest
import urllib3
from clients.sdks.test_retries import losing_first_replies
from support.audit_trail import (
    add_account,
    development_node,
    exported,
    exported_with_gaps,
    failed,
    in_file,
    lookup,
    output,
    record_of,
    records_in,
    records_of,
    request_id,
    started,
)
from support.importing import import_material, new_external_key, until
from support.node import (
    ACCOUNT,
    EXPORT,
    OTHER_ACCOUNT,
    Node,
    Server,
    clean_environment,
    eventually,
    new_client,
    serving,
)
from support.people import new_user
from support.policies import FOREIGN_ROOT, ROOT, allow, policy, statement, text_of
from support.sessions import assume, keys_of, new_role, trust

STRANGERS_BYTES = 3 << 10


def as_recorded(value):
    """A part of a reply as CloudTrail writes it: names start in lower case, and times are text."""
    if isinstance(value, dict):
        return {name[0].lower() + name[1:]: as_recorded(part) for name, part in value.items()}
    if isinstance(value, list):
        return list(map(as_recorded, value))
    if isinstance(value, datetime.datetime):
        return value.astimezone(datetime.UTC).strftime("%b %-d, %Y, %-I:%M:%S %p")
    return value


def line_of(server, request):
    lines = (server.folder / "audit.json").read_bytes().splitlines()
    [line] = [line for line in lines if request.encode() in line]
    return line


def resource(kind, arn):
    return {"accountId": ACCOUNT, "type": kind, "ARN": arn}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture(scope="module")
def kms(server):
    return server.client()


@pytest.fixture(scope="module")
def iam(server):
    return server.client("iam")


@pytest.fixture(scope="module")
def alice(server):
    return new_user(server, allow("*"), name="alice")


@pytest.fixture(scope="module")
def foreigner(server):
    """The unique id and the access key of a user of another account, who may do everything."""
    iam = server.client("iam", credentials=add_account(server))
    user = iam.create_user(UserName="mallory")["User"]
    document = text_of(policy(allow("*")))
    iam.put_user_policy(UserName="mallory", PolicyName="all", PolicyDocument=document)
    key = iam.create_access_key(UserName="mallory")["AccessKey"]
    return user["UserId"], (key["AccessKeyId"], key["SecretAccessKey"])


class TestParameters:
    def test_white_space_does_not_hide_a_policy(self, server, iam, alice):
        document = policy(allow("kms:Decrypt"))
        padded = "{" + "\n" * 66_000 + json.dumps(document)[1:]
        reply = iam.put_user_policy(UserName="alice", PolicyName="padded", PolicyDocument=padded)
        recorded = record_of(server, reply)["requestParameters"]["policyDocument"]
        assert json.loads(recorded) == document

    def test_the_keys_of_a_context_are_unchanged(self, server, kms, key):
        context = {"Department": "IT", "department": "it", "KeyId": "k", "Plaintext": "p"}
        for name in ("EncryptionContextSubset", "EncryptionContextEquals"):
            reply = kms.create_grant(
                KeyId=key["KeyId"],
                GranteePrincipal=ROOT,
                Operations=["Decrypt"],
                Constraints={name: context},
            )
            constraints = record_of(server, reply)["requestParameters"]["constraints"]
            assert constraints == {"e" + name[1:]: context}
        reply = kms.encrypt(KeyId=key["KeyId"], Plaintext=b"x", EncryptionContext=context)
        assert record_of(server, reply)["requestParameters"]["encryptionContext"] == context

    def test_no_record_has_a_secret(self, server, kms, key, alice):
        data_key = kms.generate_data_key(KeyId=key["KeyId"], KeySpec="AES_256")
        kms.encrypt(KeyId=key["KeyId"], Plaintext=data_key["Plaintext"])
        kms.decrypt(CiphertextBlob=data_key["CiphertextBlob"])
        _, *secrets = keys_of(alice.client("sts").get_session_token())
        secrets += [base64.b64encode(data_key[n]).decode() for n in ("Plaintext", "CiphertextBlob")]
        secrets += [alice.access_key[1], server.credentials()[1]]
        text = (server.folder / "audit.json").read_text()
        assert [secret for secret in secrets if secret in text] == []


class TestTwoAccounts:
    def check_shared(self, server, reply, unique_id, expected_resource):
        records = records_of(server, reply)
        owner, caller = sorted(records, key=lambda record: record["recipientAccountId"])
        accounts = owner["recipientAccountId"], caller["recipientAccountId"]
        assert accounts == (ACCOUNT, OTHER_ACCOUNT)
        assert owner["sharedEventID"] == caller["sharedEventID"]
        assert owner["eventID"] != caller["eventID"]
        assert owner["resources"] == caller["resources"] == [expected_resource]
        assert caller["userIdentity"]["userName"] == "mallory"
        seen = {"type": "AWSAccount", "principalId": unique_id, "accountId": OTHER_ACCOUNT}
        assert owner["userIdentity"] == seen
        events = lookup(server.client("cloudtrail"), "EventId", owner["eventID"])
        assert records_in(events) == [owner]

    def test_decrypt(self, server, kms, foreigner):
        unique_id, credentials = foreigner
        document = text_of(policy(statement(), statement(Principal={"AWS": FOREIGN_ROOT})))
        key = kms.create_key(Policy=document)["KeyMetadata"]["Arn"]
        own = kms.encrypt(KeyId=key, Plaintext=b"x")
        assert "sharedEventID" not in record_of(server, own)
        reply = server.client(credentials=credentials).decrypt(CiphertextBlob=own["CiphertextBlob"])
        self.check_shared(server, reply, unique_id, resource("AWS::KMS::Key", key))

    def test_assume_role(self, server, foreigner):
        unique_id, credentials = foreigner
        role = new_role(server, document=trust(FOREIGN_ROOT))
        reply = assume(server.client("sts", credentials=credentials), role)
        self.check_shared(server, reply, unique_id, resource("AWS::IAM::Role", role["Arn"]))

    def test_a_change(self, server, kms, foreigner):
        unique_id, credentials = foreigner
        document = text_of(policy(statement(), statement(Principal={"AWS": FOREIGN_ROOT})))
        key = kms.create_key(Policy=document)["KeyMetadata"]["Arn"]
        reply = server.client(credentials=credentials).create_grant(
            KeyId=key, GranteePrincipal=FOREIGN_ROOT, Operations=["Decrypt"]
        )
        self.check_shared(server, reply, unique_id, resource("AWS::KMS::Key", key))

    def test_a_denial_goes_only_to_the_caller(self, server, key, foreigner):
        reply = failed(server.client(credentials=foreigner[1]).describe_key, KeyId=key["Arn"])
        record = record_of(server, reply)
        assert record["recipientAccountId"] == OTHER_ACCOUNT
        assert record["errorCode"] == "AccessDenied"
        assert record["additionalEventData"]["keysteadDecision"]
        assert "sharedEventID" not in record


class TestAsInCloudTrail:
    def test_an_error_of_iam(self, server, iam):
        reply = failed(iam.get_user, UserName="nobody")
        record = record_of(server, reply)
        assert reply["Error"]["Code"] == "NoSuchEntity"
        assert record["errorCode"] == "NoSuchEntityException"
        assert record["errorMessage"] == reply["Error"]["Message"]

    def test_assume_role(self, server, alice):
        role = new_role(server)
        reply = assume(alice.client("sts"), role)
        record = record_of(server, reply)
        assert record["resources"] == [resource("AWS::IAM::Role", role["Arn"])]
        told = {name: reply["Credentials"][name] for name in ("AccessKeyId", "Expiration")}
        assert record["responseElements"]["credentials"] == as_recorded(told)

    def test_a_federated_user_has_an_issuer(self, server, alice):
        credentials = keys_of(alice.client("sts").get_federation_token(Name="bob"))
        reply = server.client("sts", credentials=credentials).get_caller_identity()
        identity = record_of(server, reply)["userIdentity"]
        assert (identity["type"], identity["arn"]) == ("FederatedUser", reply["Arn"])
        assert identity["sessionContext"]["sessionIssuer"] == {
            "type": "IAMUser",
            "principalId": alice.unique_id,
            "arn": alice.arn,
            "accountId": ACCOUNT,
            "userName": "alice",
        }

    def test_a_grant_that_is_retired_by_its_token(self, server, kms, key):
        grant = kms.create_grant(KeyId=key["Arn"], GranteePrincipal=ROOT, Operations=["Decrypt"])
        record = record_of(server, kms.retire_grant(GrantToken=grant["GrantToken"]))
        assert record["additionalEventData"]["grantId"] == grant["GrantId"]
        assert record["resources"] == [resource("AWS::KMS::Key", key["Arn"])]

    def test_the_key_material_that_was_used(self, server, kms, key):
        old = kms.generate_data_key(KeyId=key["Arn"], KeySpec="AES_256")
        kms.rotate_key_on_demand(KeyId=key["Arn"])
        new = kms.generate_data_key(KeyId=key["Arn"], KeySpec="AES_256")
        assert old["KeyMaterialId"] != new["KeyMaterialId"]
        for reply in (old, new, kms.decrypt(CiphertextBlob=old["CiphertextBlob"])):
            data = record_of(server, reply)["additionalEventData"]
            assert data["keyMaterialId"] == reply["KeyMaterialId"]

    def test_a_rotation_on_demand(self, server, kms, key):
        kms.rotate_key_on_demand(KeyId=key["Arn"])
        current = kms.describe_key(KeyId=key["Arn"])["KeyMetadata"]["CurrentKeyMaterialId"]
        [record] = exported(server, "--key", key["Arn"], "--operation", "RotateKey")
        assert record["eventType"] == "AwsServiceEvent"
        assert record["serviceEventDetails"] == {
            "keyId": key["KeyId"],
            "rotationType": "ON_DEMAND",
            "keyOrigin": "AWS_KMS",
            "previousKeyMaterialId": key["CurrentKeyMaterialId"],
            "currentKeyMaterialId": current,
        }


def test_scheduled_work(clock):
    environment = {"KEYSTEAD_TEST_CLOCK": str(clock.file)}
    with development_node("--ephemeral", environment=environment) as node:
        kms, cloudtrail = node.client(), node.client("cloudtrail")
        doomed, rotating = (kms.create_key()["KeyMetadata"] for _ in range(2))
        kms.schedule_key_deletion(KeyId=doomed["Arn"], PendingWindowInDays=7)
        kms.enable_key_rotation(KeyId=rotating["Arn"], RotationPeriodInDays=90)
        expiring = new_external_key(kms)
        import_material(kms, expiring, os.urandom(32), **until(3600))
        keys = {"DeleteKey": doomed, "DeleteExpiredKeyMaterial": expiring, "RotateKey": rotating}
        clock.set(datetime.timedelta(days=91))

        def missing():
            return [name for name in keys if not lookup(cloudtrail, "EventName", name)]

        eventually(lambda: not missing(), 30, missing)
        for name, key in keys.items():
            [record] = records_in(lookup(cloudtrail, "EventName", name))
            assert record["resources"] == [resource("AWS::KMS::Key", key["Arn"])]
            assert record["userIdentity"] == {"accountId": ACCOUNT, "invokedBy": "AWS Internal"}
            assert record["eventType"] == "AwsServiceEvent"
            assert record["eventSource"] == "kms.amazonaws.com"


class TestChanges:
    def check(self, server, reply):
        """The record of a change has the reply."""
        record = record_of(server, reply)
        assert record["additionalEventData"]["keysteadChange"]
        assert record["readOnly"] is False
        del reply["ResponseMetadata"]
        assert record["responseElements"] == as_recorded(reply)

    @pytest.mark.parametrize(
        "parameters",
        [
            {"Description": "Payments"},
            {"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"},
            {"Origin": "EXTERNAL"},
            {"MultiRegion": True},
        ],
        ids=lambda parameters: next(iter(parameters)),
    )
    def test_create_key(self, server, kms, parameters):
        self.check(server, kms.create_key(**parameters))

    def test_create_grant(self, server, kms, key):
        grant = {"GranteePrincipal": ROOT, "Operations": ["Decrypt"]}
        reply = kms.create_grant(KeyId=key["KeyId"], **grant)
        del reply["GrantToken"]
        self.check(server, reply)

    def test_a_grant_that_exists_already(self, server, kms, key):
        grant = {"GranteePrincipal": ROOT, "Operations": ["Decrypt"], "Name": "same"}
        first, second = (kms.create_grant(KeyId=key["KeyId"], **grant) for _ in range(2))
        assert record_of(server, second)["responseElements"] == {"grantId": first["GrantId"]}

    def test_schedule_key_deletion(self, server, kms, key):
        self.check(server, kms.schedule_key_deletion(KeyId=key["KeyId"], PendingWindowInDays=9))

    def test_rotate_key_on_demand(self, server, kms, key):
        self.check(server, kms.rotate_key_on_demand(KeyId=key["KeyId"]))

    def test_create_user(self, server, iam):
        tags = [{"Key": "Team", "Value": "Blue"}]
        self.check(server, iam.create_user(UserName="carol", Path="/staff/", Tags=tags))

    def test_create_access_key(self, server, iam):
        reply = iam.create_access_key(UserName=iam.create_user(UserName="dave")["User"]["UserName"])
        del reply["AccessKey"]["SecretAccessKey"]
        self.check(server, reply)

    def test_create_policy_version(self, server, iam):
        document = text_of(policy(allow("kms:Decrypt")))
        created = iam.create_policy(PolicyName="versions", PolicyDocument=document)
        version = {"PolicyArn": created["Policy"]["Arn"], "PolicyDocument": document}
        self.check(server, created)
        for is_default in (False, True):
            self.check(server, iam.create_policy_version(**version, SetAsDefault=is_default))

    def test_a_refused_change_is_no_change(self, server, iam, alice):
        record = record_of(server, failed(iam.create_user, UserName="alice"))
        assert record["errorCode"] == "EntityAlreadyExistsException"
        assert record["responseElements"] is None
        assert "keysteadChange" not in record["additionalEventData"]

    def test_a_retry_has_a_record_but_is_no_second_change(self, server):
        access_key, secret = server.credentials()
        with losing_first_replies(server) as endpoint:
            reply = new_client(
                "kms",
                region_name=server.exports["AWS_REGION"],
                endpoint_url=endpoint,
                aws_access_key_id=access_key,
                aws_secret_access_key=secret,
            ).create_key()
        assert reply["ResponseMetadata"]["RetryAttempts"] == 1
        first, retry = exported(server, "--key", reply["KeyMetadata"]["Arn"])
        assert retry["requestID"] == request_id(reply) != first["requestID"]
        assert first["responseElements"] == retry["responseElements"]
        marks = {"keysteadChange", "keysteadRetry"}
        assert marks & first["additionalEventData"].keys() == {"keysteadChange"}
        assert marks & retry["additionalEventData"].keys() == {"keysteadRetry"}


class TestUnauthenticated:
    def test_a_deactivated_access_key_is_named(self, server, iam):
        user = new_user(server, allow("*"))
        access_key = user.access_key[0]
        iam.update_access_key(UserName=user.name, AccessKeyId=access_key, Status="Inactive")
        reply = failed(user.client().list_keys)
        [record] = exported(server, "--access-key-id", access_key)
        assert record["requestID"] == request_id(reply)
        assert record["userIdentity"]["accessKeyId"] == access_key
        assert record["errorCode"] == "UnrecognizedClientException"

    @pytest.mark.parametrize("filler", ["a", '"', "\x85"], ids=["plain", "quotes", "escaped"])
    def test_a_large_request_has_a_small_record(self, server, filler):
        reply = failed(
            server.client("sts", user_agent="\\" * 4000).assume_role_with_web_identity,
            RoleArn=f"arn:aws:iam::{ACCOUNT}:role/{filler * 2000}",
            RoleSessionName="s" * 64,
            WebIdentityToken="no token",
            PolicyArns=[{"arn": f"arn:aws:iam::{ACCOUNT}:policy/{'p' * 2000}"}] * 63,
        )
        line = line_of(server, request_id(reply))
        assert json.loads(line)["eventName"] == "AssumeRoleWithWebIdentity"
        assert len(line) <= STRANGERS_BYTES

    def test_a_user_agent_need_not_be_ascii(self, server):
        # The client sends headers in Latin-1.
        for sent, recorded in ("caf\xc3\xa9/1", "café/1"), ("caf\xe9/1", "caf\ufffd/1"):
            reply = server.call("ListKeys", access_key="A" * 20, headers={"User-Agent": sent})
            line = line_of(server, reply.headers["x-amzn-RequestId"])
            assert json.loads(line)["userAgent"] == recorded

    @pytest.mark.parametrize("filler", ['"', "\xc2\x85"], ids=["quotes", "escaped"])
    def test_long_headers_have_a_small_record(self, server, filler):
        claims = {"access_key": "A" * 4000, "headers": {"User-Agent": filler * 4000}}
        reply = server.call("Encrypt", {"KeyId": "k" * 2000}, **claims)
        assert reply.status == 400
        assert len(line_of(server, reply.headers["x-amzn-RequestId"])) <= STRANGERS_BYTES


class TestOperators:
    def only(self, records, name):
        [record] = [record for record in records if record["eventName"] == name]
        assert record["eventSource"] == "admin.keystead"
        assert record["userIdentity"]["principalId"] == f"operator:{os.getuid()}"
        return record

    def test_cluster_init(self, server):
        parameters = self.only(in_file(server), "InitCluster")["requestParameters"]
        [seal] = parameters["seals"]
        assert parameters["account"] == ACCOUNT
        assert seal in output(server.run("seal", "status"))

    def test_account_suspend(self, server):
        account, absent = "555555555555", "666666666666"
        add_account(server, account)
        output(server.run("account", "suspend", account))
        refusal = server.run("account", "suspend", absent)
        done, refused = exported(server, "--operation", "SuspendAccount")
        assert done["requestParameters"] == {"account": account}
        assert done["recipientAccountId"] == account
        assert "errorCode" not in done
        assert refused["requestParameters"] == {"account": absent}
        assert refused["errorCode"] and refused["errorMessage"] in refusal.stderr

    def test_region_fail_over(self, server):
        assert server.run("region", "fail-over", "eu-west-1", "--yes").returncode == 1
        record = self.only(in_file(server), "PlanFailOver")
        assert record["requestParameters"] == {"lostRegion": "eu-west-1"}

    def test_seal_add_and_a_wrong_unseal(self, tmp_path):
        with serving(tmp_path) as server:
            share = output(server.run("seal", "add", "--shares", "2/3")).split()[-1]
            output(server.run("seal", "now"))
            eventually(lambda: server.logged("the node is sealed"), 30, server.output)
            (tmp_path / "wrong").write_text("not the passphrase")
            refusals = []

            def is_asked():
                refusals.append(server.run("unseal", "--secret-file", tmp_path / "wrong"))
                return "the node refused" in refusals[-1].stderr

            eventually(is_asked, 30, lambda: refusals[-1].stderr)
            output(server.run("unseal", "--automatic"))
            eventually(lambda: server.output().count('"serving"') == 2, 30, server.output)
            records = exported(server)
        assert self.only(records, "AddSeal")["requestParameters"]["kind"] == "2 of 3 shares"
        [added] = self.only(records, "ConfirmSeal")["responseElements"]["addedSeals"]
        assert share.startswith(added)
        assert "errorCode" not in self.only(records, "SealNode")
        wrong, right = [record for record in records if record["eventName"] == "Unseal"]
        assert wrong["errorCode"] and wrong["errorMessage"] in refusals[-1].stderr
        assert "errorCode" not in right
        assert share not in str(records) and "not the passphrase" not in str(records)

    def test_backup_restore_and_cluster_recover(self, server, tmp_path):
        backup = tmp_path / "backup"
        output(server.run("backup", "create", backup))
        restored = Server(tmp_path, {"seal": {"path": str(server.folder / "seal.key")}}).configure()
        for name, command in [
            ("RestoreBackup", ["backup", "restore", backup]),
            ("RecoverCluster", ["cluster", "recover"]),
        ]:
            output(restored.run(*command, "--yes"))
            with started(restored):
                assert exported_with_gaps(restored, "--operation", name)
        for name in ("RestoreBackup", "RecoverCluster"):
            assert self.only(in_file(restored), name)["additionalEventData"]["keysteadChange"]


@pytest.mark.parametrize("stderr", [subprocess.PIPE, subprocess.STDOUT], ids=["own", "shared"])
def test_a_development_node_goes_on_if_nobody_reads_its_output(tmp_path, stderr):
    node = Node(["--ephemeral"])
    how = {"env": clean_environment(), "cwd": tmp_path, "text": True}
    with subprocess.Popen(node.command(), stdout=subprocess.PIPE, stderr=stderr, **how) as process:
        try:
            for line in process.stdout:
                if match := EXPORT.match(line.strip()):
                    node.exports[match[1]] = match[2]
                if line == "# Ready.\n":
                    break
            # The records of these requests are many times what a pipe holds.
            request = node.sign("TrentService.DescribeKey", json.dumps({"KeyId": "k" * 2000}))
            with urllib3.connection_from_url(node.endpoint, timeout=10, retries=False) as pool:
                for _ in range(300):
                    reply = pool.request("POST", "/", request.body, headers=dict(request.headers))
                    assert reply.status == 400
            assert node.client().create_key()["KeyMetadata"]["Enabled"]
            process.send_signal(signal.SIGTERM)
            assert process.wait(10) == 0
        finally:
            process.kill()

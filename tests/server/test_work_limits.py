"""Limits on the work and the reply of operations that multiply their inputs."""

import json
import subprocess

import pytest
from botocore.exceptions import ClientError
from server import largest, multiplying
from server.largest import compact
from server.largest_accepted import ALLOW, ROOT, document
from support.memory_limit import peak
from support.node import ACCOUNT, Node, binary, clean_environment

# A page has 1 MiB of JSON and one more item. XML is longer.
MAX_REPLY = 3 * 1024 * 1024
# It is tried at every character of a value.
COSTLY = "*" + "?" * 2000 + "b*"


@pytest.fixture
def own_node(tmp_path):
    node = Node(["--data-dir", tmp_path / "data"]).start()
    yield node
    assert node.stop() == 0


def operator(node, *arguments):
    command = [binary(), *arguments, *node.arguments]
    return subprocess.run(command, env=clean_environment(), capture_output=True, text=True)


def listed(client, operation, member, **parameters):
    """The items of all pages, none of which may be too large."""
    items = []
    for page in client.get_paginator(operation).paginate(**parameters):
        assert int(page["ResponseMetadata"]["HTTPHeaders"]["content-length"]) < MAX_REPLY
        items += page[member]
    return items


def error_of(call, **parameters):
    with pytest.raises(ClientError) as caught:
        call(**parameters)
    return caught.value.response["Error"]["Code"], caught.value.response["Error"]["Message"]


class TestSimulation:
    def test_a_large_one_gets_a_short_page(self, own_node):
        # With the 1,000 results that it asks for, the reply would have 1 GB.
        asked = multiplying.simulation(45, 1000) | {"MaxItems": 20}
        reply = largest.send(own_node, "SimulateCustomPolicy", asked)
        assert len(reply.text) < MAX_REPLY
        assert "<IsTruncated>true</IsTruncated>" in reply.text

    def test_short_pages_have_every_result_once(self, own_node):
        asked = multiplying.simulation(1, 200)
        found = listed(
            own_node.client("iam"), "simulate_custom_policy", "EvaluationResults", **asked
        )
        assert [(each["EvalActionName"], each["EvalResourceName"]) for each in found] == [
            (action, arn) for action in asked["ActionNames"] for arn in asked["ResourceArns"]
        ]
        assert {len(each["MatchedStatements"]) for each in found} == {200}

    def compared_with(self, length):
        entry = {"ContextKeyName": "kms:EncryptionContext:a", "ContextKeyValues": ["a" * length]}
        return {
            "PolicyInputList": [compact([multiplying.conditional("StringLike", COSTLY)])],
            "ActionNames": ["kms:Encrypt", "kms:Decrypt"],
            "ContextEntries": [entry],
        }

    def test_much_work_ends_a_page(self, own_node):
        iam, asked = own_node.client("iam"), self.compared_with(6000)
        first = iam.simulate_custom_policy(**asked)
        assert [each["EvalActionName"] for each in first["EvaluationResults"]] == ["kms:Encrypt"]
        second = iam.simulate_custom_policy(**asked, Marker=first["Marker"])
        assert [each["EvalActionName"] for each in second["EvaluationResults"]] == ["kms:Decrypt"]
        assert not second["IsTruncated"]

    def test_too_much_work_for_one_result_is_refused(self, own_node):
        simulate = own_node.client("iam").simulate_custom_policy
        code, message = error_of(simulate, **self.compared_with(60_000))
        assert code == "InvalidInput"
        assert "kms:Encrypt takes more than 100000000 steps" in message


class TestLists:
    @pytest.mark.slow
    def test_roles(self, own_node):
        iam = own_node.client("iam")
        names = multiplying.padded_roles(iam, 12, "/padded/")
        for operation, member in [
            ("list_roles", "Roles"),
            ("get_account_authorization_details", "RoleDetailList"),
        ]:
            assert [role["RoleName"] for role in listed(iam, operation, member)] == names

    @pytest.mark.slow
    def test_grants(self, own_node):
        kms = own_node.client()
        key, ids = multiplying.long_grants(kms, 14)
        for operation, asked in [
            ("list_grants", {"KeyId": key}),
            ("list_retirable_grants", {"RetiringPrincipal": ROOT}),
        ]:
            found = listed(kms, operation, "Grants", **asked)
            assert sorted(grant["GrantId"] for grant in found) == sorted(ids)

    @pytest.mark.slow
    def test_an_entity_that_fits_no_page_is_named(self, own_node):
        iam = own_node.client("iam")
        [role] = multiplying.padded_roles(iam, 1, "/padded/")
        for at in range(33):
            iam.put_role_policy(
                RoleName=role, PolicyName=f"p{at}", PolicyDocument=document(ALLOW, 100)
            )
        code, message = error_of(iam.get_account_authorization_details)
        assert (code, f"role/padded/{role} have 4325376 bytes" in message) == (
            "LimitExceeded",
            True,
        )
        iam.delete_role_policy(RoleName=role, PolicyName="p0")
        [detail] = iam.get_account_authorization_details()["RoleDetailList"]
        assert len(detail["RolePolicyList"]) == 32


class TestAuthorisation:
    def test_a_repeated_variable_is_not_expanded(self, own_node):
        kms = own_node.client()
        asked, before = multiplying.repeated_variable(kms, 200_000), peak(own_node)
        assert error_of(kms.encrypt, **asked)[0] == "ValidationException"
        assert peak(own_node) - before < 100

    def test_too_much_work_is_denied(self, own_node):
        kms = own_node.client()
        asked = {"KeyId": multiplying.key_with(kms, "StringLike", COSTLY), "Plaintext": b"x"}
        assert kms.encrypt(**asked, EncryptionContext={"a": "a" * 8000})["CiphertextBlob"]
        code, _ = error_of(kms.encrypt, **asked, EncryptionContext={"a": "a" * 60_000})
        assert code == "AccessDeniedException"
        assert "with the policies takes too many steps" in own_node.output()

    def test_a_long_list_over_grpc_is_refused_before_it_is_decoded(self, own_node):
        before = peak(own_node)
        error = multiplying.many_policy_arns(own_node, 200_000)
        assert peak(own_node) - before < 50
        assert error.details() == "The request has more than 1000 fields and list items."


class TestOperators:
    def test_a_context_is_limited(self, own_node):
        key = own_node.client().create_key()["KeyMetadata"]["Arn"]
        context = "kms:EncryptionContext:a=" + "a" * 70_000
        done = operator(
            own_node, "who-can", "--action", "kms:Encrypt", "--key-id", key, "--context", context
        )
        assert "at most 1000 values and 65536 bytes" in done.stderr

    # Beside other tests, an unoptimised build exceeds the 30 seconds that the command waits.
    @pytest.mark.long
    def test_who_can_names_a_limited_number_of_callers(self, own_node):
        kms, iam, count = own_node.client(), own_node.client("iam"), 330
        everybody = {"Effect": "Allow", "Principal": {"AWS": "*"}}
        key = kms.create_key(Policy=compact([ALLOW | everybody]))["KeyMetadata"]["Arn"]
        trust = compact([everybody | {"Action": "sts:AssumeRole"}])
        for at in range(count):
            iam.create_role(RoleName=f"role-{at:03}", AssumeRolePolicyDocument=trust)
        done = operator(
            own_node, "who-can", "--action", "kms:Encrypt", "--key-id", key, "--output", "json"
        )
        answer = json.loads(done.stdout)
        roles = [each for each in answer["Principals"] if each["Type"] == "role"]
        names = [len(role["TakenOnBy"]) for role in roles]
        # On a slow machine, the time limit comes before that of the names.
        whole, rest = count - names.count(0), names.count(0)
        assert 0 < whole <= 304 and names == [count - 1] * whole + [0] * rest
        [note] = answer["Notes"]
        assert f"the last {rest} roles, from arn:aws:iam::{ACCOUNT}:role/role-{whole:03} on" in note

    def test_a_report_names_a_limited_number_of_principals(self, own_node):
        kms, iam = own_node.client(), own_node.client("iam")
        for at in range(99):
            iam.create_user(UserName=f"user-{at:02}")
        owner = {"Principal": {"AWS": ROOT}}
        corrected = multiplying.conditional("StringNotEquals", "${aws:PrincipalTag/a}", **owner)
        for _ in range(8):
            kms.create_key(Policy=compact([ALLOW | owner] + [corrected] * 150))
        report = json.loads(operator(own_node, "report", "--output", "json").stdout)
        found = [each["Principals"] for each in report["CorrectedStatements"]]
        assert len(found) == 8 * 150
        assert sum(map(len, found)) < 101_000
        for *names, last in found:
            others = 1 if last.startswith("arn:") else int(last.split()[1])
            assert len(names) + others == 100

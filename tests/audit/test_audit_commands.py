"""`keystead audit search`, `tail` and `export`, and `keystead key usage`."""

import codecs
import contextlib
import csv
import datetime
import gzip
import io
import json
import pathlib
import re
import shutil
import subprocess
import types

import pytest
from botocore.exceptions import ClientError
from support.audit_trail import (
    add_account,
    development_node,
    exported,
    failed,
    in_file,
    keystead,
    lookup,
    output,
    parse_lines,
    record_of,
    records_in,
    request_id,
    request_ids,
    started,
    used_by_release,
)
from support.expect import ABSENT_ID
from support.node import ACCOUNT, OTHER_ACCOUNT, binary, clean_environment, eventually, serving
from support.people import new_user
from support.policies import ROOT, allow, policy, statement
from support.releases import RELEASES
from support.services import S3, put_object, register
from support.sessions import assume, keys_of, new_role

ALIAS = "alias/payments"
# The exit status after a denial.
DENIED = 3
FORGED_ID = "11111111-1111-7111-8111-111111111111"
FORGED_FIELDS = {
    "eventID": FORGED_ID,
    "eventTime": "2001-01-01T00:00:00Z",
    "keysteadChange": "ffffffffffffffff-999999",
    '"eventID":"': FORGED_ID,
    '"keysteadChange"': "ffffffffffffffff-999999",
}
HOSTILE = [
    "\x1b[2J\x1b]0;title\x07\x9b31m\x7f\x08",
    "a\u2028b\u2029c\x85d\r\ne\nf\tg\x0b\x00",
    "\u202eright\u202c\u2066left\u2069\u200f\u061c",
    f'"}},"eventID":"{FORGED_ID}"}}\n{{"a":"\\',
    "=cmd|' /C calc'!A0",
    '+1","=2',
    "@SUM(1)",
    "-1+1",
]
# Characters that act on a terminal or end a line, except the line feed.
ACTING = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def audit(server, *arguments):
    return keystead("audit", *arguments, "--config", server.configuration)


def found(done):
    """The records that `search --output json` printed."""
    return json.loads(output(done))["Records"]


def in_files(*arguments):
    return parse_lines(output(keystead("audit", "export", "--file", *arguments)))


def csv_rows(text):
    return list(csv.DictReader(io.StringIO(text, newline=""), strict=True))


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("server")) as server:
        yield server


@pytest.fixture(scope="module")
def story(server):
    """A key that several callers used. `calls` has the ids of their requests, oldest first."""
    root, role, s3 = server.client(), new_role(server, allow("kms:*")), register(server)
    alice, bob = new_user(server, allow("*"), name="alice"), new_user(server, name="bob")
    session = server.client(credentials=keys_of(assume(alice.client("sts"), role, "nightly")))
    foreigner = server.client(credentials=add_account(server))
    kms, through_s3 = alice.client(), s3.acting_for(put_object(alice.access_key))
    calls = {"create": root.create_key()}
    key = calls["create"]["KeyMetadata"]
    use = {"KeyId": key["Arn"], "Plaintext": b"x"}
    calls["alias"] = root.create_alias(AliasName=ALIAS, TargetKeyId=key["KeyId"])
    calls["encrypt"] = kms.encrypt(KeyId=ALIAS, Plaintext=b"x")
    blob = calls["encrypt"]["CiphertextBlob"]
    calls["decrypt"] = kms.decrypt(CiphertextBlob=blob)
    wrong = {"KeyId": key["Arn"], "CiphertextBlob": blob, "EncryptionContext": {"a": "b"}}
    calls["invalid"] = failed(kms.decrypt, **wrong)
    calls["denied"] = failed(bob.client().encrypt, **use)
    calls["session"] = session.encrypt(**use)
    calls["s3"] = through_s3.encrypt(**use)
    calls["foreign"] = failed(foreigner.encrypt, **use)
    calls = {name: request_id(reply) for name, reply in calls.items()}
    root.create_key()
    return types.SimpleNamespace(key=key, alice=alice, bob=bob, role=role, calls=calls)


def names(story, records):
    """The names of the story's calls that these are the records of."""
    by_id = {one: name for name, one in story.calls.items()}
    return " ".join(by_id.get(record["requestID"], record["eventName"]) for record in records)


class TestFilters:
    def test_a_key_by_each_of_its_names(self, server, story):
        alias_arn = story.key["Arn"].replace(f"key/{story.key['KeyId']}", ALIAS)
        for name in (story.key["KeyId"], story.key["Arn"], ALIAS, alias_arn):
            assert names(story, exported(server, "--key", name)) == " ".join(story.calls)
        assert exported(server, "--key-id", ABSENT_ID) == []

    @pytest.mark.parametrize(
        "filters, expected",
        [
            ("--principal alice", "encrypt decrypt invalid s3"),
            (f"--principal arn:aws:iam::{ACCOUNT}:user/bob", "denied"),
            ("--principal Alice", ""),
            ("--principal nightly", "session"),
            (f"--principal {S3}", "s3"),
            (f"--principal {OTHER_ACCOUNT}", "foreign"),
            (f"--account {OTHER_ACCOUNT}", "foreign"),
            ("--operation Decrypt", "decrypt invalid"),
            ("--operation CreateKey --operation kms:CreateAlias", "create alias"),
            ("--result success", "create alias encrypt decrypt session s3"),
            ("--result error", "invalid denied foreign"),
            ("--result denied", "denied foreign"),
            ("--result InvalidCiphertextException", "invalid"),
            ("--principal alice --operation Decrypt --result success --since 2h", "decrypt"),
            ("--until 1d", ""),
            ("--since 2001-01-01 --until 2999-01-01 --operation CreateKey", "create"),
        ],
    )
    def test_filters_are_combined(self, server, story, filters, expected):
        records = exported(server, "--key", story.key["KeyId"], *filters.split())
        assert names(story, records) == expected

    def test_a_role_and_an_access_key(self, server, story):
        for name in (story.role["RoleName"], story.role["Arn"]):
            assert names(story, exported(server, "--principal", name)) == "session"
        access_key = story.bob.access_key[0]
        assert names(story, exported(server, "--access-key-id", access_key)) == "denied"

    def test_a_request_id_and_an_event_id(self, server, story):
        [record] = exported(server, "--id", story.calls["decrypt"])
        assert exported(server, "--id", record["eventID"]) == [record]

    def test_both_times_are_inclusive(self, server, story):
        only = ["--id", story.calls["decrypt"]]
        [record] = exported(server, *only)
        at = record["eventTime"]
        later = datetime.datetime.fromisoformat(at) + datetime.timedelta(seconds=1)
        assert exported(server, *only, "--since", at, "--until", at) == [record]
        assert exported(server, *only, "--since", f"{later:%Y-%m-%dT%H:%M:%SZ}") == []

    def test_a_time_with_an_offset(self, server, story):
        only = ["--id", story.calls["decrypt"]]
        [record] = exported(server, *only)
        zone = datetime.timezone(datetime.timedelta(hours=2))
        at = datetime.datetime.fromisoformat(record["eventTime"]).astimezone(zone).isoformat()
        assert exported(server, *only, "--since", at, "--until", at) == [record]

    @pytest.mark.parametrize(
        "arguments, words",
        [
            ("search --since yesterday", "expected an age"),
            ("search --until 2026-02-30", "expected an age"),
            ("search --since 1h --until 2h", "--since is later than --until"),
            ("search --limit 0", "--limit"),
            ("search --account 12", "--account"),
            ("search --file audit.json", "cannot be used with"),
            ("export --format xml", "jsonl, cloudtrail, csv"),
        ],
    )
    def test_mistakes_are_named(self, server, arguments, words):
        done = audit(server, *arguments.split())
        assert done.returncode in (1, 2) and done.stdout == ""
        assert words in done.stderr


class TestFormats:
    def test_a_search_shows_the_newest_first(self, server, story):
        done = audit(server, "search", "--key", ALIAS, "--limit", "2", "--output", "json")
        assert names(story, found(done)) == "foreign s3"
        assert "--limit" in done.stderr

    def test_a_table(self, server, story):
        [record] = exported(server, "--principal", "bob")
        header, row = output(audit(server, "search", "--principal", "bob")).splitlines()
        assert dict(zip(header.split(), row.split(), strict=True)) == {
            "Time": record["eventTime"],
            "Operation": "Encrypt",
            "Result": "AccessDenied",
            "Principal": story.bob.arn,
            "Resource": f"key/{story.key['KeyId']}",
            "EventId": record["eventID"],
        }

    def test_exports_have_the_records_of_the_file(self, server, story):
        records = [one for one in in_file(server) if one.get("requestID") in story.calls.values()]
        export = ["export", "--key", ALIAS, "--format"]
        assert parse_lines(output(audit(server, *export, "jsonl"))) == records
        assert found(audit(server, *export, "cloudtrail")) == records
        rows = csv_rows(output(audit(server, *export, "csv")))
        for name in ("eventID", "eventTime", "eventName", "sourceIPAddress", "recipientAccountId"):
            assert [row[name] for row in rows] == [record[name] for record in records]
        assert [row["result"] for row in rows] == [r.get("errorCode", "Success") for r in records]

    def test_csv_can_leave_out_the_context(self, server, story):
        export = ["export", "--key", ALIAS, "--format", "csv"]
        rows = csv_rows(output(audit(server, *export)))
        for row in rows:
            del row["encryptionContext"]
        assert len(rows[0]) == 10
        assert csv_rows(output(audit(server, *export, "--without-context"))) == rows
        done = audit(server, "export", "--without-context")
        assert (done.returncode, done.stdout) == (1, "") and "--output csv" in done.stderr

    def test_no_match_is_no_error(self, server):
        nothing = ["--principal", "nobody"]
        done = audit(server, "search", *nothing)
        assert (output(done), done.stderr) == ("", "No record matches.\n")
        assert found(audit(server, "search", *nothing, "--output", "json")) == []
        assert found(audit(server, "export", *nothing, "--format", "cloudtrail")) == []
        assert csv_rows(output(audit(server, "export", *nothing, "--format", "csv"))) == []


@contextlib.contextmanager
def tailing(server, folder, *arguments):
    """Runs `keystead audit tail`, and gives the file with its output as soon as it waits."""
    out, err = folder / "out", folder / "err"
    command = [binary(), "audit", "tail", *arguments, "--config", server.configuration]
    with out.open("w") as stdout, err.open("w") as stderr:
        process = subprocess.Popen(command, env=clean_environment(), stdout=stdout, stderr=stderr)
    try:
        eventually(lambda: "Waiting" in err.read_text(), 30, err.read_text)
        yield out
    finally:
        process.kill()
        process.wait()


def await_lines(file, count):
    eventually(lambda: file.read_bytes().count(b"\n") >= count, 30, file.read_text)
    return file.read_bytes().decode()


@pytest.mark.parametrize("since", [[], ["--since", "1h"]], ids=["new", "since"])
def test_tail_shows_each_match_once(server, tmp_path, since):
    kms = server.client()
    created = kms.create_key()
    key, expected = created["KeyMetadata"]["KeyId"], [created] if since else []
    with tailing(server, tmp_path, "--key", key, "--output", "json", *since) as out:
        kms.list_keys()
        expected += [kms.describe_key(KeyId=key), kms.disable_key(KeyId=key)]
        shown = parse_lines(await_lines(out, len(expected)))
    assert request_ids(shown) == list(map(request_id, expected))


class TestAwsCredentials:
    def test_they_see_one_account_without_reasons(self, server, story):
        export = ["audit", "export", "--endpoint-url", server.endpoint]
        text = output(keystead(*export, env=server.shell()))
        assert {record["recipientAccountId"] for record in parse_lines(text)} == {ACCOUNT}
        assert story.calls["denied"] in text and "keysteadDecision" not in text
        other = keystead(*export, "--account", OTHER_ACCOUNT, env=server.shell())
        assert story.calls["foreign"] not in other.stdout

    @pytest.mark.parametrize("command", ["audit search", f"key usage {ALIAS}"])
    def test_they_need_the_permission(self, server, command):
        access_key, secret = new_user(server, allow("kms:*")).access_key
        env = server.shell(AWS_ACCESS_KEY_ID=access_key, AWS_SECRET_ACCESS_KEY=secret)
        done = keystead(*command.split(), "--endpoint-url", server.endpoint, env=env)
        assert (done.returncode, done.stdout) == (DENIED, "")
        assert "cloudtrail:LookupEvents" in done.stderr

    def test_key_usage(self, server, story):
        usage = ["key", "usage", ALIAS]
        rows = json.loads(output(keystead(*usage, "--output", "json", env=server.shell())))["Usage"]
        session = f"arn:aws:sts::{ACCOUNT}:assumed-role/{story.role['RoleName']}/nightly"
        times = {name: exported(server, "--id", story.calls[name]) for name in ("decrypt", "s3")}
        by_caller = {(row["Principal"], row["Via"]): row for row in rows}
        assert {k: (r["Uses"], r["Failed"], r["Operations"]) for k, r in by_caller.items()} == {
            (story.alice.arn, None): (2, 1, {"Encrypt": 1, "Decrypt": 1}),
            (story.alice.arn, S3): (1, 0, {"Encrypt": 1}),
            (story.bob.arn, None): (0, 1, {}),
            (session, None): (1, 0, {"Encrypt": 1}),
        }
        assert by_caller[story.alice.arn, None]["LastUsed"] == times["decrypt"][0]["eventTime"]
        assert by_caller[story.alice.arn, S3]["LastUsed"] == times["s3"][0]["eventTime"]
        assert by_caller[story.bob.arn, None]["LastUsed"] is None
        _, *lines = output(keystead(*usage, "--since", "30d", env=server.shell())).splitlines()
        assert [line.split()[0] for line in lines] == [row["Principal"] for row in rows]
        earlier = keystead(*usage, "--until", "1d", env=server.shell())
        assert output(earlier) == "" and f"no use of {ALIAS}" in earlier.stderr

    @pytest.mark.parametrize(
        "name, full_name",
        [("alias/typo", "alias/typo"), ("typo", "alias/typo"), (ABSENT_ID, ABSENT_ID)],
    )
    def test_key_usage_refuses_a_name_that_no_key_has(self, server, story, name, full_name):
        done = keystead("key", "usage", name, env=server.shell())
        assert (done.returncode, done.stdout) == (1, "")
        assert f"no key has the name {full_name}" in done.stderr


@pytest.mark.skipif(
    pathlib.Path("/etc/keystead/keystead.toml").exists(),
    reason="without options, the commands would ask the node that is installed here",
)
@pytest.mark.parametrize("is_ephemeral", [True, False], ids=["ephemeral", "persistent"])
def test_a_development_node_needs_no_options(tmp_path, is_ephemeral):
    arguments = ["--ephemeral"] if is_ephemeral else ["--data-dir", tmp_path / "keystead-data"]
    with development_node(*arguments) as node:
        kms, how = node.client(), {"env": node.shell(), "cwd": tmp_path}
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.encrypt(KeyId=key, Plaintext=b"x")
        records = found(keystead("audit", "search", "--key", key, "--output", "json", **how))
        assert [record["eventName"] for record in records] == ["Encrypt", "CreateKey"]
        assert ROOT in output(keystead("key", "usage", key, **how))


class TestFiles:
    @pytest.mark.parametrize(
        "convert",
        [
            pytest.param(lambda data: data, id="plain"),
            pytest.param(gzip.compress, id="gzip"),
            pytest.param(lambda d: gzip.compress(d[:999]) + gzip.compress(d[999:]), id="members"),
            pytest.param(lambda data: codecs.BOM_UTF8 + data, id="BOM"),
            pytest.param(lambda data: data.replace(b"\n", b"\r\n"), id="CRLF"),
            pytest.param(lambda data: data.rstrip(), id="no last line feed"),
            pytest.param(lambda data: data.replace(b"\n", b'\n\n{"cut":"\xff\n', 1), id="cut line"),
        ],
    )
    def test_every_record_is_read(self, server, story, tmp_path, convert):
        text, file = output(audit(server, "export", "--key", ALIAS)), tmp_path / "copy"
        file.write_bytes(convert(text.encode()))
        assert in_files(file) == parse_lines(text)
        assert names(story, in_files(file, "--principal", "bob")) == "denied"

    def test_several_files_are_merged(self, server, story, tmp_path):
        lines = output(audit(server, "export", "--key", ALIAS)).splitlines(keepends=True)
        # Other tests of this file use the key after the story.
        del lines[len(story.calls) :]
        (tmp_path / "new").write_text("".join(lines[3:]))
        (tmp_path / "old").write_text("".join(lines[:5]))
        (tmp_path / "empty").touch()
        assert names(story, in_files(*sorted(tmp_path.iterdir()))) == " ".join(story.calls)

    def test_a_directory(self, server, story):
        directory = ["--directory", server.folder / "audit.json.d"]
        done = keystead("audit", "export", *directory, "--key", story.key["KeyId"])
        assert names(story, parse_lines(output(done))) == " ".join(story.calls)

    def test_a_copy_without_requests_is_not_taken_for_whole(self, server, story, tmp_path):
        shutil.copytree(server.folder / "audit.json.d" / "changes", tmp_path / "changes")
        key = output(audit(server, "key")).strip()
        for command in (["search"], ["verify", "--verifier-key", key]):
            done = keystead("audit", *command, "--directory", tmp_path)
            assert done.returncode == 1 and "`requests`" in done.stderr

    @pytest.mark.parametrize("option", ["--file", "--directory"])
    @pytest.mark.parametrize("name", ["absent", "folder", "text"])
    def test_what_is_no_trail_is_refused(self, tmp_path, option, name):
        (tmp_path / "folder").mkdir()
        (tmp_path / "text").write_text("This is no trail.\n")
        done = keystead("audit", "search", option, tmp_path / name)
        assert (done.returncode, done.stdout) == (1, "")
        assert str(tmp_path / name) in done.stderr

    def test_a_cut_gzip_file_is_not_taken_for_whole(self, server, story, tmp_path):
        packed = gzip.compress((server.folder / "audit.json").read_bytes())
        (tmp_path / "cut.gz").write_bytes(packed[: len(packed) // 2])
        assert keystead("audit", "export", "--file", tmp_path / "cut.gz").returncode == 1


@pytest.fixture(scope="module")
def sent(server):
    """The ids of requests with hostile text in the fields that clients control, oldest first.
    Some take effect, and others are refused."""
    user = new_user(server, allow("*"), name="eve")
    kms, iam, sts = map(user.client, ("kms", "iam", "sts"))
    key, ids = server.client().create_key()["KeyMetadata"]["Arn"], []
    for text in HOSTILE:
        context = FORGED_FIELDS | {text: text}
        grant = {"GranteePrincipal": ROOT, "Operations": ["Decrypt"]}
        grant["Constraints"] = {"EncryptionContextEquals": context}
        document = json.dumps(policy(statement(Sid=text)), ensure_ascii=False)
        for call, parameters in [
            (kms.encrypt, {"KeyId": key, "Plaintext": b"x", "EncryptionContext": context}),
            (kms.create_grant, {"KeyId": key} | grant),
            (kms.create_key, {"Description": text}),
            (kms.describe_key, {"KeyId": text}),
            (kms.create_alias, {"AliasName": text, "TargetKeyId": key}),
            (kms.tag_resource, {"KeyId": key, "Tags": [{"TagKey": text, "TagValue": text}]}),
            (kms.put_key_policy, {"KeyId": key, "Policy": document}),
            (iam.get_user, {"UserName": text}),
            (iam.get_policy, {"PolicyArn": text.ljust(20, "a")}),
            (sts.assume_role, {"RoleArn": text.ljust(20, "a"), "RoleSessionName": text}),
        ]:
            try:
                ids.append(request_id(call(**parameters)))
            except ClientError as error:
                ids.append(request_id(error.response))
    for text in ("\x9b31m\x85\t", '","=1', "=cmd|'calc'!A0"):
        agent = {"User-Agent": text}
        for reply in (
            server.call("ListKeys", headers=agent),
            server.call("ListKeys", access_key=text, headers=agent),
        ):
            ids.append(reply.headers["x-amzn-RequestId"])
    return ids


class TestHostileText:
    def check_records(self, records, sent):
        """Each request has one record, and its text is as it was sent."""
        own = [record for record in records if record.get("requestID") in sent]
        assert request_ids(own) == sent
        assert FORGED_ID not in [record["eventID"] for record in records]

        def recorded(operation, name):
            return [one["requestParameters"][name] for one in own if one["eventName"] == operation]

        assert recorded("CreateKey", "description") == recorded("DescribeKey", "keyId") == HOSTILE
        assert recorded("Encrypt", "encryptionContext") == [FORGED_FIELDS | {t: t} for t in HOSTILE]

    def test_in_the_file(self, server, sent):
        text = (server.folder / "audit.json").read_bytes().decode()
        assert not ACTING.findall(text)
        self.check_records(parse_lines(text), sent)

    def test_in_json(self, server, sent):
        lines = audit(server, "export", "--since", "1h")
        log = audit(server, "export", "--format", "cloudtrail")
        newest = audit(server, "search", "--limit", "1000", "--output", "json")
        assert not ACTING.findall(lines.stdout + log.stdout + newest.stdout)
        for records in (parse_lines(output(lines)), found(log), found(newest)[::-1]):
            self.check_records(records, sent)

    def test_in_lookup_events(self, server, sent):
        events = lookup(server.client("cloudtrail"), "Username", "eve")
        assert not ACTING.findall("".join(event["CloudTrailEvent"] for event in events))
        self.check_records(records_in(events)[::-1], sent[: len(HOSTILE) * 10])

    def test_in_tables(self, server, sent, tmp_path):
        ids = [record["eventID"] for record in exported(server, "--principal", "eve")]
        table = output(audit(server, "search", "--principal", "eve", "--limit", "1000"))
        with tailing(server, tmp_path, "--principal", "eve", "--since", "1h") as out:
            tail = await_lines(out, len(ids))
        assert not ACTING.findall(table + tail)
        assert [line.split()[-1] for line in table.splitlines()] == ["EventId", *ids[::-1]]
        assert [line.split()[-1] for line in tail.splitlines()] == ids

    def test_in_csv(self, server, sent):
        ids = {record["eventID"] for record in exported(server)}
        text = output(audit(server, "export", "--format", "csv"))
        rows = csv_rows(text)
        assert not ACTING.findall(text.replace("\r\n", "\n"))
        assert len(text.splitlines()) == len(rows) + 1
        assert ids <= {row["eventID"] for row in rows}
        cells = [cell for row in rows for cell in row.values()]
        assert any("=cmd" in cell for cell in cells)
        assert [cell for cell in cells if cell.lstrip().startswith(tuple("=+-@"))] == []

    def test_in_a_file_that_has_it_unescaped(self, server, sent, tmp_path):
        records, file = exported(server), tmp_path / "unescaped"
        file.write_text("".join(json.dumps(one, ensure_ascii=False) + "\n" for one in records))
        assert in_files(file) == records
        for command in ("search --limit 1000", "search --limit 1000 --output json", "export"):
            assert not ACTING.findall(output(keystead("audit", *command.split(), "--file", file)))

    def test_forged_fields_hide_no_later_change(self, tmp_path):
        with serving(tmp_path) as server:
            kms = server.client()
            key = kms.create_key()["KeyMetadata"]["Arn"]
            kms.encrypt(KeyId=key, Plaintext=b"x", EncryptionContext=FORGED_FIELDS)
        with started(server):
            reply = server.client().disable_key(KeyId=key)
            records = exported(server, "--key", key, "--since", "1h")
            assert [one["eventName"] for one in records] == ["CreateKey", "Encrypt", "DisableKey"]
            assert record_of(server, reply) == records[-1]
            assert exported(server, "--id", FORGED_ID) == []


@pytest.mark.release
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_the_trail_of_a_release(tmp_path, release):
    server, key = used_by_release(tmp_path, release)
    file = tmp_path / "audit.json"
    written, old = file.read_bytes(), in_file(server)
    of_key = [record for record in old if key in json.dumps(record)]
    assert [record["eventName"] for record in of_key] == ["CreateKey", "Encrypt"]

    def same(records, others):
        """The ids of a release do not tell the order within a second."""
        return sorted(records, key=str) == sorted(others, key=str)

    assert same(in_files(file), old)
    assert same(in_files(file, "--key", key), of_key)
    assert file.read_bytes() == written
    for _ in range(2):
        with started(server):
            of_key.append(record_of(server, server.client().describe_key(KeyId=key)))
            eventually(lambda: same(exported(server, "--key", key), of_key), 30, server.output)
        assert file.read_bytes().startswith(written)

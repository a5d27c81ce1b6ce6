"""What `key allow` and `key disallow` write, when, and beside whom; also against release 0.6.0."""

import contextlib
import hashlib
import http.client
import http.server
import json
import threading
import urllib.parse

import pytest
from support.audit_trail import started
from support.commands import Shell
from support.expect import refused
from support.node import ACCOUNT, Server, serving
from support.people import delete_user, iam_of, new_user, unique_name
from support.policies import ROOT, allow, policy, statement, text_of
from support.releases import RELEASES
from support.reviewing import review
from support.sessions import delete_role

from .test_key_allow import ACTIONS, group_of, named, result, usable, variables_of

[WITHOUT_CONDITIONS] = (release for release in RELEASES if release.version == "0.6.0")


@pytest.fixture(scope="module")
def current(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("current")) as server:
        yield server


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("released"))
    server.program = WITHOUT_CONDITIONS.program()
    with started(server.initialise()):
        yield server


@pytest.fixture(params=["current", pytest.param("released", marks=pytest.mark.release)])
def either(request):
    return request.getfixturevalue(request.param)


def new_key(server, *statements):
    text = text_of(policy(statement(), *statements))
    return server.client().create_key(Policy=text)["KeyMetadata"]["Arn"]


@contextlib.contextmanager
def before_first(server, operation, interrupt, skip=0):
    """Gives the variables for a proxy of the server, which calls `interrupt` before it forwards the
    first request for an operation, not counting `skip` requests."""
    pending = [interrupt, *[lambda: None] * skip]

    class Proxy(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            [action] = urllib.parse.parse_qs(body.decode()).get("Action", [""])
            if pending and operation in (action, self.headers["X-Amz-Target"]):
                pending.pop()()
            with contextlib.closing(http.client.HTTPConnection(server.host, server.port)) as node:
                node.request("POST", self.path, body, dict(self.headers))
                reply = node.getresponse()
                answer = reply.read()
            self.send_response_only(reply.status)
            for name, value in reply.getheaders():
                self.send_header(name, value)
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(answer)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.02]).start()
        url = f"http://127.0.0.1:{proxy.server_port}"
        try:
            yield {name: url for name in server.exports if name.startswith("AWS_ENDPOINT_URL")}
        finally:
            proxy.shutdown()
    assert not pending, f"the command has not called {operation}"


def denial(**elements):
    return statement(**{"Effect": "Deny", "Principal": None, "Action": "kms:Encrypt"} | elements)


@pytest.mark.parametrize("others", [[], [ROOT]])
def test_a_deleted_user_in_not_principal_blocks_nothing(either, tmp_path, others):
    shell, leaver, user = Shell(either, tmp_path), new_user(either), new_user(either)
    bystander = new_user(either, allow("kms:*"))
    key = new_key(either, denial(NotPrincipal={"AWS": [leaver.arn, *others]}))
    result(shell, f"allow {key} --user {user.name}")
    delete_user(iam_of(either), leaver.name)
    said = result(shell, f"disallow {key} --user {user.name}")
    assert named(said["Losses"], user) == set(ACTIONS) - {"Encrypt"}
    assert not usable(user.client(), key)
    assert usable(bystander.client(), key) == set(ACTIONS) - {"Encrypt"}
    assert ("Encrypt" in usable(either.client(), key)) == bool(others)


def test_a_deny_keeps_a_user_whom_it_names_by_id(either, tmp_path):
    denied, user = new_user(either, allow("kms:*")), new_user(either)
    key = new_key(either, denial(Principal={"AWS": denied.unique_id}))
    result(Shell(either, tmp_path), f"allow {key} --user {user.name}")
    assert "Encrypt" not in usable(denied.client(), key)


def test_the_session_of_a_deleted_role_blocks_nothing(current, tmp_path):
    shell, user, role = Shell(current, tmp_path), new_user(current), unique_name("role")
    trust = text_of(policy(statement(Action="sts:AssumeRole", Resource=None)))
    iam_of(current).create_role(RoleName=role, AssumeRolePolicyDocument=trust)
    session = f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/one"
    key = new_key(current, statement(Principal={"AWS": session}))
    result(shell, f"allow {key} --user {user.name}")
    delete_role(current, role)
    done = shell.run("key", "disallow", key, "--user", user.name)
    assert done.returncode == 0 and f"also removes {session}" in done.stderr.decode()
    assert not usable(user.client(), key)


@pytest.mark.parametrize("kind", ["user", "group"])
def test_disallow_has_taken_effect_before_its_analysis_begins(current, tmp_path, kind):
    shell, key, user = Shell(current, tmp_path), new_key(current), new_user(current)
    line = f"{key} --{kind} {user.name if kind == 'user' else group_of(current, user)}"
    result(shell, f"allow {line}")
    seen = []

    def look():
        seen.append(usable(user.client(), key))

    with before_first(current, "Keystead.ListKeyAccess", look) as variables:
        said = result(shell, f"disallow {line}", **variables)
    assert seen == [set()]
    assert said["IsComplete"] and named(said["Losses"], user) == set(ACTIONS)


def test_a_slow_allow_does_not_undo_a_disallow(current, tmp_path):
    shell, key, user = Shell(current, tmp_path), new_key(current), new_user(current)
    line = f"{key} --group {group_of(current, user)}"
    result(shell, f"allow {line} --action Encrypt")

    def disallow():
        result(shell, f"disallow {line}")

    with before_first(current, "PutGroupPolicy", disallow) as variables:
        result(shell, f"allow {line} --action DescribeKey", **variables)
    assert usable(user.client(), key) == {"DescribeKey"}


def test_a_slow_disallow_does_not_undo_an_allow(current, tmp_path):
    shell, key, user = Shell(current, tmp_path), new_key(current), new_user(current)
    line = f"{key} --group {group_of(current, user)}"
    result(shell, f"allow {line} --action Encrypt")

    def allow_more():
        result(shell, f"allow {line} --action DescribeKey")

    with before_first(current, "DeleteGroupPolicy", allow_more) as variables:
        result(shell, f"disallow {line} --action Encrypt", **variables)
    assert usable(user.client(), key) == {"DescribeKey"}


@pytest.mark.parametrize("kind", ["User", "Group", "Role"])
def test_only_the_named_version_of_an_inline_policy_is_changed(current, kind):
    iam, holder, expected = current.client("iam"), {f"{kind}Name": unique_name()}, {}
    trust = text_of(policy(statement(Action="sts:AssumeRole", Resource=None)))
    more = {"AssumeRolePolicyDocument": trust} if kind == "Role" else {}
    getattr(iam, f"create_{kind.lower()}")(**holder, **more)

    def add_header(request, **_):
        request.headers["x-keystead-if-policy"] = hashlib.sha256(expected["text"]).hexdigest()

    def change(verb, present, **document):
        expected["text"] = present.encode()
        getattr(iam, f"{verb}_{kind.lower()}_policy")(PolicyName="one", **holder, **document)

    iam.meta.events.register("before-sign", add_header)
    first, second = (text_of(policy(allow(action))) for action in ("kms:Sign", "kms:Verify"))
    change("put", "", PolicyDocument=first)
    with refused("ConcurrentModification", status=409):
        change("put", "", PolicyDocument=second)
    with refused("ConcurrentModification", status=409):
        change("delete", second)
    change("delete", first)


@pytest.mark.release
def test_without_a_conditional_write_the_commands_say_what_they_have_checked(released, tmp_path):
    shell, key, user = Shell(released, tmp_path), new_key(released), new_user(released)
    group = group_of(released, user)
    line = f"{key} --group {group}"
    assert named(result(shell, f"allow {line}")["Gains"], user) == set(ACTIONS)
    done = shell.run("key", "disallow", *line.split(), "--json")
    assert named(json.loads(done.stdout)["Losses"], user) == set(ACTIONS)
    assert "can undo that" in done.stderr.decode() and not usable(user.client(), key)

    def undo():
        name = f"use-key-{key.rpartition('/')[2]}"
        iam_of(released).delete_group_policy(GroupName=group, PolicyName=name)

    with before_first(released, "GetGroupPolicy", undo, skip=1) as variables:
        assert "at the same time" in shell.error("key", "allow", *line.split(), **variables)


def test_a_group_that_was_full_gets_further_keys(current, tmp_path):
    shell, user = Shell(current, tmp_path), new_user(current)
    group, kms = group_of(current, user), current.client()
    *earlier, last = (kms.create_key()["KeyMetadata"]["Arn"] for _ in range(31))
    uses = ["kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*"]
    # Release 0.6.0 writes these policies.
    for key in earlier:
        name = f"use-key-{key.rpartition('/')[2]}"
        text = text_of(policy(allow([*uses, "kms:DescribeKey"], [key])))
        iam_of(current).put_group_policy(GroupName=group, PolicyName=name, PolicyDocument=text)
    result(shell, f"allow {last} --group {group}")
    result(shell, f"disallow {earlier[0]} --group {group}")
    assert usable(user.client(), last) == set(ACTIONS) and not usable(user.client(), earlier[0])


def test_only_who_could_write_a_policy_may_suppose_it(current, tmp_path):
    key, user = new_key(current), new_user(current)
    group = group_of(current, user)
    reading = ["keystead:ListKeyAccess", "kms:GetKeyPolicy", "kms:DescribeKey", "iam:Get*"]
    reader = new_user(current, allow(reading))
    remover = new_user(current, allow([*reading, "iam:DeleteGroupPolicy"]))

    def inline(**elements):
        text = text_of(policy(allow("kms:Encrypt", **elements)))
        holder = {"HolderKind": "Group", "HolderName": group}
        return {"InlinePolicy": holder | {"Name": "one", "Text": text}}

    by_tag = inline(Condition={"StringLike": {"aws:PrincipalTag/team": "a*"}})
    for caller, supposing in [
        (reader, {"KeyPolicy": text_of(policy())}),
        (reader, inline()),
        (remover, by_tag),
    ]:
        reply = review(current, "ListKeyAccess", caller.access_key, KeyId=key, Supposing=supposing)
        assert reply.code == "AccessDeniedException", supposing
    malformed = review(current, "ListKeyAccess", KeyId=key, Supposing={"KeyPolicy": "{}"})
    assert malformed.code == "ValidationException"
    shell = Shell(current, tmp_path)
    result(shell, f"allow {key} --group {group}")
    said = result(shell, f"disallow {key} --group {group}", **variables_of(remover))
    assert named(said["Losses"], user) == set(ACTIONS)

"""`keystead app create` fails half way: it says what exists, and undoes only its own work."""

import contextlib
import http.server
import threading

import pytest
import urllib3
from support.commands import Shell
from support.people import delete_user, iam_of, new_user, unique_name
from support.policies import allow, deny


@contextlib.contextmanager
def proxy(server, operation, before=None, status=None):
    """Forwards all requests. For one operation it first calls `before`, or else replaces the
    answer by a page with `status`. Without either, it hangs up."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            is_chosen = body.startswith(f"Action={operation}&".encode())
            is_chosen |= self.headers.get("x-amz-target") == f"TrentService.{operation}"
            if is_chosen and before:
                before()
            reply = urllib3.request("POST", server.endpoint, body=body, headers=dict(self.headers))
            if before or not is_chosen:
                self.answer(reply.status, reply.data)
            elif status:
                self.answer(status, b"<h1>A proxy</h1>")

        def answer(self, code, body):
            self.send_response(code)
            self.end_headers()
            self.wfile.write(body)

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=[0.01], daemon=True).start()
        yield f"--endpoint-url=http://127.0.0.1:{listener.server_port}"
        listener.shutdown()


def has_user(server, name):
    iam = iam_of(server)
    with contextlib.suppress(iam.exceptions.NoSuchEntityException):
        return bool(iam.get_user(UserName=name))
    return False


def state_of_new_key(server, said):
    arn = said.partition("Created key ")[2].partition(".")[0]
    return server.client().describe_key(KeyId=arn)["KeyMetadata"]["KeyState"]


@pytest.mark.parametrize(
    ("operation", "status", "advice"),
    [
        ("CreateUser", None, "may have been created"),
        ("CreateUser", 200, "may have been created"),
        ("CreateKey", None, "keystead key list"),
        ("PutUserPolicy", 504, "keystead user delete"),
        ("CreateAlias", None, "with --key"),
        ("CreateAccessKey", 502, "keystead access-key create"),
    ],
)
def test_nothing_is_undone_after_a_lost_answer(server, tmp_path, operation, status, advice):
    name, shell = unique_name(), Shell(server, tmp_path)
    with proxy(server, operation, status=status) as endpoint:
        done = shell.run("app", "create", name, "--out=app.env", endpoint)
    said = done.stderr.decode()
    assert (done.returncode, shell.files()) == (4, {}), said
    assert advice in said and f"the outcome of {operation} is unknown" in said
    if operation not in ("CreateUser", "CreateKey"):
        assert state_of_new_key(server, said) == "Enabled"
    shell.output("user", "delete", name, "--yes")


@pytest.mark.parametrize("replaces_user", [False, True])
def test_what_somebody_else_creates_meanwhile_stays(server, tmp_path, replaces_user):
    name, kms = unique_name(), server.client()
    theirs = kms.create_key()["KeyMetadata"]["KeyId"]

    def overtake():
        kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=theirs)
        if replaces_user:
            delete_user(iam_of(server), name)
            iam_of(server).create_user(UserName=name)

    with proxy(server, "CreateAlias", before=overtake) as endpoint:
        said = Shell(server, tmp_path).error("app", "create", name, endpoint)
    assert has_user(server, name) == replaces_user
    assert state_of_new_key(server, said) == "PendingDeletion"
    aliased = kms.describe_key(KeyId=f"alias/{name}")["KeyMetadata"]
    assert (aliased["KeyId"], aliased["KeyState"]) == (theirs, "Enabled")


def test_what_cannot_be_undone_is_named(server, tmp_path):
    denied = deny(["iam:PutUserPolicy", "iam:DeleteUser", "kms:ScheduleKeyDeletion"])
    key_id, secret = new_user(server, allow("*"), denied).access_key
    name = unique_name()
    caller = {"AWS_ACCESS_KEY_ID": key_id, "AWS_SECRET_ACCESS_KEY": secret}
    done = Shell(server, tmp_path).run("app", "create", name, **caller)
    assert (done.returncode, done.stdout) == (3, b"")
    assert done.stderr.count(b"may remain") == 2
    assert has_user(server, name)

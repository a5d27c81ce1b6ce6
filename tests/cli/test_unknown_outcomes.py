"""`keystead key` says so if the answer to a change is lost."""

import contextlib
import http.server
import json
import threading

import pytest
import urllib3
from support.audit_trail import development_node
from support.commands import Shell


@contextlib.contextmanager
def losing_the_answer(node, operation, failure=None):
    """A proxy that forwards all requests. For one operation it hangs up, or answers `failure`."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            reply = urllib3.request("POST", node.endpoint, body=body, headers=dict(self.headers))
            if not self.headers.get("x-amz-target", "").endswith(f".{operation}"):
                self.send_response(reply.status)
                self.end_headers()
                self.wfile.write(reply.data)
            elif failure:
                self.send_response(500)
                self.end_headers()
                self.wfile.write(failure.encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield f"--endpoint-url=http://127.0.0.1:{proxy.server_port}"
        proxy.shutdown()


@pytest.mark.parametrize(
    "operation, words",
    [("CreateKey", "the outcome of CreateKey is unknown"), ("CreateAlias", "perhaps its alias")],
)
def test_a_lost_answer_is_neither_success_nor_refusal(tmp_path, operation, words):
    with development_node("--ephemeral") as node:
        shell = Shell(node, tmp_path)
        with losing_the_answer(node, operation) as endpoint:
            done = shell.run("key", "create", "--alias=first", endpoint)
        assert done.returncode == 4 and words in done.stderr.decode()
        assert len(node.client().list_keys()["Keys"]) == 1
        assert shell.run("key", "create", endpoint).returncode == 1


def test_the_outcome_is_read_from_its_field_and_is_unknown_without_one(tmp_path):
    error = {"__type": "DependencyTimeoutException", "message": "Some words."}
    cases = [
        (json.dumps(error | {"keysteadOutcome": "DONE"}), 4, "CreateKey has taken effect"),
        (json.dumps(error | {"keysteadOutcome": "NOT_DONE"}), 3, "Some words."),
        (json.dumps(error | {"keysteadOutcome": "OF_A_LATER_RELEASE"}), 4, "is unknown"),
        (json.dumps(error), 4, "alias/first was not created"),
        ("<h1>The proxy has failed</h1>", 4, "is unknown"),
    ]
    with development_node("--ephemeral") as node:
        for failure, status, words in cases:
            with losing_the_answer(node, "CreateKey", failure) as endpoint:
                done = Shell(node, tmp_path).run("key", "create", "--alias=first", endpoint)
            assert done.returncode == status and words in done.stderr.decode()

"""A machine on which other tools have left their settings, and the servers that those name."""

import contextlib
import fcntl
import http.server
import json
import os
import subprocess
import threading

import pytest
from support import ports
from support.certificates import Authority
from support.link import Link
from support.node import serving
from support.oidc import Issuer

DEFAULT_PORT = 9470
ISSUER = Issuer("https://idp.example.com")
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"


class Store(http.server.ThreadingHTTPServer):
    """Refuses every request alike, by default as an S3 store does. Keeps its headers and body."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            self.server.requests.append((self.headers, body))
            status, answer = self.server.answer
            self.send_response(status)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        def log_message(self, *_):
            pass

    def __init__(self, status=403, answer=b"<Error><Code>AccessDenied</Code></Error>"):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.answer = status, answer
        self.requests, self.url = [], f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


@contextlib.contextmanager
def at_default_address(server):
    """Leads the default address to a server. Parallel tests take turns. If another program listens
    there, this skips the test, so that no command calls that program."""
    fcntl.lockf(ports.claims(), fcntl.LOCK_EX, 1, DEFAULT_PORT)
    try:
        if not ports.is_free(DEFAULT_PORT):
            pytest.skip(f"another program listens on port {DEFAULT_PORT}")
        with contextlib.closing(Link(f"127.0.0.1:{server.port}", port=DEFAULT_PORT)) as link:
            yield link
    finally:
        fcntl.lockf(ports.claims(), fcntl.LOCK_UN, 1, DEFAULT_PORT)


def new_role(server):
    """Returns a role that the tokens of the issuer may assume."""
    iam = server.client("iam")
    provider = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["cli"])
    statement = {
        "Effect": "Allow",
        "Principal": {"Federated": provider["OpenIDConnectProviderArn"]},
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"StringEquals": {f"{ISSUER.name}:aud": "cli"}},
    }
    trust = json.dumps({"Version": "2012-10-17", "Statement": statement})
    role = iam.create_role(RoleName="job", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.attach_role_policy(RoleName="job", PolicyArn=ADMINISTRATOR)
    return role


class Machine:
    """`near` is the node at the default address. `tls` has a certificate from one of the system's
    CAs. `far` serves another Region. `values` fills in the templates of files and variables."""

    def __init__(self, folder, stack):
        system = Authority("system")
        files = {
            "system.pem": system.pem.decode(),
            "company.pem": Authority("company").pem.decode(),
            "jwks.json": ISSUER.jwks(),
            "token": ISSUER.token(aud="cli"),
            "expired-token": ISSUER.token(aud="cli", iat=1_000, exp=2_000),
            "named-token": ISSUER.token(aud="cli", role_session_name="ada"),
            "badly-named-token": ISSUER.token(aud="cli", role_session_name="Ada L."),
        }
        for name, text in files.items():
            (folder / name).write_text(text)
        certificate, key = system.issue(dns=["localhost"]).write(folder / "crt", folder / "key")
        settings = {
            "near": {"oidc.issuer": [{"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")}]},
            "tls": {"tls": {"certificate": certificate, "key": key}},
            "far": {"": {"region": "eu-west-1"}},
        }
        self.store = stack.enter_context(contextlib.closing(Store()))
        self.values = {"folder": folder, "store": self.store.url}
        self.values["closed"] = f"http://127.0.0.1:{ports.take(1)[0]}"
        unsigned = b'{"__type":"MissingAuthenticationTokenException"}'
        for name, answer in {"busy": (503, b""), "json_service": (400, unsigned)}.items():
            self.values[name] = stack.enter_context(contextlib.closing(Store(*answer))).url
        self.nodes = {}
        for name, own in settings.items():
            node = self.nodes[name] = stack.enter_context(serving(folder / name, own))
            node.authority = str(folder / "system.pem") if name == "tls" else None
            kms = node.client(region="eu-west-1" if name == "far" else "us-east-1")
            key_id = kms.create_key()["KeyMetadata"]["KeyId"]
            kms.create_alias(AliasName="alias/app", TargetKeyId=key_id)
            self.values |= {name: node.endpoint, f"{name}_key": node.credentials()}
        self.values["role"] = new_role(self.nodes["near"])


class Shell:
    """A home directory and variables. The files are saved as Latin-1, as old editors do."""

    def __init__(self, machine, home, config="", credentials="", **variables):
        self.values = machine.values
        (home / ".aws").mkdir()
        for name, text in ("config", config), ("credentials", credentials):
            (home / ".aws" / name).write_text(text.format(**self.values), encoding="latin-1")
        of_other_tools = {
            **dict.fromkeys(["http_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"], "{store}"),
            **dict.fromkeys(["AWS_ENDPOINT_URL_S3", "VAULT_ADDR"], "{store}"),
            **dict.fromkeys(["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"], "{folder}/company.pem"),
            "AWS_DEFAULT_OUTPUT": "yaml",
            "AWS_EC2_METADATA_DISABLED": "true",
            "SSL_CERT_FILE": "{folder}/system.pem",
        }
        self.variables = {"HOME": str(home), "PATH": os.environ["PATH"]}
        for name, text in (of_other_tools | variables).items():
            self.variables[name] = text.format(**self.values)

    def run(self, program, line, stdin=b""):
        command = [program, *(word.format(**self.values) for word in line.split())]
        return subprocess.run(
            command, env=self.variables, input=stdin, capture_output=True, timeout=60, check=False
        )

"""A cluster with an identity provider in two accounts, and people who sign in to it."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError
from support import sessions
from support.audit_trail import keystead
from support.cluster import running
from support.node import ACCOUNT, OTHER_ACCOUNT
from support.oidc import AUDIENCE, Issuer
from support.people import iam_of, unique_name
from support.policies import allow, policy

ISSUER = Issuer("https://sso.example")
VARIABLES = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
Keys = tuple[str, ...]


@dataclass
class Person:
    subject: str
    name: str | None

    @classmethod
    def new(cls) -> Person:
        return cls(unique_name("sub"), f"{unique_name('dora')}@shop.example")

    def token(self, **claims: Any) -> str:
        verified = {"email": self.name, "email_verified": True} if self.name else {}
        return str(ISSUER.token(sub=self.subject, **verified | claims))

    def as_json(self) -> dict[str, str | None]:
        return {"Issuer": ISSUER.url, "Subject": self.subject, "Name": self.name}


class Site:
    def __init__(self, nodes: list[Any]) -> None:
        self.nodes = nodes
        self.node = nodes[0]
        self.roles = {account: self.add_provider(account) for account in (ACCOUNT, OTHER_ACCOUNT)}

    def add_provider(self, account: str) -> Any:
        """Returns a role that everybody of the provider may assume, and that may do everything."""
        iam = iam_of(self.node, account)
        provider = iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=[AUDIENCE])
        trusted = {
            "Effect": "Allow",
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": provider["OpenIDConnectProviderArn"]},
            "Condition": {"StringEquals": {f"{ISSUER.name}:aud": AUDIENCE}},
        }
        trust = json.dumps(policy(trusted))
        return sessions.new_role(self.node, allow("*"), document=trust, account=account)

    def sign_in(
        self, person: Person, session: str = "work", account: str = ACCOUNT, **claims: Any
    ) -> Keys:
        """Signs in at the last node, so that the commands ask another one."""
        reply = (
            self.nodes[-1]
            .client("sts")
            .assume_role_with_web_identity(
                RoleArn=self.roles[account]["Arn"],
                RoleSessionName=session,
                WebIdentityToken=person.token(**claims),
            )
        )
        return tuple(sessions.keys_of(reply))

    def works(self, credentials: Keys) -> bool:
        try:
            self.node.client("sts", credentials=credentials).get_caller_identity()
        except ClientError as error:
            assert error.response["Error"]["Code"] == "InvalidClientTokenId"
            return False
        return True

    def run(
        self, *words: str, caller: Keys | None = None, status: int = 0
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command as an account's caller; by default as the root of the first account."""
        keys = caller or self.node.credentials(ACCOUNT)
        shell = self.node.shell(**dict(zip(VARIABLES, keys, strict=False)))
        done: subprocess.CompletedProcess[str] = keystead(
            *words, "--endpoint-url", self.node.endpoint, env=shell
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done

    def revoke(self, *words: str, caller: Keys | None = None) -> Any:
        done = self.run("credentials", "revoke", *words, "--yes", "--json", caller=caller)
        return json.loads(done.stdout)


def words_of(line: str) -> list[str]:
    """Returns the arguments that `sh` would give to the command of a line."""
    script = f"keystead() {{ printf '%s\\0' \"$@\"; }}; {line}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    return done.stdout.split("\0")[:-1]


def checked_commands(report: Any) -> list[list[str]]:
    """Returns the arguments of the commands that end what is known to work still."""
    lines = [entry["Command"] for entry in report["StillWorks"] if entry["IsChecked"]]
    return [words_of(line) for line in lines if line]


@contextlib.contextmanager
def running_site(folder: Path, size: int = 1) -> Iterator[Site]:
    keys = folder / "jwks.json"
    keys.write_text(ISSUER.jwks())
    issuers = [{"url": ISSUER.url, "jwks_file": str(keys)}]
    with running({"transit": {"account": ACCOUNT}, "oidc.issuer": issuers}, size=size) as cluster:
        yield Site(cluster.nodes)

"""What a caller can hold: a credential of one Region, or a sign-in at an identity provider."""

import dataclasses
import json
from typing import Any

from identity.leaks.credentials import STS, Credential
from support.oidc import AUDIENCE, Issuer
from support.policies import allow, policy
from support.sessions import keys_of

COMPANY = Issuer("https://sso.example")
# The nodes have the keys of this provider too, but no account has registered it.
OUTSIDE = Issuer("https://outside.example")


def account_in(arn):
    return arn.split(":")[4]


@dataclasses.dataclass(eq=False)
class Held(Credential):
    """A credential, with the node of the Region in which it is used."""

    node: Any = dataclasses.field(default=None, repr=False)
    clients: dict = dataclasses.field(default_factory=dict, repr=False)

    def client(self, service):
        if service not in self.clients:
            self.clients[service] = self.aws(self.node, service)
        return self.clients[service]

    def works(self):
        return self.works_on(self.node)

    def shell(self):
        names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
        return self.node.shell(**dict(zip(names, self.keys, strict=False)))

    def assume(self, role, session_name="work"):
        if self.keys:
            reply = self.client("sts").assume_role(RoleArn=role, RoleSessionName=session_name)
            return signing("role session", keys_of(reply), self.node, account_in(role))
        request = {"role_arn": role, "role_session_name": session_name}
        made = self.call(self.node, f"{STS}/AssumeRole", **request).credentials
        keys = made.access_key_id, made.secret_access_key, made.session_token
        return signing("role session", keys, self.node, account_in(role))

    def user_session(self):
        keys = keys_of(self.client("sts").get_session_token())
        return signing("user session", keys, self.node, self.account)

    def federate(self):
        rights = json.dumps(policy(allow("*")))
        keys = keys_of(self.client("sts").get_federation_token(Name="guest", Policy=rights))
        return signing("federated session", keys, self.node, self.account)

    def create_key(self, user):
        made = self.client("iam").create_access_key(UserName=user)["AccessKey"]
        keys = made["AccessKeyId"], made["SecretAccessKey"]
        return signing("access key", keys, self.node, self.account, user)

    def log_in(self):
        body = dict(zip(("role_id", "secret_id"), self.keys, strict=False))
        auth = self.vault(self.node).with_token("").auth("any/login", **body)
        return bearing("login", auth, self.node, self.account)

    def child_token(self):
        auth = self.vault(self.node).auth("token/create")
        return bearing("child token", auth, self.node, self.account)


def signing(kind, keys, node, account, user=""):
    return Held(kind, keys[0], account, user, keys, node=node)


def bearing(kind, auth, node, account):
    return Held(kind, auth["accessor"], account, token=auth["client_token"], node=node)


def certified(kind, issued, node, account):
    return Held(kind, issued.fingerprint, account, certificate=issued, node=node)


@dataclasses.dataclass(frozen=True)
class Person:
    """Whoever holds this gets a new token from the provider at any time."""

    name: str
    subject: str
    issuer: Issuer = COMPANY
    audience: str = AUDIENCE
    is_verified: bool = True

    def token(self):
        names = {"email": self.name, "email_verified": self.is_verified}
        return self.issuer.token(sub=self.subject, aud=self.audience, **names)

    def sign_in(self, estate, role, session_name=None):
        reply = estate.root.client("sts").assume_role_with_web_identity(
            RoleArn=role, RoleSessionName=session_name or self.name, WebIdentityToken=self.token()
        )
        return signing("role session", keys_of(reply), estate.node, account_in(role))


# The role `admin` of each account trusts these four.
DORA = Person("dora@shop.example", "248289761001")
EMIL = Person("emil@shop.example", "248289761002")
# Her tokens are for another application, which no account accepts.
FRIDA = Person("frida@shop.example", "248289761003", audience="wiki")
# He has left, and is revoked in each account.
GUSTAV = Person("gustav@shop.example", "248289761004")
# No role trusts these two. One claims Dora's address, and the other has Emil's subject.
IMPOSTOR = Person(DORA.name, "248289761005", is_verified=False)
OUTSIDER = Person("oscar@outside.example", EMIL.subject, issuer=OUTSIDE)

"""The credentials that a test holds, and whether a node accepts them."""

import dataclasses
import functools
import hashlib
import hmac
import ssl
from typing import Any

import grpc
from botocore.exceptions import ClientError
from google.protobuf import descriptor_pool, message_factory
from protocols.kmip.ttlv import Connection, Refusal
from support.certificates import Issued
from support.cluster import Member
from support.node import ACCOUNT, Reply
from support.sessions import keys_of
from support.vault_api import Vault

STS = "keystead.sts.v1.SecurityTokenService"
ADMIN = "keystead.admin.v1.Admin"
LIST_KEYS = "TrentService.ListKeys"
ROLE = "shared"


@functools.cache
def connection(endpoint: str, authority: str) -> Vault:
    """It stays open across a revocation, and saves a handshake for each call."""
    return Vault(endpoint, "", authority)


def role_in(account: str) -> str:
    return f"arn:aws:iam::{account}:role/{ROLE}"


def fingerprint(issued: Issued) -> str:
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(issued.certificate.decode())).hexdigest()


@dataclasses.dataclass(eq=False)
class Credential:
    """`user` is empty for a role or a root. The kind decides which of the secrets it has."""

    kind: str
    id: str
    account: str = ACCOUNT
    user: str = ""
    keys: tuple[str, ...] = dataclasses.field(default=(), repr=False)
    token: str = dataclasses.field(default="", repr=False)
    certificate: Any = dataclasses.field(default=None, repr=False)
    children: list[Credential] = dataclasses.field(default_factory=list, repr=False)

    def family(self) -> list[Credential]:
        """Returns this credential, and all that came from it."""
        return [self, *(member for child in self.children for member in child.family())]

    def files(self, node: Member) -> tuple[str, str]:
        paths = (node.cluster.folder / f"{self.id}.{ending}" for ending in ("crt", "key"))
        return self.certificate.write(*paths)

    def aws(self, node: Member, service: str) -> Any:
        return node.client(service, node.cluster.region, credentials=self.keys)

    def vault(self, node: Member) -> Vault:
        if self.certificate:
            certificate, key = self.files(node)
            return Vault(node.endpoint, "", node.authority, cert_file=certificate, key_file=key)
        token = self.token
        if self.kind.endswith("session"):
            proof = hmac.new(self.keys[1].encode(), b"keystead bearer token", "sha256")
            token = f"{self.keys[2]}~{proof.hexdigest()}"
        return connection(node.endpoint, node.authority).with_token(token)

    def call(self, node: Member, path: str, **fields: Any) -> Any:
        """Calls `SERVICE/METHOD` over gRPC, with the certificate or the token."""
        method = descriptor_pool.Default().FindMethodByName(path.replace("/", "."))
        request = message_factory.GetMessageClass(method.input_type)(**fields)
        own = (self.certificate.key, self.certificate.certificate) if self.certificate else ()
        tls = grpc.ssl_channel_credentials(node.cluster.authority.pem, *own)
        port = node.ports["operators" if path.startswith(ADMIN) else "clients"]
        metadata = [("authorization", f"Bearer {self.token}")] if self.token else []
        with grpc.secure_channel(f"localhost:{port}", tls) as channel:
            send = channel.unary_unary(f"/{path}")
            reply = send(request.SerializeToString(), metadata=metadata, timeout=60)
        return message_factory.GetMessageClass(method.output_type).FromString(reply)

    def web_session(self, node: Member) -> Any:
        return node.client("sts").assume_role_with_web_identity(
            RoleArn=role_in(ACCOUNT), RoleSessionName="web", WebIdentityToken=self.token
        )

    def works_on(self, node: Member) -> bool:
        """Only a refusal of the credential counts as no. Any other error fails the test."""
        try:
            return self._use(node)
        except ClientError as error:
            refusals = ("AccessDenied", "InvalidIdentityToken")
            assert error.response["Error"]["Code"] in refusals, error
        except grpc.RpcError as error:
            assert error.code().name in ("UNAUTHENTICATED", "PERMISSION_DENIED"), error
        except Refusal as error:
            assert "AUTHENTICATION" in str(error), error
        return False

    def _use(self, node: Any) -> bool:
        if self.keys:
            # A client of boto3 for each call would take longer than all else.
            key, secret, *token = self.keys
            headers = {"X-Amz-Security-Token": token[0]} if token else {}
            signer = {"access_key": key, "secret": secret, "region": node.cluster.region}
            signed = node.sign(LIST_KEYS, headers=headers, **signer)
            answer = connection(node.endpoint, node.authority).pool.request(
                "POST", signed.url, body=signed.body, headers=dict(signed.headers)
            )
            reply = Reply(answer.status, answer.headers, answer.data.decode())
            # A service has no permissions, but is denied only once it is authenticated.
            if reply.status == 200 or reply.code == "AccessDeniedException":
                return True
            assert reply.code == "UnrecognizedClientException", reply
            return False
        if self.kind == "person":
            self.children.append(session("role session", self.web_session(node), ACCOUNT))
        elif self.token:
            status, reply = self.vault(node).send("GET", "/auth/token/lookup-self")
            assert status in (200, 403), reply
            return status == 200
        elif self.kind == "KMIP certificate":
            with Connection(node.kmip_port, *self.files(node), node.authority) as wire:
                wire.locate()
        elif self.kind == "operator certificate":
            self.call(node, f"{ADMIN}/ListAccounts")
        else:
            self.call(node, f"{STS}/GetCallerIdentity")
        return True


def session(kind: str, reply: Any, account: str, user: str = "") -> Credential:
    keys = keys_of(reply)
    return Credential(kind, keys[0], account, user, keys)

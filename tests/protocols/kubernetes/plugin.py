"""`keystead kubernetes serve` in a process, with a key and a user of its own."""

import contextlib
import functools
import pathlib
import tempfile

import grpc
from google.protobuf import descriptor_pb2, message_factory
from grpc_tools import protoc
from support.node import ROOT, Process, binary
from support.people import iam_of, new_user, put_policy, unique_name


@functools.cache
def messages():
    with tempfile.NamedTemporaryFile() as file:
        arguments = [f"-I{ROOT}/proto/kubernetes", f"-o{file.name}", "plugin.proto"]
        assert protoc.main(["protoc", *arguments]) == 0
        descriptors = descriptor_pb2.FileDescriptorSet.FromString(file.read())
    return message_factory.GetMessages(descriptors.file)


class Plugin(Process, contextlib.AbstractContextManager):
    def __init__(self, cluster):
        # Short, for the path of the socket.
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=cluster.folder))
        self.cluster, self.node, self.process = cluster, cluster.nodes[0], None
        self.socket, self.file = self.folder / "run/kms.sock", self.folder / "credentials"
        self.kms, self.alias = self.node.client(), f"alias/{unique_name('kubernetes')}"
        self.key = self.kms.create_key()["KeyMetadata"]["Arn"]
        self.kms.create_alias(AliasName=self.alias, TargetKeyId=self.key)
        self.user = new_user(self.node)
        self.allow("kms:Encrypt", "kms:Decrypt")
        self.write_credentials(*self.user.access_key)
        self.options = {"key": self.alias, "socket": f"unix://{self.socket}"}
        self.environment = {
            "AWS_ENDPOINT_URL_KMS": ", ".join(node.endpoint for node in cluster.nodes),
            "AWS_CA_BUNDLE": self.node.authority,
            "AWS_SHARED_CREDENTIALS_FILE": str(self.file),
        }

    def __exit__(self, *_):
        if self.process:
            assert self.stop() == 0, self.output()

    def allow(self, *actions):
        statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
        put_policy(iam_of(self.node), self.user.name, statement)

    def write_credentials(self, key, secret):
        """As Notepad saves them."""
        text = f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n"
        self.file.write_text(text, "utf-8-sig", newline="\r\n")

    def use_certificate(self, **about):
        authority = self.cluster.client_authorities[self.user.arn.split(":")[4]]
        issued = authority.issue(uris=[self.user.arn], **about)
        chain, key = issued.write(self.folder / "tls.crt", self.folder / "tls.key")
        self.options |= {"tls-certificate": chain, "tls-key": key}
        self.file.unlink(missing_ok=True)

    def command(self, **more):
        options = (f"--{name}={value}" for name, value in (self.options | more).items())
        return [binary(), "kubernetes", "kms", *options]

    def _serves(self):
        return "Serving" in pathlib.Path(self.printed.name).read_text()

    def restart(self, **options):
        """After a crash, which leaves the socket behind."""
        self.process.kill()
        self.process.wait()
        self.options |= options
        self.start()

    def ask(self, method, **members):
        request = messages()[f"v2.{method}Request"](**members).SerializeToString()
        options = [("grpc.default_authority", "localhost"), ("grpc.use_local_subchannel_pool", 1)]
        with grpc.insecure_channel(f"unix://{self.socket}", options) as channel:
            answer = channel.unary_unary(f"/v2.KeyManagementService/{method}")(request, timeout=60)
        return messages()[f"v2.{method}Response"].FromString(answer)

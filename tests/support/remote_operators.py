"""Operators on other machines: their commands, their raw calls, and their approvals."""

import contextlib
import importlib
import json
import re
import subprocess

import grpc
from google.protobuf import message_factory
from support.node import binary, clean_environment

READER_URI = "urn:keystead:reader"
REQUEST_ID = re.compile(r"Request (\w{16}) has")


def admin_methods():
    """Every call of the admin API, by name. The fixture `generated` must have run."""
    names = ("admin", "root_of_trust", "operators")
    modules = [importlib.import_module(f"keystead.admin.v1.{name}_pb2") for name in names]
    services = [one for module in modules for one in module.DESCRIPTOR.services_by_name.values()]
    return {method.name: method for service in services for method in service.methods}


def new_request(method, **fields):
    return message_factory.GetMessageClass(method.input_type)(**fields)


class Operator:
    def __init__(self, cluster, name, is_reader=False):
        self.cluster, self.name = cluster, name
        self.identity = cluster.operators.issue(dns=[name], uris=[READER_URI] * is_reader)
        self.files = self.identity.write(*(cluster.folder / f"{name}.{e}" for e in ("crt", "key")))

    def launch(self, *arguments, node=None):
        port = (node or self.cluster.nodes[0]).ports["operators"]
        where = ["--address", f"localhost:{port}", "--ca", self.cluster.bundle]
        where += ["--cert", self.files[0], "--key", self.files[1]]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        command = [binary(), *arguments, *where]
        return subprocess.Popen(command, env=clean_environment(), text=True, **pipes)

    def run(self, *arguments, node=None, typed=""):
        process = self.launch(*arguments, node=node)
        stdout, stderr = process.communicate(typed, timeout=120)
        return subprocess.CompletedProcess(arguments, process.returncode, stdout, stderr)

    def done(self, *arguments, **how):
        done = self.run(*arguments, **how)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def refusal(self, *arguments, **how):
        done = self.run(*arguments, **how)
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stderr

    def request(self, *arguments, **how):
        """Runs a command that must wait for an approval, and gives the id of its request."""
        said = self.refusal(*arguments, **how)
        assert REQUEST_ID.search(said), said
        return REQUEST_ID.search(said)[1]

    def approve(self, request, share, **how):
        return self.done("dual-control", "approve", request, typed=share, **how)

    @contextlib.contextmanager
    def calls(self, node):
        """Gives a function that makes a raw call, and returns the messages of its response."""
        identity, roots = self.identity, self.cluster.authority.pem
        credentials = grpc.ssl_channel_credentials(roots, identity.key, identity.certificate)
        with grpc.secure_channel(f"localhost:{node.ports['operators']}", credentials) as channel:

            def call(method, request):
                path = f"/{method.containing_service.full_name}/{method.name}"
                parse = message_factory.GetMessageClass(method.output_type).FromString
                stub = channel.unary_stream(path, response_deserializer=parse)
                return list(stub(request.SerializeToString(), timeout=60))

            yield call


def records(node, *operations):
    text = node.run("audit", "export", "--operation", ",".join(operations)).stdout
    return [json.loads(line) for line in text.splitlines()]

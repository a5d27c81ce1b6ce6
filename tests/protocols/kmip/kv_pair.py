"""A KV mount of one name in Keystead and in the real OpenBao."""

import re
import uuid

from protocols.kmip.kmip_site import enrol_mount, run
from support.vault_api import Vault, enable_kv

TIME = re.compile(r"(\d{4}-\d\d-\d\dT[\d:]{8})(\.\d+)?Z")
# OpenBao has these for writes of metadata, which Keystead refuses.
ONLY_OF_OPENBAO = {"metadata_cas_required", "current_metadata_version"}


class Pair:
    def __init__(self, node, bao, *enrol_options):
        self.node, self.bao, self.name = node, bao, f"db-{uuid.uuid4().hex}"
        token = enrol_mount(node, self.name, *enrol_options)
        self.ours = Vault(node.endpoint, token, node.authority)
        enable_kv(bao, self.name)

    def write_there(self, route, **body):
        self.bao.write(f"/{self.name}/{route}", **body)

    def read_here(self, route):
        return self.ours.read(f"/{self.name}/{route}")

    def migrate(self, *more):
        source = f"--from={self.bao.address}", f"--from-kv={self.name}"
        return run(self.node, "migrate", *source, *more, VAULT_TOKEN=self.bao.token)

    def send(self, vault, method, route, body=None, **headers):
        """Returns the status, and the member `data` of the reply."""
        reply = vault.request(method, f"/{self.name}/{route}", body, **headers)
        is_json = reply.data and reply.headers.get("Content-Type") == "application/json"
        return reply.status, reply.json().get("data") if is_json else None


def comparable(value, time):
    if isinstance(value, dict):
        return {name: comparable(value[name], time) for name in value.keys() - ONLY_OF_OPENBAO}
    return TIME.sub(time, value) if isinstance(value, str) else value

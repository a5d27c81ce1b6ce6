"""Random changes that AWS's APIs cannot make: those of the transit API, KV, KMIP and operators.
With random_credentials.py, they bring the commands of cluster versions 12 and 13 into a history."""

import base64
import collections
import json
import struct

from kmip.core.enums import RevocationReasonCode
from protocols.kmip import kmip_site, ttlv
from support import ports, sealing
from support.importing import wrap
from support.node import ACCOUNT, eventually
from support.people import new_user
from support.policies import allow
from support.remote_operators import REQUEST_ID
from support.vault_api import Vault, b64, lasting_token
from upgrades.random_credentials import Credentials

NAMES = ["x", "y", "z"]
KEY_TYPES = ["aes256-gcm96", "aes256-gcm96", "ed25519", "ecdsa-p256"]
DURATIONS = ["1s", "1h", "48h", "9000h"]
# A command starts a process, so it is drawn less often than a request.
REQUESTS_PER_COMMAND = 10


def settings(node):
    """Returns the sections with which a member serves these clients."""
    [node.kmip_port] = ports.take(1)
    kmip = {"listen": f"127.0.0.1:{node.kmip_port}", "account": ACCOUNT}
    return {"kmip": kmip, "transit": {"account": ACCOUNT}}


class Changes:
    """`outcomes` counts each kind by whether it succeeded; `findings` lists internal errors."""

    def __init__(self, cluster, random):
        self.cluster, self.random, self.choice = cluster, random, random.choice
        self.outcomes, self.findings = collections.Counter(), []
        node = cluster.nodes[0]
        self.user = new_user(node, allow("kms:*"))
        self.token = lasting_token(node, self.user)
        self.kv_token = kmip_site.enrol_mount(node, "database")
        self.client = kmip_site.enrol(node, "array")
        # Their lengths are fixed, so no reply changes what a seed draws next.
        self.tokens = collections.deque([self.token] * 4, maxlen=4)
        self.objects = collections.deque(["none"] * 4, maxlen=4)
        self.destroyed = ["none"]
        self.credentials = Credentials(cluster, random, self.outcomes, self.findings)
        self.move_a_key(Vault(node.endpoint, self.token, node.authority))

    def move_a_key(self, vault):
        """Gives the key `moved` two versions, as `keystead migrate` does."""
        vault.write("keys/moved")
        given = vault.write("keys/moved/migration/parameters")
        bundle = b"".join(struct.pack(">QBBI32x", 1, 2, 0, number) for number in (1, 2))
        wrapped = wrap("RSA_AES_KEY_WRAP_SHA_256", base64.b64decode(given["public_key"]), bundle)
        body = {"import_token": given["import_token"], "wrapped_versions": b64(wrapped)}
        vault.write("keys/moved/migration/versions", **body)

    def send(self, count):
        nodes = self.cluster.nodes
        vaults = [Vault(node.endpoint, self.token, node.authority) for node in nodes]
        requests = [self.change_a_token, self.change_a_mount, self.change_a_key, self.change_kv]
        for number in range(count):
            if number % REQUESTS_PER_COMMAND == 0:
                self.run_a_command(self.choice(nodes))
            elif self.random.random() < 0.2:
                self.change_an_object(self.choice(nodes))
            else:
                self.random.choices(requests, [3, 2, 5, 2])[0](self.choice(vaults))
        self.credentials.send(count // REQUESTS_PER_COMMAND)

    def request(self, vault, kind, path, body, method="POST"):
        status, reply = vault.send(method, path, body)
        self.outcomes[kind, status < 300] += 1
        if status == 500:
            self.findings.append(f"{vault.address} failed at {path} {body}: {reply}")
        return reply or {}

    def change_a_token(self, vault):
        login = dict(zip(("role_id", "secret_id"), self.user.access_key, strict=True))
        child = {name: self.choice(DURATIONS) for name in ("ttl", "explicit_max_ttl")}
        requests = [
            ("log in", "/auth/approle/login", login),
            ("create token", "/auth/token/create", child),
            ("renew token", "/auth/token/renew-self", {"increment": self.choice(DURATIONS)}),
            ("revoke token", "/auth/token/revoke-self", {}),
        ]
        reply = self.request(vault.with_token(self.choice(self.tokens)), *self.choice(requests))
        if auth := reply.get("auth"):
            self.tokens.append(auth["client_token"])

    def change_a_mount(self, vault):
        path = f"/sys/mounts/{self.choice(NAMES)}"
        requests = [
            ("declare mount", path, {"type": "transit", "description": self.choice(NAMES)}),
            ("tune mount", f"{path}/tune", {"max_lease_ttl": self.choice(DURATIONS)}),
            ("remove mount", path, None, "DELETE"),
        ]
        self.request(vault, *self.choice(requests))

    def change_a_key(self, vault):
        mount, name = self.choice(["transit"] * 4 + NAMES[:1]), self.choice(NAMES)
        path, version = f"/{mount}/keys/{name}", self.choice([0, 1, 1, 2, 2, 3])
        new = {"type": self.choice(KEY_TYPES), "derived": self.random.random() < 0.2}
        minimum = self.choice(["min_decryption_version", "min_encryption_version"])
        period = {"auto_rotate_period": self.choice(["0", *DURATIONS[1:]])}
        requests = [
            ("create key", path, new),
            ("rotate key", f"{path}/rotate", {}),
            ("set minimum", f"{path}/config", {minimum: version}),
            ("configure key", f"{path}/config", self.choice([period, {"deletion_allowed": True}])),
            ("delete key", path, None, "DELETE"),
            ("encrypt", f"/{mount}/encrypt/{name}", {"plaintext": "eA==", "context": "eA=="}),
            ("retire version", "keys/moved/migration/retire", {"versions": [version]}),
            ("reinstate version", "keys/moved/migration/reinstate", {"versions": [version]}),
        ]
        self.request(vault, *self.choice(requests))

    def change_kv(self, vault):
        name = self.choice(NAMES)
        options = self.choice([{}, {"cas": self.random.randint(0, 2)}])
        versions = {"versions": [self.random.randint(1, 3)]}
        write = "write KV", f"/database/data/{name}", {"data": {"a": 1}, "options": options}
        requests = [
            write,
            write,
            ("delete KV version", f"/database/delete/{name}", versions),
            ("undelete KV version", f"/database/undelete/{name}", versions),
        ]
        self.request(vault.with_token(self.kv_token), *self.choice(requests))

    def change_an_object(self, node):
        uid = ttlv.identifier(self.choice(self.objects))
        name = ttlv.name(f"name {self.random.randrange(100)}")
        code = ttlv.item("REVOCATION_REASON_CODE", self.choice(list(RevocationReasonCode)))
        calls = [
            ("CREATE", *ttlv.aes_key(name)),
            ("REGISTER", *ttlv.secret_data(self.random.randbytes(16))),
            ("ADD_ATTRIBUTE", uid, name),
            ("REVOKE", uid, ttlv.item("REVOCATION_REASON", [code])),
            *((operation, uid) for operation in ("ACTIVATE", "REKEY", "DESTROY")),
        ]
        operation, *payload = self.choice(calls)
        with self.client.connect(node) as wire:
            try:
                changed = wire.call(operation, *payload)["UNIQUE_IDENTIFIER"]
                (self.destroyed if operation == "DESTROY" else self.objects).append(changed)
            except ttlv.Refusal:
                changed = None
        self.outcomes[f"KMIP {operation}", changed is not None] += 1

    def run_a_command(self, node):
        name, key = self.choice(NAMES[:2]), self.client.alias
        certificate = "--key", key, "--fingerprint", self.choice("123") * 64
        commands = [
            ("operator", "exclude", name),
            ("operator", "readmit", name),
            ("kmip", "enrol", name, *certificate),
            ("kmip", "renew", name, *certificate),
            ("kmip", "remove", name, "--yes"),
            ("stored-key", "restore", key, self.destroyed[-1]),
        ]
        command = self.choice(commands)
        done = node.run(*command) if command[0] == "operator" else kmip_site.run(node, *command)
        self.outcomes[" ".join(command[:2]), done.returncode == 0] += 1

    def acknowledge_gaps(self):
        """A member must have lost its audit trail before."""
        node, gaps = self.choice(self.cluster.nodes), []

        def has_gaps():
            if listed := node.run("audit", "gaps", "--output=json").stdout:
                gaps.extend(json.loads(listed)["Gaps"])
            return gaps

        eventually(has_gaps, 60, node.last_words)
        for gap in gaps:
            node.done("audit", "acknowledge", gap["Id"], "--reason", "a disk was lost")

    def go_through_dual_control(self):
        """Turns it on and off, with each step at a random member. That replaces the members' CA."""
        nodes = self.cluster.nodes
        _, shares = sealing.add(self.choice(nodes), "--shares", "2/3")

        def request(node, *command):
            said = node.answer(*command).stderr
            found = REQUEST_ID.search(said)
            assert found, said
            return found[1]

        def run_approved(*command):
            approve = "dual-control", "approve", request(node := self.choice(nodes), *command)
            for share in self.random.sample(shares, 2):
                done = sealing.tell(self.choice(nodes), share, *approve)
                assert done.returncode == 0, done.stderr
            node.done(*command)

        run_approved("dual-control", "on")
        unwanted = request(self.choice(nodes), "cluster", "token")
        self.choice(nodes).done("dual-control", "cancel", unwanted)
        run_approved("account", "create", "999988887777")
        run_approved("dual-control", "off")

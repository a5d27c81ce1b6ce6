"""Random changes of cluster version 13: credentials that make others, their revocation, the renewal
of operators, and the record of settings. Below that version, the commands may change nothing."""

import collections

from botocore.exceptions import ClientError
from protocols.kmip import kmip_site
from support.certificates import DAY
from support.node import ACCOUNT
from support.people import new_user
from support.policies import allow
from support.remote_operators import Operator
from support.sessions import keys_of

USERS = ["maker-0", "maker-1", "maker-2"]
ISSUER = "https://people.example"
PERSON = "--issuer", ISSUER, "--subject", "ann"
CALLS_PER_COMMAND = 3


class Credentials:
    """`outcomes` counts each kind by whether it succeeded; `findings` lists internal errors."""

    def __init__(self, cluster, random, outcomes, findings):
        self.cluster = cluster
        self.choice = random.choice
        self.outcomes = outcomes
        self.findings = findings
        node = cluster.nodes[0]
        node.client("iam").create_open_id_connect_provider(Url=ISSUER, ClientIDList=["keystead"])
        users = [new_user(node, allow("*"), name=name) for name in USERS]
        # Its length is fixed, so no reply changes what a seed draws next.
        self.held = collections.deque([user.access_key for user in users] * 2, maxlen=6)
        self.root = node.credentials(ACCOUNT)
        self.operator = self.new_operator()

    def new_operator(self):
        """The cluster notes the expiry only of a certificate that lasts some days."""
        operator = Operator(self.cluster, "visitor")
        operator.identity = self.cluster.operators.issue(dns=[operator.name], ends=20 * DAY)
        operator.identity.write(*(self.cluster.folder / f"visitor.{end}" for end in ("crt", "key")))
        return operator

    def send(self, commands):
        changes = [self.revoke_a_credential, self.change_the_person, self.operate]
        for _ in range(commands):
            for _ in range(CALLS_PER_COMMAND):
                self.make_a_credential(self.choice(self.cluster.nodes))
            self.choice(changes)(self.choice(self.cluster.nodes))

    def make_a_credential(self, node):
        maker = self.choice([self.root, self.root, *self.held])
        user = self.choice(USERS)
        kind = self.choice(["make access key", "make session"])
        try:
            if kind == "make session":
                made = keys_of(node.client("sts", credentials=maker).get_session_token())
            else:
                iam = node.client("iam", credentials=maker)
                key = iam.create_access_key(UserName=user)["AccessKey"]
                made = key["AccessKeyId"], key["SecretAccessKey"]
        except ClientError as error:
            self.outcomes[kind, False] += 1
            if error.response["ResponseMetadata"]["HTTPStatusCode"] == 500:
                self.findings.append(f"{node.name} failed to {kind}: {error}")
        else:
            self.outcomes[kind, True] += 1
            self.held.append(made)

    def run_for_account(self, node, kind, *command):
        """Runs a command as an operator, or with the root user's access key."""
        if self.choice([True, False]):
            done = node.run(*command, "--account", ACCOUNT)
        else:
            done = kmip_site.run(node, *command)
        self.outcomes[kind, done.returncode == 0] += 1

    def revoke_a_credential(self, node):
        credential_id = self.choice(self.held)[0]
        targets = [
            ("revoke credential", credential_id),
            ("revoke descendants", credential_id, "--with-descendants"),
            ("revoke user", "--user", self.choice(USERS)),
        ]
        kind, *target = self.choice(targets)
        self.run_for_account(node, kind, "credentials", "revoke", *target, "--yes")

    def change_the_person(self, node):
        commands = [("revoke person", "revoke", "--yes"), ("readmit person", "readmit")]
        kind, *command = self.choice(commands)
        self.run_for_account(node, kind, "credentials", *command, *PERSON)

    def operate(self, node):
        """The operator is on another machine, so the cluster also records the certificate."""
        setting = self.choice(["on", "on", "off"])
        certificate = "--certificate", self.operator.files[0], "--yes"
        commands = [
            (f"renewal {setting}", "operator", "renewal", setting),
            ("accept settings", "cluster", "accept-settings"),
            ("revoke certificate", "credentials", "revoke", *certificate),
        ]
        kind, *command = self.choice(commands)
        done = self.operator.run(*command, node=node)
        self.outcomes[kind, done.returncode == 0] += 1
        if kind == "revoke certificate":
            self.operator = self.new_operator()

"""Two connected Regions with the same two accounts, as they are before the intrusion."""

import contextlib
import dataclasses
import json
import subprocess

from identity.intrusions.holdings import COMPANY, DORA, EMIL, FRIDA, GUSTAV, OUTSIDE, signing
from protocols.kmip import kmip_site
from support.certificates import Authority
from support.cluster import ACCOUNTS
from support.node import ACCOUNT, binary
from support.oidc import AUDIENCE
from support.policies import allow, deny, policy, statement
from support.regions import connected

ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"
ALIAS = "alias/payroll"
OPEN_ALIASES = ("alias/open-payroll", "alias/open-orders")
SECRET = b"the salaries"
USE = ["kms:Encrypt", "kms:Decrypt"]


def document(*statements):
    return json.dumps(policy(*statements))


def trusting(*principals):
    return {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": list(principals)}}


def trusting_people(account, *people):
    issuer = people[0].issuer.name
    return {
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": f"arn:aws:iam::{account}:oidc-provider/{issuer}"},
        "Condition": {"StringEquals": {f"{issuer}:sub": [person.subject for person in people]}},
    }


def add_to_key_policy(caller, key, added):
    kms = caller.client("kms")
    present = json.loads(kms.get_key_policy(KeyId=key.arn)["Policy"])["Statement"]
    kms.put_key_policy(KeyId=key.arn, Policy=document(*present, added))


def trust_of(caller, role):
    found = caller.client("iam").get_role(RoleName=role)["Role"]
    return found["AssumeRolePolicyDocument"]["Statement"]


def set_trust(caller, role, *statements):
    iam = caller.client("iam")
    iam.update_assume_role_policy(RoleName=role, PolicyDocument=document(*statements))


def run_as(caller, *arguments):
    """Runs a command with the AWS credentials of this caller."""
    command = [caller.node.program or binary(), *arguments, "--endpoint-url", caller.node.endpoint]
    done = subprocess.run(command, env=caller.shell(), capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr


@dataclasses.dataclass(frozen=True)
class Key:
    name: str
    arn: str
    ciphertext: bytes


class Estate:
    """One account in one Region.

    `users` has an access key of each user. `ci` is an administrator, and `app` and `batch` use the
    keys. The others can do nothing here: `clerk` has rights only for open keys and for the other
    account, `intern` has a permissions boundary, the access key of `retired` is inactive, and
    `suspended` is in a group with a Deny.
    """

    def __init__(self, node, account):
        self.node, self.account, self.region = node, account, node.cluster.region
        self.root = signing("root key", node.credentials(account), node, account)
        self.users, self.keys, self.roles = {}, {}, []

    def __str__(self):
        return f"{self.region}/{self.account}"

    def arn(self, resource):
        return f"arn:aws:iam::{self.account}:{resource}"

    def add_user(self, name, *statements, **more):
        iam = self.root.client("iam")
        iam.create_user(UserName=name, **more)
        if statements:
            text = document(*statements)
            iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=text)
        self.users[name] = self.root.create_key(name)
        return self.users[name]

    def add_role(self, creator, name, *trust):
        iam = creator.client("iam")
        iam.create_role(RoleName=name, AssumeRolePolicyDocument=document(*trust))
        iam.attach_role_policy(RoleName=name, PolicyArn=ADMINISTRATOR)
        self.roles.append(name)

    def create_users(self, neighbour):
        iam = self.root.client("iam")
        abroad = [
            allow("kms:*", f"arn:aws:kms:*:{neighbour.account}:*"),
            allow("sts:AssumeRole", neighbour.arn("role/*")),
        ]
        for name, rights in ("abroad", abroad), ("storage", [allow("s3:*")]):
            # The first version of each allowed too much.
            made = iam.create_policy(PolicyName=name, PolicyDocument=document(allow("*")))["Policy"]
            text = document(*rights)
            iam.create_policy_version(PolicyArn=made["Arn"], PolicyDocument=text, SetAsDefault=True)
        self.add_user("ci", allow("*"))
        self.add_user("app", allow(USE))
        self.add_user("batch")
        self.add_user("clerk")
        self.add_user("intern", allow("*"), PermissionsBoundary=self.arn("policy/storage"))
        retired = self.add_user("retired", allow("*"))
        iam.update_access_key(UserName="retired", AccessKeyId=retired.id, Status="Inactive")
        iam.attach_user_policy(UserName="clerk", PolicyArn=self.arn("policy/abroad"))
        self.add_user("suspended", allow("*"))

    def create_groups(self):
        iam = self.root.client("iam")
        by_tag = {"StringEquals": {"aws:ResourceTag/open": "yes"}}
        by_alias = {"ForAnyValue:StringEquals": {"kms:ResourceAliases": list(OPEN_ALIASES)}}
        for group, member, rights in [
            ("admins", "ci", [allow("*")]),
            ("jobs", "batch", [allow(USE)]),
            ("office", "clerk", [allow(USE, Condition=it) for it in (by_tag, by_alias)]),
            ("barred", "suspended", [deny("*")]),
        ]:
            iam.create_group(GroupName=group)
            text = document(*rights)
            iam.put_group_policy(GroupName=group, PolicyName="own", PolicyDocument=text)
            iam.add_user_to_group(GroupName=group, UserName=member)

    def create_roles(self):
        iam = self.root.client("iam")
        iam.create_open_id_connect_provider(Url=COMPANY.url, ClientIDList=[AUDIENCE])
        people = trusting_people(self.account, DORA, EMIL, FRIDA, GUSTAV)
        self.add_role(self.root, "admin", trusting(self.arn("root")), people)
        person = "--issuer", COMPANY.url, "--subject", GUSTAV.subject
        GUSTAV.sign_in(self, self.arn("role/admin"))
        run_as(self.root, "credentials", "revoke", *person, "--yes")

    def create_keys(self, neighbour):
        kms = self.root.client("kms")
        # A printed command must quote this text for the shell.
        own = statement(Sid='The account\'s "own" $RIGHTS', Principal={"AWS": self.arn("root")})
        tagged = {"aws:PrincipalTag/team": "payroll", "kms:CallerAccount": self.account}
        team = statement(Principal={"AWS": "*"}, Action=USE, Condition={"StringEquals": tagged})
        for name, text in ("payroll", document(own, team)), ("orders", document(own)):
            arn = kms.create_key(Policy=text, MultiRegion=True)["KeyMetadata"]["Arn"]
            ciphertext = kms.encrypt(KeyId=arn, Plaintext=SECRET)["CiphertextBlob"]
            self.keys[name] = Key(name, arn, ciphertext)
        kms.create_alias(AliasName=ALIAS, TargetKeyId=self.keys["payroll"].arn)
        partner = {"GranteePrincipal": neighbour.arn("user/app"), "Operations": ["Decrypt"]}
        self.partner_grant = kms.create_grant(KeyId=self.keys["orders"].arn, **partner)["GrantId"]


class World:
    """The leak happens in `home`. The administrators of each account may enter the other one."""

    def __init__(self, nodes, authority):
        self.nodes, self.authority = nodes, authority
        self.estates = [Estate(node, account) for node in nodes for account in ACCOUNTS]
        self.home = self.estates[0]
        for estate in self.estates:
            estate.create_users(self.neighbour(estate))
            estate.create_groups()
            estate.create_roles()
        for estate in self.estates:
            neighbour = self.neighbour(estate)
            colleagues = trusting(neighbour.arn("role/admin"))
            set_trust(estate.root, "admin", *trust_of(estate.root, "admin"), colleagues)
            estate.create_keys(neighbour)

    def estate_of(self, held):
        in_region = (estate for estate in self.estates if estate.node is held.node)
        return next(estate for estate in in_region if estate.account == held.account)

    def neighbour(self, estate):
        """Returns the other account in the same Region."""
        return next(it for it in self.estates if it.node is estate.node and it is not estate)

    def twin(self, estate):
        """Returns the same account in the other Region."""
        return next(it for it in self.estates if it.account == estate.account and it is not estate)

    def certificate_of(self, user):
        """Both Regions accept it, if they have this user."""
        return self.authority.issue(uris=[self.home.arn(f"user/{user}")])


@contextlib.contextmanager
def new_world(folder, program=None):
    authority = Authority("of the company's callers")

    def prepare(node):
        node.program = program
        node.cluster.client_file(ACCOUNT).write_bytes(authority.pem)
        return kmip_site.listening(node)

    issuers = []
    for issuer in COMPANY, OUTSIDE:
        (keys := folder / f"{issuer.name}.json").write_text(issuer.jwks())
        issuers.append({"url": issuer.url, "jwks_file": str(keys)})
    settings = {"transit": {"account": ACCOUNT}, "oidc.issuer": issuers}
    with connected(size=1, settings=settings, within=prepare) as regions:
        yield World([cluster.nodes[0] for cluster in regions.clusters], authority)

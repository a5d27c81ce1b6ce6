"""Runs the way back that `audit trace` prints, and checks the result from outside."""

import json
import os
import pathlib
import re
import subprocess
import sys

import pytest
import urllib3
from botocore.exceptions import ClientError
from protocols.transit.sign_in import FOR_TOKENS, ISSUER, register
from support import regions
from support.audit_trail import add_account, exported, keystead, output
from support.importing import import_material, new_external_key
from support.node import ACCOUNT, OTHER_ACCOUNT, OTHER_REGION, binary, serving
from support.people import delete_user, iam_of, new_user, unique_name
from support.policies import ROOT, allow, deny, policy, statement
from support.sessions import assume, keys_of, new_role, trust

OTHER_ROOT = f"arn:aws:iam::{OTHER_ACCOUNT}:root"
# Text for a shell, for the AWS CLI and for a terminal.
HOSTILE = "file://x'; touch hacked; $(touch hacked) \x1b[2J\u202e"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("server")
    (folder / "jwks.json").write_text(ISSUER.jwks())
    issuer = {"url": ISSUER.url, "jwks_file": str(folder / "jwks.json")}
    with serving(folder, {"oidc.issuer": [issuer], "transit": {"account": ACCOUNT}}) as server:
        server.other_root = add_account(server)
        add_shares(server)
        register(server)
        yield server


@pytest.fixture
def thief(server):
    return new_user(server, allow("*"))


@pytest.fixture(scope="module")
def stranger(server):
    """The access key of a user of the other account, who may do everything."""
    iam = server.client("iam", credentials=server.other_root)
    iam.create_user(UserName="stranger")
    iam.put_user_policy(UserName="stranger", PolicyName="all", PolicyDocument=text(allow("*")))
    made = iam.create_access_key(UserName="stranger")["AccessKey"]
    return made["AccessKeyId"], made["SecretAccessKey"]


def text(*statements):
    return json.dumps(policy(*statements))


def add_shares(node):
    node.shares = output(node.run("seal", "add", "--shares", "2/2")).split()[-2:]


def trace(node, thief, *options):
    done = node.run("audit", "trace", thief.access_key[0], "--output", "json", *options)
    return json.loads(output(done))


def commands_of(answer):
    return [command for step in answer["WayBack"] for command in step["Commands"]]


def run_line(node, line):
    """Runs a printed line as an operator who has the access key of the root, and the shares."""
    assert line.isascii() and line.isprintable(), line
    folders = [pathlib.Path(binary()).parent, pathlib.Path(sys.executable).parent]
    path = os.pathsep.join([*map(str, folders), os.environ["PATH"]])
    trusted = {"AWS_CA_BUNDLE": str(node.authority)} if node.authority else {}
    done = subprocess.run(
        ["sh", "-c", line],
        env=node.shell(PATH=path, AWS_ENDPOINT_URL=node.endpoint, **trusted),
        cwd=node.folder,
        input="\n".join(node.shares) + "\n",
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 0, f"{line}\n{done.stderr}"


def go_back(server, thief):
    """Follows the runbook, and returns the first trace. The second must have no command left."""
    output(server.run("credentials", "revoke", thief.access_key[0], "--with-descendants", "--yes"))
    answer = trace(server, thief)
    for line in commands_of(answer):
        run_line(server, line)
    assert commands_of(trace(server, thief)) == []
    assert not (server.folder / "hacked").exists()
    return answer


def only_records_of(server, thief, folder):
    records = exported(server, "--access-key-id", thief.access_key[0])
    file = folder / "records.jsonl"
    file.write_text("".join(json.dumps(record) + "\n" for record in records))
    return file


def works(call, **parameters):
    try:
        call(**parameters)
    except ClientError:
        return False
    return True


def encrypts(node, credentials, key):
    return works(node.client(credentials=credentials).encrypt, KeyId=key, Plaintext=b"x")


def new_key(server, *statements):
    more = {"Policy": text(*statements)} if statements else {}
    return server.client().create_key(**more)["KeyMetadata"]["Arn"]


def test_the_sessions_that_a_trust_has_let_in_end_and_the_others_stay(server, thief, stranger):
    key, colleague = new_key(server), new_user(server, allow("sts:*"))
    role = new_role(server, allow("*"))
    opened = trust([ROOT, OTHER_ROOT, role["Arn"]])
    thief.client("iam").update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=opened)
    first = keys_of(assume(server.client("sts", credentials=stranger), role))
    renewed = keys_of(assume(server.client("sts", credentials=first), role))
    honest = keys_of(assume(colleague.client("sts"), role))
    iam = server.client("iam", credentials=renewed)
    made = iam.create_access_key(UserName=colleague.name)["AccessKey"]
    foreign = statement(Principal={"AWS": OTHER_ROOT})
    kms = server.client(credentials=renewed)
    kms.put_key_policy(KeyId=key, Policy=text(statement(), foreign))
    # The thief's later policy must not give way to that of the session.
    thief.client().put_key_policy(KeyId=key, Policy=text(foreign, statement(Sid="later")))
    assert all(encrypts(server, one, key) for one in (first, renewed, honest, stranger))

    go_back(server, thief)
    assert not any(encrypts(server, one, key) for one in (first, renewed, stranger))
    assert not works(assume, client=server.client("sts", credentials=stranger), role=role)
    own = server.client("sts", credentials=(made["AccessKeyId"], made["SecretAccessKey"]))
    assert not works(own.get_caller_identity)
    assert encrypts(server, honest, key)
    assert works(server.client("sts", credentials=stranger).get_caller_identity)


def test_tags_that_were_changed_through_the_tagging_api_come_back(server, thief):
    keys = [new_key(server), new_key(server)]
    tags = [{"TagKey": "stage", "TagValue": "test"}, {"TagKey": "team", "TagValue": "shop"}]
    for key in keys:
        server.client().tag_resource(KeyId=key, Tags=tags)
    tagging = thief.client("resourcegroupstaggingapi")
    tagging.tag_resources(ResourceARNList=keys, Tags={"team": "bank", "added": "x"})
    tagging.untag_resources(ResourceARNList=keys, TagKeys=["stage"])

    def tags_of_keys():
        return [server.client().list_resource_tags(KeyId=key)["Tags"] for key in keys]

    assert tags not in tags_of_keys()
    answer = go_back(server, thief)
    assert tags_of_keys() == [tags, tags]
    assert all(step["Commands"] for step in answer["WayBack"])


def test_a_person_whom_a_condition_had_kept_out_loses_the_session(server, thief):
    key = new_key(server)
    role = new_role(server, allow("kms:*"), document=text({"Effect": "Allow"} | FOR_TOKENS))
    opened = {"Effect": "Allow"} | FOR_TOKENS
    opened["Condition"] = {"StringLike": {f"{ISSUER.name}:sub": "*?"}}
    thief.client("iam").update_assume_role_policy(
        RoleName=role["RoleName"], PolicyDocument=text(opened)
    )

    def sign_in(**claims):
        sts, token = server.client("sts"), ISSUER.token(**claims)
        return keys_of(
            sts.assume_role_with_web_identity(
                RoleArn=role["Arn"], RoleSessionName="one", WebIdentityToken=token
            )
        )

    honest, foreign = sign_in(), sign_in(sub="mallory")
    go_back(server, thief)
    assert encrypts(server, honest, key) and not encrypts(server, foreign, key)


def test_what_a_user_made_with_rights_from_the_thief_ends(server, thief):
    key, helper, role = new_key(server), new_user(server), new_role(server, allow("kms:*"))
    thief.client("iam").put_user_policy(
        UserName=helper.name, PolicyName="-x", PolicyDocument=text(allow("*"))
    )
    session = keys_of(assume(helper.client("sts"), role))
    go_back(server, thief)
    assert not encrypts(server, session, key) and not encrypts(server, helper.access_key, key)
    assert works(helper.client("sts").get_caller_identity)


def test_an_alias_returns_from_a_locked_key_whose_data_stays_readable(server, thief, stranger):
    application = new_user(server)
    used = statement(Principal={"AWS": application.arn}, Action=["kms:Encrypt", "kms:Decrypt"])
    key, alias = new_key(server, statement(), used), f"alias/{unique_name()}"
    server.client().create_alias(AliasName=alias, TargetKeyId=key)
    kms = thief.client()
    own = text(statement(Principal={"AWS": [thief.arn, OTHER_ROOT]}), used)
    trap = new_external_key(kms, Policy=own)
    import_material(kms, trap, bytes(32))
    kms.update_alias(AliasName=alias, TargetKeyId=trap["KeyId"])
    blob = application.client().encrypt(KeyId=alias, Plaintext=b"x")["CiphertextBlob"]
    kms.schedule_key_deletion(KeyId=key)

    answer = go_back(server, thief)
    assert application.client().encrypt(KeyId=alias, Plaintext=b"x")["KeyId"] == key
    assert application.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
    assert not encrypts(server, stranger, trap["Arn"])
    explained = {step["Operation"] for step in answer["WayBack"] if step["Reason"]}
    assert explained == {"CreateKey", "ImportKeyMaterial"}


def test_a_later_edit_stays_and_a_later_repair_needs_no_step(server, thief, stranger):
    key, colleague, kms = new_key(server), new_user(server), server.client()
    thief.client().put_key_policy(
        KeyId=key, Policy=text(statement(Principal={"AWS": [ROOT, OTHER_ROOT]}))
    )
    thief.client().disable_key(KeyId=key)
    kms.enable_key(KeyId=key)
    everybody = statement(Principal={"AWS": [ROOT, OTHER_ROOT, colleague.arn]})
    kms.put_key_policy(KeyId=key, Policy=text(everybody))

    [step] = go_back(server, thief)["WayBack"]
    assert (step["Operation"], step["CheckedBy"]) == ("PutKeyPolicy", "State") and step["Notes"]
    assert encrypts(server, colleague.access_key, key) and not encrypts(server, stranger, key)


def test_an_earlier_policy_returns_although_its_users_have_changed(server, thief, stranger):
    leaver, renamed, iam = new_user(server), new_user(server), iam_of(server)
    key = new_key(server, statement(Principal={"AWS": [ROOT, leaver.arn, renamed.arn]}))
    thief.client().put_key_policy(
        KeyId=key, Policy=text(statement(Principal={"AWS": [ROOT, OTHER_ROOT]}))
    )
    delete_user(iam, leaver.name)
    iam.update_user(UserName=renamed.name, NewUserName=unique_name())
    go_back(server, thief)
    assert encrypts(server, renamed.access_key, key) and not encrypts(server, stranger, key)


def test_a_strict_policy_returns_after_the_steps_that_it_would_deny(server, thief):
    owner, kms = new_user(server), thief.client()
    strict = text(statement(Principal={"AWS": [owner.arn, thief.arn]}))
    made = server.client().create_key(Policy=strict, BypassPolicyLockoutSafetyCheck=True)
    key = made["KeyMetadata"]["Arn"]
    kms.put_key_policy(KeyId=key, Policy=text(statement(Principal={"AWS": thief.arn})))
    kms.disable_key(KeyId=key)
    go_back(server, thief)
    assert encrypts(server, owner.access_key, key)
    assert not encrypts(server, server.credentials(), key)


def test_a_call_that_changed_nothing_gets_no_command(server, thief, tmp_path):
    user, iam = new_user(server), thief.client("iam")
    iam_of(server).create_group(GroupName=(group := unique_name()))
    iam.update_access_key(UserName=user.name, AccessKeyId=user.access_key[0], Status="Active")
    iam.remove_user_from_group(GroupName=group, UserName=user.name)
    assert trace(server, thief)["WayBack"] == []
    # Without the earlier records, nothing shows that these calls have changed anything.
    file = only_records_of(server, thief, tmp_path)
    done = keystead("audit", "trace", thief.access_key[0], "--file", file, "--json")
    steps = json.loads(output(done))["WayBack"]
    assert [(step["Commands"], bool(step["Reason"])) for step in steps] == [([], True)] * 2


def test_the_clients_of_kmip_are_those_from_before(server, thief):
    def kmip(key, *words):
        shell = server.shell(AWS_ACCESS_KEY_ID=key[0], AWS_SECRET_ACCESS_KEY=key[1])
        return output(keystead("kmip", *words, env=shell))

    def enrolled():
        listed = kmip(server.credentials(), "list", "--json")
        return {fingerprint for fingerprint in ("ab" * 32, "cd" * 32) if fingerprint in listed}

    kmip(server.credentials(), "enrol", "ceph", "--fingerprint", "ab" * 32)
    kmip(thief.access_key, "renew", "ceph", "--fingerprint", "cd" * 32)
    kmip(thief.access_key, "remove", "ab" * 32, "--yes")
    assert enrolled() == {"cd" * 32}
    go_back(server, thief)
    assert enrolled() == {"ab" * 32}


def test_a_destroyed_stored_key_is_restored(server, thief):
    enrolled = output(keystead("kv", "enrol", "shop", env=server.shell()))
    headers = {"X-Vault-Token": re.search(r"VAULT_TOKEN='?([^'\s]+)", enrolled)[1]}
    url = f"{server.endpoint}/v1/shop/data/1"
    assert urllib3.request("POST", url, json={"data": {"k": "v"}}, headers=headers).status == 200
    key, secret = thief.access_key
    shell = server.shell(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    destroy = ["stored-key", "destroy", "alias/kv-mount/shop", "1?version=1", "--yes"]
    output(keystead(*destroy, env=shell))
    assert urllib3.request("GET", url, headers=headers).status == 404
    go_back(server, thief)
    assert urllib3.request("GET", url, headers=headers).json()["data"]["data"] == {"k": "v"}


def test_the_changes_of_an_operator_are_reversed_or_explained(tmp_path):
    with serving(tmp_path) as server:
        server.shares, key = [], new_key(server)
        other_root = add_account(server)
        output(server.run("account", "suspend", ACCOUNT))
        output(server.run("operator", "exclude", "omar"))
        output(server.run("backup", "create", tmp_path / "stolen.backup"))
        done = server.run("audit", "trace", "--principal", f"operator:{os.getuid()}", "--json")
        answer = json.loads(output(done))
        for line in commands_of(answer):
            run_line(server, line)
        assert encrypts(server, server.credentials(), key)
        assert not works(server.client(credentials=other_root).list_keys)
        assert "omar" not in output(server.run("operator", "list-excluded"))
        assert "CreateBackup" in [step["Operation"] for step in answer["WayBack"] if step["Reason"]]


def settings_of_key(kms, key):
    grants = kms.list_grants(KeyId=key)["Grants"]
    return {
        "metadata": kms.describe_key(KeyId=key)["KeyMetadata"],
        "tags": kms.list_resource_tags(KeyId=key)["Tags"],
        "rotation": kms.get_key_rotation_status(KeyId=key).get("RotationPeriodInDays"),
        "aliases": [alias["AliasName"] for alias in kms.list_aliases(KeyId=key)["Aliases"]],
        "grants": [(one["GranteePrincipal"], one.get("Constraints")) for one in grants],
    }


def test_the_settings_of_a_key_return(server, thief, stranger):
    root, kms = server.client(), thief.client()
    tags = [{"TagKey": "team", "TagValue": "file://team"}]
    key = root.create_key(Description=HOSTILE, Tags=tags)["KeyMetadata"]["Arn"]
    root.enable_key_rotation(KeyId=key, RotationPeriodInDays=100)
    root.create_alias(AliasName=(alias := f"alias/{unique_name()}"), TargetKeyId=key)
    limits = {"Operations": ["Decrypt"], "Constraints": {"EncryptionContextSubset": {"a": HOSTILE}}}
    grant = root.create_grant(KeyId=key, GranteePrincipal=ROOT, **limits)["GrantId"]
    before = settings_of_key(root, key)

    kms.revoke_grant(KeyId=key, GrantId=grant)
    given = {"KeyId": key, "GranteePrincipal": f"arn:aws:iam::{OTHER_ACCOUNT}:user/stranger"}
    kms.create_grant(Operations=["CreateGrant", "Encrypt"], **given)
    server.client(credentials=stranger).create_grant(Operations=["Encrypt"], **given)
    kms.update_key_description(KeyId=key, Description="mine")
    kms.tag_resource(KeyId=key, Tags=[{"TagKey": n, "TagValue": "x"} for n in ("team", "-new")])
    kms.disable_key_rotation(KeyId=key)
    kms.delete_alias(AliasName=alias)
    kms.disable_key(KeyId=key)
    go_back(server, thief)
    assert settings_of_key(root, key) == before


def without_volatile(value):
    """Leaves out the ids and dates that a new entity has, and the order of lists."""
    if isinstance(value, list):
        return sorted(map(without_volatile, value), key=str)
    if not isinstance(value, dict):
        return value
    kept = (name for name in value if not name.endswith(("Id", "Date", "LastUsed", "Metadata")))
    return {name: without_volatile(value[name]) for name in kept}


def settings_of_iam(iam):
    kinds = ["User", "Group", "Role", "LocalManagedPolicy"]
    providers = iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]
    described = [
        iam.get_open_id_connect_provider(OpenIDConnectProviderArn=one["Arn"]) for one in providers
    ]
    return without_volatile([iam.get_account_authorization_details(Filter=kinds), *described])


def test_the_entities_of_iam_return(server, thief):
    root, iam = iam_of(server), thief.client("iam")
    user, role = new_user(server, allow("kms:Encrypt")), new_role(server, deny("kms:Sign"))
    managed = root.create_policy(PolicyName="shared", PolicyDocument=text(allow("kms:Verify")))
    managed, everything = managed["Policy"]["Arn"], text(allow("*"))
    spare = root.create_policy(PolicyName="spare", Path="/a/", PolicyDocument=everything)["Policy"]
    root.attach_role_policy(RoleName=role["RoleName"], PolicyArn=spare["Arn"])
    lost = root.create_open_id_connect_provider(Url="https://lost.example/a", ClientIDList=["a"])
    root.create_group(GroupName="staff")
    root.add_user_to_group(GroupName="staff", UserName=user.name)
    root.put_user_permissions_boundary(UserName=user.name, PermissionsBoundary=managed)
    before = settings_of_iam(root)

    iam.create_policy_version(PolicyArn=managed, PolicyDocument=everything, SetAsDefault=True)
    iam.delete_user_permissions_boundary(UserName=user.name)
    iam.update_user(UserName=user.name, NewUserName="renamed")
    iam.remove_user_from_group(GroupName="STAFF", UserName="Renamed")
    iam.create_user(UserName=user.name)
    iam.create_user(UserName="-h")
    own = iam.create_policy(PolicyName="own", PolicyDocument=everything)["Policy"]["Arn"]
    iam.attach_group_policy(GroupName="staff", PolicyArn=own)
    iam.create_role(RoleName="backdoor", AssumeRolePolicyDocument=trust(OTHER_ROOT))
    iam.attach_role_policy(RoleName="backdoor", PolicyArn=own)
    [inline] = iam.list_role_policies(RoleName=role["RoleName"])["PolicyNames"]
    iam.delete_role_policy(RoleName=role["RoleName"], PolicyName=inline)
    iam.detach_role_policy(RoleName=role["RoleName"], PolicyArn=spare["Arn"])
    iam.delete_policy(PolicyArn=spare["Arn"])
    iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=lost["OpenIDConnectProviderArn"])
    iam.tag_user(UserName="renamed", Tags=[{"Key": "team", "Value": "admins"}])
    iam.delete_role(RoleName=role["RoleName"])
    iam.create_open_id_connect_provider(Url="https://thief.example", ClientIDList=["a"])
    provider = FOR_TOKENS["Principal"]["Federated"]
    iam.add_client_id_to_open_id_connect_provider(
        OpenIDConnectProviderArn=provider, ClientID="file://thief"
    )
    iam.update_access_key(UserName="renamed", AccessKeyId=user.access_key[0], Status="Inactive")

    as_account = [
        "audit",
        "trace",
        thief.access_key[0],
        "--endpoint-url",
        server.endpoint,
        "--json",
    ]
    steps = json.loads(output(keystead(*as_account, env=server.shell())))["WayBack"]
    checks = {step["Operation"]: step["CheckedBy"] for step in steps}
    assert (checks["AttachGroupPolicy"], checks["CreatePolicyVersion"]) == ("State", "Trail")
    go_back(server, thief)
    assert settings_of_iam(root) == before
    assert user.client("sts").get_caller_identity()["Arn"] == user.arn


def test_a_revocation_and_a_readmission_by_the_thief_are_reversed(server, thief):
    trusted = {"Effect": "Allow"} | FOR_TOKENS
    trusted["Condition"] = {"StringLike": {f"{ISSUER.name}:sub": "p*"}}
    role = new_role(server, document=text(trusted))
    leaver, colleague = "p-leaver", "p'; touch hacked #"

    def signs_in(subject):
        return works(
            server.client("sts").assume_role_with_web_identity,
            RoleArn=role["Arn"],
            RoleSessionName="one",
            WebIdentityToken=ISSUER.token(sub=subject),
        )

    def change(key, *words):
        shell = server.shell(AWS_ACCESS_KEY_ID=key[0], AWS_SECRET_ACCESS_KEY=key[1])
        where = ["--issuer", ISSUER.url, "--endpoint-url", server.endpoint]
        output(keystead("credentials", *words, *where, env=shell))

    assert signs_in(colleague)
    change(server.credentials(), "revoke", "--subject", leaver, "--yes")
    change(thief.access_key, "readmit", "--subject", leaver)
    change(thief.access_key, "revoke", "--subject", colleague, "--yes")
    go_back(server, thief)
    assert not signs_in(leaver)
    listed = json.loads(output(server.run("credentials", "list", "--json")))
    assert [person["Subject"] for person in listed["RevokedPersons"]] == [leaver]


def test_a_file_that_lacks_the_earlier_policy_still_shuts_the_stranger_out(
    server, thief, stranger, tmp_path
):
    key = new_key(server)
    opened = text(statement(), statement(Principal={"AWS": OTHER_ROOT}))
    thief.client().put_key_policy(KeyId=key, Policy=opened)
    file = only_records_of(server, thief, tmp_path)
    printed = output(keystead("audit", "trace", thief.access_key[0], "--file", file))
    assert "not checked" in printed and "lacks the earlier value" in printed
    [line] = [line for line in printed.splitlines() if line.startswith("aws ")]
    run_line(server, line)
    assert encrypts(server, server.credentials(), key) and not encrypts(server, stranger, key)


def test_a_replica_that_names_only_the_thief_is_disabled():
    with regions.connected(size=1) as both:
        here, there = (cluster.nodes[0] for cluster in both.clusters)
        add_shares(there)
        thief, (kms, far) = new_user(here, allow("*")), both.clients()
        key = kms.create_key(MultiRegion=True)["KeyMetadata"]["KeyId"]
        replica = thief.client().replicate_key(
            KeyId=key,
            ReplicaRegion=OTHER_REGION,
            Policy=text(statement(Principal={"AWS": OTHER_ROOT})),
            BypassPolicyLockoutSafetyCheck=True,
        )["ReplicaKeyMetadata"]["Arn"]
        foreign = there.client(region=OTHER_REGION, account=OTHER_ACCOUNT)
        regions.await_state(foreign, replica, "Enabled")
        assert not works(far.disable_key, KeyId=key)

        for line in commands_of(trace(here, thief)):
            assert line.endswith(f"--region {OTHER_REGION}")
            run_line(there, line)
        assert regions.described(far, key)["KeyState"] == "Disabled"
        assert not works(foreign.enable_key, KeyId=replica)
        assert works(kms.encrypt, KeyId=key, Plaintext=b"x")
        by_name = json.loads(here.done("audit", "trace", "--principal", thief.name, "--json"))
        expected = f"keystead audit trace --principal={thief.name} --region {OTHER_REGION}"
        assert by_name["TraceNext"] == [expected]


def test_a_primary_that_the_thief_has_moved_returns():
    with regions.connected(size=1) as both:
        here, there = (cluster.nodes[0] for cluster in both.clusters)
        there.shares, thief, clients = [], new_user(here, allow("*")), both.clients()
        key = regions.replicated(*clients, OTHER_REGION)
        thief.client().update_primary_region(KeyId=key, PrimaryRegion=OTHER_REGION)
        regions.await_agreement(clients, [key])
        [line] = commands_of(trace(here, thief))
        run_line(there, line)
        regions.await_agreement(clients, [key])
        assert regions.relatives(clients[0], key)[0] == "PRIMARY"
        assert commands_of(trace(here, thief)) == []

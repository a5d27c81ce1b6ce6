"""For profiles as people write them, `keystead` chooses the identity and Region that boto3 does.

Both create a key. The audit record of that call names the caller and the Region.
"""

import json
import os
import subprocess
import types
from unittest import mock

import boto3
import pytest
from botocore.exceptions import BotoCoreError, ClientError
from support.node import ACCOUNT, OTHER_REGION, REGION, binary, clean_environment
from support.oidc import Site
from support.people import new_user, unique_name
from support.policies import allow

pytestmark = pytest.mark.dev("one endpoint serves two Regions")

HERE, THERE = f"region = {REGION}\n", f"region = {OTHER_REGION}\n"
ANN, BOB = (
    f"aws_access_key_id = {{{who}[0]}}\naws_secret_access_key = {{{who}[1]}}\n"
    for who in ("ann", "bob")
)
# This key works in both Regions.
ROOT = ANN.replace("ann", "root")
BOBS_VARIABLES = {"AWS_ACCESS_KEY_ID": "{bob[0]}", "AWS_SECRET_ACCESS_KEY": "{bob[1]}"}
P, DEFAULT = f"[profile p]\n{HERE}", f"[default]\n{HERE}"
ROLE = "role_arn = {role}\nrole_session_name = work\n"
OF_ANN, WITH_ANN = f"{ROLE}source_profile = ann\n", f"[ann]\n{ANN}"
GUARDED = "role_arn = {guarded}\nrole_session_name = far\nsource_profile = q\n"
PROCESS = "credential_process = cat '{home}/of bob.json'\n"
SERVICES = "[services s]\nkms =\n  endpoint_url = {url}\nsts =\n  endpoint_url = {url}\n"
NO_URL = {"AWS_ENDPOINT_URL": None}


def case(config, credentials="", profile="p", region=None, **variables):
    options = {"profile": profile, "region": region}
    files = {"config": config, "credentials": credentials}
    return types.SimpleNamespace(files=files, options=options, variables=variables)


CASES = {
    "aws configure": case(f"[default]\n{THERE}output = json", f"[default]\n{ROOT}", None),
    "named": case(f"[default]\n{THERE}{P}", f"[default]\n{ROOT}[p]\n{ANN}"),
    "default with a prefix": case(f"[profile default]\n{THERE}{ROOT}", profile=None),
    "AWS_PROFILE": case(DEFAULT + BOB + P + ANN, profile=None, AWS_PROFILE="p"),
    "AWS_DEFAULT_PROFILE": case(DEFAULT + BOB + P + ANN, profile=None, AWS_DEFAULT_PROFILE="p"),
    "option before AWS_PROFILE": case(DEFAULT + BOB + P + ANN, AWS_PROFILE="default"),
    "option before keys in variables": case(P + ANN, **BOBS_VARIABLES),
    "variables before AWS_PROFILE": case(P + ANN, profile=None, AWS_PROFILE="p", **BOBS_VARIABLES),
    "keys in both files": case(P + BOB, f"[p]\n{ANN}"),
    "Region in both files": case(P, f"[p]\n{THERE}{ROOT}"),
    "Region in a variable": case(P + ROOT, AWS_DEFAULT_REGION=OTHER_REGION),
    "Region as an option": case(P + ROOT, region=OTHER_REGION, AWS_DEFAULT_REGION=REGION),
    "session": case(P + ANN.replace("ann", "session") + "aws_session_token = {session[2]}"),
    "role": case(f"{P}{OF_ANN}duration_seconds = 900", WITH_ANN),
    "duration with a unit": case(f"{P}{OF_ANN}duration_seconds = 1h", WITH_ANN),
    "role in credentials": case(P, f"{WITH_ANN}[p]\n{OF_ANN}"),
    "role beside keys": case(P + OF_ANN + BOB, WITH_ANN),
    "own source": case(f"{P}{ROLE}source_profile = p", f"[p]\n{ANN}"),
    "chain": case(f"{P}{GUARDED}external_id = a:b=c\n[profile q]\n{OF_ANN}", WITH_ANN),
    "role of variables": case(f"{P}{ROLE}credential_source = Environment", **BOBS_VARIABLES),
    "role of a process": case(f"{P}{OF_ANN}[profile ann]\n{PROCESS}"),
    "process before config": case(P + ANN + PROCESS),
    "process after credentials": case(P + PROCESS, f"[p]\n{ANN}"),
    "Windows": case(f"[profile p]\n{THERE}{ROOT}".replace("\n", "\r\n")),
    "by hand": case(f"; x\n[profile  p] # mine\n#{HERE}\tRegion:{OTHER_REGION} \n\n{ROOT}"),
    "quoted name": case(f'[profile "my work"]\n{HERE}', f"[my work]\n{ANN}", "my work"),
    "nested settings": case(f"[profile p]\ns3 =\n  {HERE}{THERE}{ROOT}"),
    "other file": case("", f"[profile p]\n{THERE}{ROOT}", AWS_CONFIG_FILE="~/.aws/credentials"),
    "endpoint": case(f"{P}{OF_ANN}endpoint_url = {{url}}", WITH_ANN, **NO_URL),
    "services": case(f"{P}{OF_ANN}services = s\n{SERVICES}", WITH_ANN, **NO_URL),
    "process on several lines": case(P + PROCESS.replace("cat ", "env\n  a=b\n\n# c\n\tcat\n ")),
    "inherited role": case(f"{P}{BOB}[DEFAULT]\n{OF_ANN}", WITH_ANN),
    "variables in a path": case(P + ANN, AWS_CONFIG_FILE="$HOME/.${{TOOL}}/config", TOOL="aws"),
}
MISTAKES = {
    "nor [profile p]": case(f"{DEFAULT}{BOB}[p]\n{ANN}"),
    "nor [profile ann]": case(P + OF_ANN),
    "has no access key": case(DEFAULT + BOB + P),
    "aws_secret_access_key is missing": case(P + "aws_access_key_id = {ann[0]}"),
    "leads back to profile p": case(f"{P}{OF_ANN}[profile ann]\n{ROLE}source_profile = p"),
    "needs either source_profile": case(P + ROLE),
    "role of profile p: AccessDenied": case(f"{P}{GUARDED}[profile q]\n{OF_ANN}", WITH_ANN),
    "false failed": case(P + ANN + "credential_process = false"),
    "no JSON of Version 1": case(P + "credential_process = echo {{}}"),
    "region is given twice": case(P + THERE + ROOT),
    "aws_access_key_id is given twice": case(P, f"[p]\n{ANN}{BOB}"),
    "source_profile is given twice": case(f"{P}{OF_ANN}source_profile = bob", WITH_ANN),
    "credential_process is given twice": case(f"{P}{PROCESS}credential_process = false"),
    "role_arn differs between two sections": case(P + OF_ANN + P + BOB, WITH_ANN),
    "role_arn goes on in an": case(P + OF_ANN.replace("\n", "\n  -reader\n", 1), WITH_ANN),
    "signs in at AWS, by sso_role_name": case(P + "sso_role_name = admin"),
    "credential_process goes on in": case(f"{P}{PROCESS}  output = json\n  --role reader"),
}
# Release 0.4.0 worked with these. Each is listed under its warning.
UNTIDY = {
    "web_identity_token_file in line 5 of the config": case(f"{P}{BOB}web_identity_token_file=x"),
    "services in line 3 of the config": case(f"{P}services=s\n{BOB}endpoint_url={{url}}", **NO_URL),
    "credential_process in line 2 of": case(f"[profile p]\n{PROCESS}  region={REGION}\n  output=a"),
    "region in line 2 of the config": case(f"[DEFAULT]\n{THERE}[profile p]\n{BOB}"),
    "region in line 3 of the credentials": case(P, f"\n[DEFAULT]\n{THERE}[p]\n{BOB}"),
    "endpoint_url in line 2 of the credentials": case(
        P + "endpoint_url = {url}", f"[DEFAULT]\nendpoint_url = no URL\n[p]\n{BOB}", **NO_URL
    ),
}


def new_role(node, principal, **more):
    iam, name = node.client("iam"), unique_name()
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": principal}}
    document = json.dumps({"Version": "2012-10-17", "Statement": trust | more})
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=document)["Role"]
    iam.attach_role_policy(RoleName=name, PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")
    return role["Arn"]


@pytest.fixture(scope="module")
def values(node):
    ann, bob = new_user(node, allow("*")), new_user(node, allow("*"))
    role = new_role(node, ACCOUNT)
    session = ann.client("sts").assume_role(RoleArn=role, RoleSessionName="saved")["Credentials"]
    return {
        "url": node.endpoint,
        "root": node.credentials(ACCOUNT),
        "ann": ann.access_key,
        "bob": bob.access_key,
        "session": [session[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")],
        "role": role,
        "guarded": new_role(node, role, Condition={"StringEquals": {"sts:ExternalId": "a:b=c"}}),
    }


class Home:
    def __init__(self, folder, values, given):
        values = values | {"home": folder}
        (folder / ".aws").mkdir()
        for name, text in given.files.items():
            (folder / ".aws" / name).write_text(text.format(**values))
        bob = {"Version": 1, "AccessKeyId": values["bob"][0], "SecretAccessKey": values["bob"][1]}
        (folder / "of bob.json").write_text(json.dumps(bob))
        variables = {"HOME": "{home}", "AWS_ENDPOINT_URL": "{url}"} | given.variables
        self.options, self.variables = given.options, clean_environment()
        del self.variables["AWS_CONFIG_FILE"], self.variables["AWS_SHARED_CREDENTIALS_FILE"]
        self.variables |= {name: text.format(**values) for name, text in variables.items() if text}

    def run(self, *words, stdin=b""):
        options = [f"--{name}={value}" for name, value in self.options.items() if value]
        how = {"env": self.variables, "input": stdin, "capture_output": True, "timeout": 60}
        return subprocess.run([binary(), *words, *options], **how, check=False)

    def output(self, *words, **how):
        done = self.run(*words, **how)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def key_of_keystead(self):
        return json.loads(self.output("key", "create", "--output=json"))["Arn"]

    def key_of_boto3(self):
        with mock.patch.dict(os.environ, self.variables, clear=True):
            session = boto3.Session(**{f"{name}_name": one for name, one in self.options.items()})
            return session.client("kms").create_key()["KeyMetadata"]["Arn"]


def creator(node, key):
    trail = node.client("cloudtrail", region=key.split(":")[3])
    wanted = [{"AttributeKey": "ResourceName", "AttributeValue": key}]
    # A node that has dropped old records adds an event about that gap.
    found = trail.lookup_events(LookupAttributes=wanted)["Events"]
    [event] = [one for one in found if one["EventName"] != "AuditRecordsMissing"]
    record = json.loads(event["CloudTrailEvent"])
    source = record.get("additionalEventData", {}).get("keysteadSourceAccessKey")
    return record["awsRegion"], record["userIdentity"]["arn"], source


@pytest.mark.parametrize("name", CASES)
def test_the_same_identity_and_region(node, values, tmp_path, name):
    home = Home(tmp_path, values, CASES[name])
    assert creator(node, home.key_of_keystead()) == creator(node, home.key_of_boto3())


@pytest.mark.parametrize("cause", MISTAKES)
def test_a_mistake_fails_with_both(values, tmp_path, cause):
    home = Home(tmp_path, values, MISTAKES[cause])
    with pytest.raises((BotoCoreError, ClientError)):
        home.key_of_boto3()
    done = home.run("key", "create")
    assert done.returncode != 0
    assert cause in done.stderr.decode()


@pytest.mark.parametrize("warning", UNTIDY)
def test_an_untidy_profile_works_with_a_warning(values, tmp_path, warning):
    done = Home(tmp_path, values, UNTIDY[warning]).run("key", "create", "--output=json")
    assert done.returncode == 0 and warning in done.stderr.decode(), done.stderr
    assert f":{REGION}:" in json.loads(done.stdout)["Arn"]


def test_misspelt_services_send_no_data_to_another_service(values, tmp_path):
    config = f"{P}{BOB}services = s\nendpoint_url = http://127.0.0.1:{Site().port}"
    done = Home(tmp_path, values, case(config, **NO_URL)).run("key", "create")
    assert done.returncode == 1 and b"use endpoint_url instead of services" in done.stderr


def test_other_commands_take_the_profile(values, tmp_path):
    home = Home(tmp_path, values, CASES["endpoint"])
    key = home.key_of_keystead()
    encrypted = home.output("encrypt", "--key", key, stdin=b"secret")
    assert home.output("decrypt", stdin=encrypted) == b"secret"
    assert b"GenerateDataKey" in home.output("audit", "search", "--key-id", key)
    assert home.output("token")
    assert home.output("bench", "--key", key, "--seconds=1", "--rate=5", "--connections=1")


def test_errors_name_the_cause_and_no_token(values, tmp_path):
    pasted = f"[profile web]\n{ROLE}web_identity_token_file = eyJhbGc.secret"
    home = Home(tmp_path, values, case(f"[profile p]\nregion = ap-south-1\n{ROOT}{pasted}"))
    assert b"The Region is ap-south-1" in home.run("key", "list").stderr
    assert b"folder in --profile" in home.run("key", "withdraw", "--key-id=1").stderr
    home.options["profile"] = "web"
    said = home.run("key", "list").stderr
    assert b"is a token" in said and b"secret" not in said


def test_an_endpoint_in_a_variable_comes_before_the_profiles(values, tmp_path):
    config = f"{P}{ANN}services = s\n[services s]\nsts =\n  endpoint_url = no such URL"
    home = Home(tmp_path, values, case(config, AWS_ENDPOINT_URL_KMS="{url}", **NO_URL))
    assert home.output("token")

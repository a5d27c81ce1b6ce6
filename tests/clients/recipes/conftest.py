"""A production node with a private CA, set up as the page says; and a shell for each recipe."""

import json
import os
import pathlib
import re

import boto3
import pytest
from clients.recipes.recipes import Recipe
from clients.recipes.shell import Shell
from support.pages import blocks

CONFIGURATION = """
region = "eu-central-1"
data_dir = "data"
listen.clients = "127.0.0.1:9470"
tls = { certificate = "tls.crt", key = "tls.key" }
seal.path = "seal.key"
audit.path = "audit.json"
"""
# No client looks for credentials, updates, modules or trust roots outside.
OFFLINE = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "CHECKPOINT_DISABLE": "1",
    "GOPROXY": "off",
    "GOTOOLCHAIN": "local",
    "SOPS_DISABLE_VERSION_CHECK": "true",
    "TUF_MIRROR": "https://127.0.0.1:1",
}
INSTALLERS = {"JS": "npm", "SMALL": "micromamba", "LARGE": "micromamba", "JAVA": "mvn", "GO": "go"}


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    result = yield
    if recipe := item.funcargs.get("recipe"):
        assert recipe.left == [], "the test did not run these blocks"
    return result


class Administrator:
    """Changes the key and the permissions of the user `app`."""

    def __init__(self, environment):
        self.environment = environment
        self.kms, self.iam = (
            boto3.client(
                service,
                endpoint_url=environment["AWS_ENDPOINT_URL_KMS"],
                region_name=environment["AWS_REGION"],
                verify=environment["AWS_CA_BUNDLE"],
                aws_access_key_id=environment["AWS_ACCESS_KEY_ID"],
                aws_secret_access_key=environment["AWS_SECRET_ACCESS_KEY"],
            )
            for service in ("kms", "iam")
        )
        self.key = self.kms.describe_key(KeyId="alias/app")["KeyMetadata"]["Arn"]

    def allow(self, actions):
        """Narrows the user's policy for its own key, and the key policy of the signing key."""
        name = {"UserName": "app", "PolicyName": "use-keys"}
        policy = self.iam.get_user_policy(**name)["PolicyDocument"]
        # A statement needs an action, and kms:Verify does nothing with a symmetric key.
        own = actions - {"kms:Sign", "kms:GetPublicKey"} or {"kms:Verify"}
        policy["Statement"][0]["Action"] = sorted(own)
        self.iam.put_user_policy(**name, PolicyDocument=json.dumps(policy))
        signing = self.environment["SIGNING_ARN"]
        policy = json.loads(self.kms.get_key_policy(KeyId=signing)["Policy"])
        policy["Statement"][1]["Action"] = sorted(actions)
        self.kms.put_key_policy(KeyId=signing, Policy=json.dumps(policy))

    def disable_key(self):
        self.kms.disable_key(KeyId=self.key)


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    """A shell beside a running node, with the access key of the root."""
    routes = pathlib.Path("/proc/net/route").read_text().splitlines()[1:]
    assert not routes, "these tests need a network of their own, which the script `within` makes"
    folder = tmp_path_factory.mktemp("node")
    (folder / "keystead").symlink_to(os.environ["KEYSTEAD_BIN"])
    (folder / "keystead.toml").write_text(CONFIGURATION)
    shell = Shell(folder, OFFLINE | {"HOME": str(folder), "PATH": f"{folder}:{os.environ['PATH']}"})
    shell.run(*blocks("docs/operate/certificates.md")["Create a CA"])
    printed = shell.run("keystead cluster init --config keystead.toml --account 111122223333")
    shell.environment |= re.findall(r"(AWS_\w*ACCESS_KEY\w*)='(\S+)'", printed)
    ready = "curl --fail http://127.0.0.1:9472/readyz"
    with shell.serving("keystead server --config keystead.toml", ready):
        yield shell


@pytest.fixture(scope="session")
def administrator(node):
    """Follows "Set up", after which the node's shell is that of the user `app`."""
    setup = Recipe("Set up", node)
    setup.works()
    setup.works()
    setup.works()
    administrator = Administrator(dict(node.environment))
    setup.works()
    assert setup.left == []
    return administrator


@pytest.fixture
def shell(node, administrator, tmp_path):
    return Shell(tmp_path, node.environment | {"HOME": str(tmp_path), "TF_CLI_ARGS": "-no-color"})


@pytest.fixture
def recipe(request, administrator, shell):
    """The test's recipe, for a user who has only the permissions that it names."""
    recipe = Recipe(*request.node.get_closest_marker("recipe").args, shell)
    administrator.kms.enable_key(KeyId=administrator.key)
    if recipe.permissions:
        administrator.allow(recipe.permissions)
    return recipe


@pytest.fixture
def installed(shell):
    """Gives the folder of a group of clients, and puts its programs on the path."""

    def folder(group):
        if not (path := os.environ.get(f"CLIENTS_{group}")):
            pytest.skip(f"{INSTALLERS[group]} is missing, which installs this client")
        shell.environment["PATH"] = f"{path}/bin:{shell.environment['PATH']}"
        return pathlib.Path(path)

    return folder

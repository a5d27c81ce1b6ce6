"""Each recipe works as the page says, and fails once with the message that the page shows."""

import json
import os
import pathlib
import shutil

import pytest
from clients.recipes.recipes import Recipe
from clients.recipes.shell import WAIT_SECONDS, Shell, wait_until

HEALTH = "http://127.0.0.1:8200/v1/sys/health"
UNTIL_UNSEALED = f"curl --fail --retry {WAIT_SECONDS} --retry-delay 1 {HEALTH}"
S3_ANSWERS = "curl --silent http://127.0.0.1:8333"


@pytest.fixture
def java(shell, installed):
    (shell.folder / "lib").symlink_to(installed("JAVA"))


@pytest.fixture
def trust_store(shell, java):
    Recipe("Java v2", shell).works()


@pytest.fixture
def go(shell, installed):
    shell.environment |= {"GOMODCACHE": str(installed("GO")), "GOCACHE": os.environ["GOCACHE"]}
    shell.environment["CGO_ENABLED"] = "0"
    shell.run("go telemetry off")
    shutil.copytree(pathlib.Path(__file__).with_name("go"), shell.folder, dirs_exist_ok=True)


def rotate(administrator):
    def material():
        key = administrator.kms.describe_key(KeyId=administrator.key)
        return key["KeyMetadata"]["CurrentKeyMaterialId"]

    old = material()
    administrator.kms.rotate_key_on_demand(KeyId=administrator.key)
    wait_until(lambda: material() != old, lambda: "the key was not rotated")


def unseals_itself(program, recipe, administrator, logs_failure):
    """A secret outlasts a restart, a rotation and a disabled key."""
    shell, server = recipe.shell, recipe.next().text
    with shell.serving(server, f"curl --silent {HEALTH}"):
        recipe.works()
        token = json.loads((shell.folder / "init.json").read_text())["root_token"]
        shell.environment[f"{program.upper()}_TOKEN"] = token
        shell.run(UNTIL_UNSEALED)
        shell.run(f"{program} write cubbyhole/first text=hello")
    rotate(administrator)
    with shell.serving(server, f"curl --fail {HEALTH}"):
        recipe.works()
        administrator.disable_key()
        assert shell.run(f"{program} read -field=text cubbyhole/first") == "hello"
    with shell.serving(server, f"curl --silent {HEALTH}"):
        logs_failure()
        assert json.loads(shell.run(f"curl --silent {HEALTH}"))["sealed"]
        administrator.kms.enable_key(KeyId=administrator.key)
        shell.run(UNTIL_UNSEALED)


def assert_no_plaintext(folder, pattern):
    stored = b"".join(path.read_bytes() for path in folder.glob(pattern))
    assert stored
    assert b"hello" not in stored


@pytest.mark.recipe("OpenBao")
def test_openbao(recipe, administrator):
    unseals_itself("bao", recipe, administrator, recipe.logs)


@pytest.mark.long
@pytest.mark.recipe("Vault")
def test_vault(recipe, administrator, installed, shell):
    installed("LARGE")
    like_openbao = Recipe("OpenBao", shell)
    like_openbao.replace("bao ", "vault ")
    like_openbao.replace("BAO_ADDR", "VAULT_ADDR")
    unseals_itself("vault", like_openbao, administrator, recipe.logs)


@pytest.mark.recipe("SOPS")
def test_sops(recipe, administrator, installed, shell):
    installed("SMALL")
    recipe.works()
    assert_no_plaintext(shell.folder, "secrets.yaml")
    administrator.allow(recipe.permissions - {"kms:Decrypt"})
    recipe.fails()


@pytest.mark.recipe("AWS CLI")
def test_aws_cli(recipe):
    recipe.works()
    recipe.fails()


@pytest.mark.recipe("cosign")
def test_cosign(recipe, installed):
    installed("SMALL")
    recipe.works()
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("SeaweedFS")
def test_seaweedfs(recipe, administrator, installed, shell):
    installed("LARGE")
    with shell.serving(recipe.next().text, S3_ANSWERS):
        _, refusal = shell.attempt("aws s3 ls --endpoint-url http://127.0.0.1:8333")
        assert "InvalidAccessKeyId" in refusal, "the access key for Keystead opens the buckets"
        recipe.works()
        assert_no_plaintext(shell.folder, "data/reports*.dat")
        administrator.disable_key()
        recipe.fails()
        recipe.logs()


@pytest.mark.long
@pytest.mark.recipe("Terraform")
def test_terraform(recipe, administrator, installed, shell):
    shell.environment["TF_CLI_ARGS_init"] = f"-plugin-dir={installed('LARGE')}/plugins"
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        shell.environment[name] = administrator.environment[name]
    recipe.works()
    key = administrator.kms.describe_key(KeyId="alias/orders")["KeyMetadata"]["Arn"]
    assert administrator.kms.get_key_rotation_status(KeyId=key)["KeyRotationEnabled"]
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("OpenTofu")
def test_opentofu(recipe, administrator, installed, shell):
    installed("LARGE")
    recipe.works()
    assert_no_plaintext(shell.folder, "terraform.tfstate")
    administrator.disable_key()
    recipe.fails()


@pytest.mark.recipe("boto3")
def test_boto3(recipe):
    recipe.works()
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("Java v2")
def test_java_v2(recipe, java):
    recipe.works()
    recipe.works()
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("Java v1")
def test_java_v1(recipe, administrator, trust_store):
    recipe.works()
    administrator.disable_key()
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("Go v2")
def test_go_v2(recipe, go):
    recipe.works()
    recipe.fails()


@pytest.mark.recipe("JavaScript")
def test_javascript(recipe, installed, shell):
    (shell.folder / "node_modules").symlink_to(installed("JS") / "node_modules")
    recipe.works()
    recipe.fails()


@pytest.mark.recipe("AWS Encryption SDK")
def test_encryption_sdk(recipe):
    recipe.works()
    recipe.fails()


@pytest.mark.recipe("Tink")
def test_tink(recipe, administrator):
    recipe.works()
    administrator.allow(recipe.permissions - {"kms:Decrypt"})
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("Smallstep")
def test_smallstep(recipe, administrator, go):
    recipe.works()
    administrator.allow(recipe.permissions - {"kms:Sign"})
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("gocloud")
def test_gocloud(recipe, administrator, go):
    recipe.works()
    administrator.disable_key()
    recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("S3 encryption client")
def test_s3_encryption_client(recipe, administrator, installed, shell):
    installed("LARGE")
    store = Recipe("SeaweedFS", Shell(shell.folder, shell.environment))
    with store.shell.serving(store.next().text, S3_ANSWERS):
        store.works()
        recipe.works()
        assert_no_plaintext(shell.folder, "data/reports*.dat")
        administrator.allow(recipe.permissions - {"kms:Decrypt"})
        recipe.fails()


@pytest.mark.long
@pytest.mark.recipe("Database Encryption SDK")
def test_database_encryption_sdk(recipe, administrator, trust_store):
    recipe.works()
    administrator.disable_key()
    recipe.fails()

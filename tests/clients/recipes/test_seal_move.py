"""Vault and OpenBao move their seal from AWS KMS, for which moto's server stands, to Keystead."""

import contextlib
import json
import os
import re
import shutil

import boto3
import pytest
from clients.recipes.shell import Shell, wait_until

MOTO = "https://localhost:4566"
OLD_REGION = "us-west-2"
OLD_KEY = 'kms_key_id = "alias/vault"'
OLD_KEY_AT_MOTO = f'{OLD_KEY}\n  endpoint = "{MOTO}"'
OLD_SEAL = f'seal "awskms" {{\n  region = "{OLD_REGION}"\n  {OLD_KEY_AT_MOTO}\n}}\n'
ADDRESS = "http://127.0.0.1:8200"
ANSWERS = f"curl --silent {ADDRESS}/v1/sys/health"
IS_ACTIVE = f"curl --fail {ADDRESS}/v1/sys/health"
SERVER = f"""
storage "raft" {{
  path                   = "data"
  performance_multiplier = 1
}}
listener "tcp" {{
  address     = "127.0.0.1:8200"
  tls_disable = true
}}
api_addr      = "{ADDRESS}"
cluster_addr  = "http://127.0.0.1:8201"
disable_mlock = true
"""
MAKE_CERTIFICATE = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=moto \
  -addext subjectAltName=DNS:localhost -keyout moto.key -out moto.pem
"""
USE_KMS = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "kms:*", "Resource": "*"}],
}


class OldKms:
    """moto's server, with a CA of its own. It checks signatures, so it refuses Keystead's user."""

    def __init__(self, folder, environment):
        folder.mkdir()
        self.certificate = folder / "moto.pem"
        # These are the calls of `create_user_and_key`.
        self.shell = Shell(folder, environment | {"INITIAL_NO_AUTH_ACTION_COUNT": "5"})
        self.shell.run(MAKE_CERTIFICATE)

    def running(self):
        server = f"{os.environ['CLIENTS_MOTO']} -p 4566 --ssl-cert moto.pem --ssl-key moto.key"
        return self.shell.serving(server, f"curl --fail --cacert moto.pem {MOTO}/moto-api/")

    def create_user_and_key(self):
        """Returns the text of the user's ~/.aws/credentials."""
        session = boto3.Session("setup", "setup", region_name=OLD_REGION)
        iam = session.client("iam", endpoint_url=MOTO, verify=str(self.certificate))
        kms = session.client("kms", endpoint_url=MOTO, verify=str(self.certificate))
        key_id = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName="alias/vault", TargetKeyId=key_id)
        iam.create_user(UserName="vault")
        iam.put_user_policy(UserName="vault", PolicyName="kms", PolicyDocument=json.dumps(USE_KMS))
        key = iam.create_access_key(UserName="vault")["AccessKey"]
        return (
            f"[default]\naws_access_key_id = {key['AccessKeyId']}\n"
            f"aws_secret_access_key = {key['SecretAccessKey']}\n"
        )


class Server:
    """Vault or OpenBao, with its files in the folder of a shell."""

    def __init__(self, program, shell, old_kms):
        self.program = program
        self.shell = shell
        self.old_kms = old_kms
        self.seal = shell.folder / "seal.hcl"
        shell.environment["VAULT_ADDR"] = ADDRESS
        (shell.folder / "server.hcl").write_text(SERVER)

    def run(self, arguments):
        return self.shell.run(f"{self.program} {arguments}")

    def wait_until_active(self):
        wait_until(lambda: self.shell.attempt(IS_ACTIVE)[0] == 0, self.shell.log.read_text)

    def wait_for_log(self, text):
        wait_until(lambda: text in self.shell.log.read_text(), self.shell.log.read_text)

    def is_sealed(self):
        return json.loads(self.shell.run(ANSWERS))["sealed"]

    def secret(self):
        return self.run("read -field=text secret/first")

    def restore(self, arguments):
        """Restores a snapshot, which the server does in the background."""
        self.run("write secret/first text=newer")
        self.run(f"operator raft snapshot restore {arguments}")
        self.wait_for_old_secret()

    def wait_for_old_secret(self):
        read = f"{self.program} read -field=text secret/first"
        wait_until(lambda: self.shell.attempt(read) == (0, "hello"), self.shell.log.read_text)

    @contextlib.contextmanager
    def new_with_old_seal(self):
        """Runs an empty server that knows nothing of Keystead. Gives what `init` prints."""
        data = self.shell.folder / "data"
        shutil.rmtree(data, ignore_errors=True)
        data.mkdir()
        self.seal.write_text(OLD_SEAL)
        command = f"""
            unset "${{!AWS_@}}"
            export AWS_EC2_METADATA_DISABLED=true AWS_CA_BUNDLE={self.old_kms.certificate}
            {self.program} server -config=server.hcl -config=seal.hcl
        """
        with self.shell.serving(command, ANSWERS):
            self.run("operator init -format=json >init.json")
            created = json.loads((self.shell.folder / "init.json").read_text())
            self.use_token_of(created)
            self.wait_until_active()
            yield created

    def use_token_of(self, created):
        self.shell.environment["VAULT_TOKEN"] = created["root_token"]

    def unseal(self, command, recovery_keys):
        """Types each key at the command's prompt. Only the last one unseals the server."""
        for key in recovery_keys:
            assert self.is_sealed()
            self.shell.run(f"echo {key} | script --quiet --return --command '{command}' /dev/null")
        self.wait_until_active()


def adapt(recipe, program, old_kms):
    """Fills in the access key, and points the old seal and the system's CAs at moto."""
    recipe.replace("vault ", f"{program} ")
    recipe.replace(OLD_KEY, OLD_KEY_AT_MOTO)
    recipe.replace("/etc/ssl/certs/ca-certificates.crt", str(old_kms.certificate))
    for name in "ACCESS_KEY_ID", "SECRET_ACCESS_KEY":
        recipe.replace(f'"{name}"', json.dumps(recipe.shell.environment[f"AWS_{name}"]))


def check_that_the_old_seal_opens_the_old_snapshot(server, original):
    with server.new_with_old_seal():
        server.run("operator raft snapshot restore before.snap")
        server.use_token_of(original)
        server.wait_for_old_secret()


@pytest.mark.long
@pytest.mark.recipe("Move a seal from AWS KMS")
@pytest.mark.parametrize("program", ["vault", "bao"])
def test_seal_move(program, recipe, administrator, installed, shell):
    if program == "vault":
        installed("LARGE")
    old_kms = OldKms(shell.folder / "moto", shell.environment)
    server = Server(program, shell, old_kms)
    adapt(recipe, program, old_kms)

    with old_kms.running():
        (shell.folder / ".aws").mkdir()
        (shell.folder / ".aws/credentials").write_text(old_kms.create_user_and_key())
        with server.new_with_old_seal() as original:
            server.run("secrets enable -path=secret kv")
            server.run("write secret/first text=hello")
            recipe.works()
        recovery_keys = original["recovery_keys_b64"]
        start = recipe.next().text
        with shell.serving(start, ANSWERS):
            server.unseal(recipe.next().text.strip(), recovery_keys[:3])
            recipe.logs()
        # A second server opens the old snapshot, while the moved one is stopped.
        other = Shell(shell.folder / "other", shell.environment)
        other.folder.mkdir()
        shutil.copy(shell.folder / "before.snap", other.folder)
        check_that_the_old_seal_opens_the_old_snapshot(Server(program, other, old_kms), original)

    server.seal.write_text(re.sub(r"\A.*?}\n", "", server.seal.read_text(), flags=re.DOTALL))
    with shell.serving(start, IS_ACTIVE):
        assert server.secret() == "hello"
        server.run("operator seal")
        server.unseal(f"{program} operator unseal", recovery_keys[2:])
        recipe.works()
        recipe.fails()
        assert server.secret() == "hello"

    # It is Keystead's key that unseals the server.
    administrator.disable_key()
    with shell.serving(start, ANSWERS):
        server.wait_for_log("DisabledException")
        assert server.is_sealed()
        administrator.kms.enable_key(KeyId=administrator.key)
        server.wait_until_active()
        server.restore("after.snap")
        server.restore("-force before.snap")

    # The forced snapshot has worked only because the server had its root key in memory.
    with shell.serving(start, ANSWERS):
        server.wait_for_log("InvalidCiphertextException")
        assert server.is_sealed()

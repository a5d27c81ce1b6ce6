"""Seals whose keys something else keeps, which a node asks by itself: a PKCS#11 token, for which SoftHSM
stands, or another KMS, for which another region does."""

import contextlib
import json
import os
import pathlib
import secrets
import shutil
import subprocess

import pytest
from support.cluster import running
from support.node import ACCOUNT, OTHER_REGION
from support.sealing import (
    PASSPHRASE,
    add,
    away,
    seal_file,
    seal_status,
    seals,
    start_sealed,
    unformed,
    unseal,
)

MODULE = pathlib.Path("/usr/lib/softhsm/libsofthsm2.so")
LABEL, PIN, OTHER_PIN = "keystead", "1234", "5678"
KEY, OTHER_KEY = "seal", "of another cluster"


class Token:
    kind = "pkcs11"

    def __init__(self, folder):
        self.folder, self.pin = folder / "tokens", folder / "pin"
        self.folder.mkdir()
        configuration = folder / "softhsm2.conf"
        configuration.write_text(f"directories.tokendir = {self.folder}\nlog.level = ERROR\n")
        self.environment = {"SOFTHSM2_CONF": str(configuration)}
        self.settings = {
            "pkcs11_module": str(MODULE),
            "pkcs11_token": LABEL,
            "pkcs11_key": KEY,
            "pkcs11_pin_file": str(self.pin),
        }
        self.pin.write_text(f"{PIN}\n")
        self._run("--init-token", "--free", "--label", LABEL, "--so-pin", OTHER_PIN)
        other = folder / "other.key"
        # As text: softhsm2-util reads a key up to the first line break or zero.
        other.write_text(secrets.token_hex(16))
        self._run("--import", other, "--aes", "--token", LABEL, "--label", OTHER_KEY, "--id", "0f")

    def _run(self, *arguments):
        command = ["softhsm2-util", *arguments, "--pin", PIN]
        environment = os.environ | self.environment
        subprocess.run(command, env=environment, check=True, capture_output=True)

    @contextlib.contextmanager
    def away(self, _node):
        with away(self.folder):
            self.folder.mkdir()
            yield "not found among"
            self.folder.rmdir()

    @contextlib.contextmanager
    def wrong_secret(self, _node):
        self.pin.write_text(OTHER_PIN)
        yield "refuses the PIN"
        self.pin.write_text(PIN)

    @contextlib.contextmanager
    def wrong_key(self, node):
        with changed(node, KEYSTEAD_SEAL_PKCS11_KEY=OTHER_KEY):
            yield "does not decrypt this"


class OtherRegion:
    kind = "kms"

    def __init__(self, cluster):
        [self.node] = cluster.nodes
        kms = self.node.client(region=cluster.region)
        key, self.other_key = (kms.create_key()["KeyMetadata"]["Arn"] for _ in range(2))
        self.access_key, secret = cluster.accounts[ACCOUNT]
        own = {"Version": 1, "AccessKeyId": self.access_key, "SecretAccessKey": secret}
        (cluster.folder / "credentials.json").write_text(json.dumps(own))
        profile = cluster.folder / "aws"
        process = f"cat {cluster.folder / 'credentials.json'}"
        profile.write_text(f"[default]\ncredential_process = {process}\n")
        self.environment = {
            "AWS_CONFIG_FILE": str(profile),
            "SSL_CERT_FILE": self.node.authority,
            # For `test_it_is_added_replaced_and_removed`.
            "KEYSTEAD_LOG": "trace",
        }
        self.settings = {
            "kms_key": key,
            "kms_region": cluster.region,
            "kms_endpoint": self.node.endpoint,
        }

    @contextlib.contextmanager
    def away(self, _node):
        self.node.pause()
        yield "timeout"
        self.node.resume()

    @contextlib.contextmanager
    def wrong_secret(self, node):
        wrong = {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": "wrong"}
        with changed(node, **wrong):
            yield "InvalidSignatureException"

    @contextlib.contextmanager
    def wrong_key(self, node):
        with changed(node, KEYSTEAD_SEAL_KMS_KEY=self.other_key):
            yield "IncorrectKeyException"


@contextlib.contextmanager
def changed(node, **environment):
    """A node has these variables whenever it is started, for as long as the block runs."""
    before = dict(node.environment)
    node.environment |= environment
    yield
    node.environment = before


@pytest.fixture(scope="module", params=[Token, OtherRegion], ids=lambda kind: kind.kind)
def keeper(request, tmp_path_factory):
    if request.param is OtherRegion:
        with running(region=OTHER_REGION, size=1) as cluster:
            yield OtherRegion(cluster)
    elif MODULE.exists():
        yield Token(tmp_path_factory.mktemp("token"))
    else:
        pytest.skip("SoftHSM is not installed")


@pytest.fixture(scope="module")
def node(keeper):
    """One that the keeper opens and, as long as it is there, a seal file."""
    with running({"seal": keeper.settings}, keeper.environment, size=1) as cluster:
        [node] = cluster.nodes
        kinds = {
            seal["Seal"].split("-")[0]: seal["OpensNode"] for seal in seal_status(node)["Seals"]
        }
        assert kinds == {"file": True, keeper.kind: True}, "a new cluster has both"
        yield node


@pytest.fixture(scope="module")
def passphrase(node):
    add(node, "--passphrase", secret=PASSPHRASE)
    return PASSPHRASE


def test_it_opens_the_node_alone(node, keeper):
    with away(seal_file(node)):
        node.restart()
        assert f"{keeper.kind}-" in node.await_logged("the node is unsealed")["seal"]


@pytest.mark.parametrize("keeper", [Token], ids=[Token.kind], indirect=True)
def test_a_key_that_people_create(keeper):
    """By the command in the manual."""
    if not shutil.which("pkcs11-tool"):
        pytest.skip("pkcs11-tool is not installed")
    command = "--login --keygen --key-type AES:32 --sensitive --label by-hand"
    token = ["--module", MODULE, "--token-label", LABEL, "--pin", PIN]
    subprocess.run(
        ["pkcs11-tool", *token, *command.split()],
        env=os.environ | keeper.environment,
        check=True,
        capture_output=True,
    )
    seal = keeper.settings | {"pkcs11_key": "by-hand"}
    with running({"seal": seal}, keeper.environment, size=1) as cluster:
        [node] = cluster.nodes
        with away(seal_file(node)):
            node.restart()


def test_it_is_not_needed_while_the_node_runs(node, keeper):
    kms = node.client()
    with away(seal_file(node)), keeper.away(node):
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
        assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"
        assert node.is_ready


def checked_problems(node):
    answer = json.loads(node.run("health", "--check-now", "--json").stdout)
    return [finding for finding in answer["Findings"] if finding["Severity"] != "Advice"]


@pytest.mark.slow
def test_health_asks_it_if_no_seal_file_fits(node, keeper):
    with away(seal_file(node)):
        assert checked_problems(node) == []
        with keeper.away(node):
            assert [finding["Condition"] for finding in checked_problems(node)] == ["SealLost"]
        assert checked_problems(node) == []


@pytest.mark.parametrize("keeper", [Token], ids=[Token.kind], indirect=True)
def test_health_spends_no_attempt_after_a_wrong_pin(node, keeper):
    with away(seal_file(node)):
        assert checked_problems(node) == []
    # The seal file opens the node, but the node also logs in to the token, to keep that seal open.
    with keeper.wrong_secret(node):
        node.restart().await_logged("some seals of the cluster cannot be used")
        with away(seal_file(node)):
            found = {finding["Condition"]: finding for finding in checked_problems(node)}
    assert "has counted a wrong PIN" in found["WouldNotStart"]["Cause"]
    node.restart()


@pytest.mark.matrix
def test_it_is_waited_for(node, keeper):
    """Also where people have no seal."""
    with away(seal_file(node)):
        with keeper.away(node):
            start_sealed(node)
        node.await_serving()


@pytest.mark.matrix
@pytest.mark.parametrize("how", ["away", "wrong_secret", "wrong_key"])
def test_people_open_the_node_without_it(node, keeper, passphrase, how):
    with away(seal_file(node)), getattr(keeper, how)(node) as why:
        start_sealed(node)
        assert why in node.output()
        unseal(node, passphrase)
    node.restart()


@pytest.mark.matrix
@pytest.mark.parametrize("lost", [False, True], ids=["there", "lost"])
def test_a_backup_is_restored(node, keeper, passphrase, tmp_path, lost):
    """By the keeper alone; or by people where it is lost and the new cluster's configuration still has it."""
    kms = node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    blob = kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"]
    backup, secret = tmp_path / "backup", tmp_path / "passphrase"
    node.done("backup", "create", backup)
    secret.write_text(passphrase)
    settings = {"seal": keeper.settings | ({} if lost else {"path": []})}
    with unformed(settings, environment=keeper.environment, size=1) as cluster:
        [other], cluster.accounts = cluster.nodes, node.cluster.accounts
        with keeper.away(node) if lost else contextlib.nullcontext():
            given = ["--secret-file", secret] if lost else []
            other.done("backup", "restore", backup, "--yes", *given)
            other.start()
            assert other.client().decrypt(CiphertextBlob=blob)["Plaintext"] == b"x"


def test_it_is_added_replaced_and_removed(node, keeper, passphrase):
    [first] = [seal for seal in seals(node) if seal.startswith(keeper.kind)]
    former, _ = add(node, f"--{keeper.kind}")
    latter, _ = add(node, f"--{keeper.kind}", instead_of=former)
    assert "Plaintext" not in node.output(), "a request to the keeper, with the key of the seal"
    node.done("seal", "remove", first)
    assert not {first, former} & seals(node)
    with away(seal_file(node)):
        node.restart()
        assert node.await_logged("the node is unsealed")["seal"] == latter
        node.done("seal", "remove", latter)
        start_sealed(node)
        unseal(node, passphrase)
    node.restart()

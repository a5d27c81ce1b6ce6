"""Domain keys that are replaced, certificates of a day, and a way in for those who locked everybody out."""

import datetime
import importlib
import json

import pytest
from support.cluster import access_key, running
from cryptography import x509
from support.expect import refused
from support.filler import answers
from support.node import ACCOUNT, EXPORT, eventually
from support.policies import policy, statement, text_of
from support.protos import PACKAGE, generated
from support.sealing import PASSPHRASE, add, seals, tell
from support.walk_world import encoded
from support.cluster_fixtures import cluster_key, cluster_kms  # noqa: F401

PATIENCE_SECONDS = 30
A_DAY, A_MONTH = datetime.timedelta(days=1), datetime.timedelta(days=31)
# Once a minute a node looks whether it is time.
RENEWED_SECONDS = 90


def root_status(node):
    return json.loads(node.done("root", "status", "--output", "json"))


class TestDomainKey:
    @pytest.mark.core
    def test_is_replaced_and_everything_is_wrapped_anew(self, cluster, kms, generated):
        importlib.import_module(f"{PACKAGE}.service_pb2")
        # More than one second's work.
        made = answers(cluster.nodes[0], "CreateKey", [{}] * 250)
        keys = [key["KeyMetadata"]["KeyId"] for key in made]
        kms.rotate_key_on_demand(KeyId=keys[0])
        plain = [encoded(key.encode()) for key in keys]
        bodies = [{"KeyId": key, "Plaintext": text} for key, text in zip(keys, plain, strict=True)]
        sealed = answers(cluster.nodes[0], "Encrypt", bodies)
        blobs = [{"CiphertextBlob": reply["CiphertextBlob"]} for reply in sealed]
        before = root_status(cluster.nodes[0])
        cluster.nodes[1].done("root", "rotate-domain-key")

        def all_is_wrapped_anew():
            now = root_status(cluster.nodes[0])
            return now["DomainKeyEpoch"] > before["DomainKeyEpoch"] and not now["UnderOlderKeys"]

        eventually(all_is_wrapped_anew, PATIENCE_SECONDS, cluster.describe)
        cluster.stop()
        cluster.start()
        for node in cluster.nodes:
            assert [reply["Plaintext"] for reply in answers(node, "Decrypt", blobs)] == plain


def test_certificates_of_members_are_for_a_day(cluster):
    for node in cluster.nodes:
        certificate = x509.load_pem_x509_certificate((node.data / "peer/node.crt").read_bytes())
        left = certificate.not_valid_after_utc - datetime.datetime.now(datetime.UTC)
        assert A_DAY / 2 < left <= A_DAY


def test_certificates_and_the_domain_key_are_replaced_in_time(tmp_path):
    clock = tmp_path / "clock"
    clock.write_text("0\n")
    with running(environment={"KEYSTEAD_TEST_CLOCK": str(clock)}) as cluster:

        def certificates():
            return {(node.data / "peer/node.crt").read_bytes() for node in cluster.nodes}

        before, epoch = certificates(), root_status(cluster.nodes[0])["DomainKeyEpoch"]
        clock.write_text(f"{int(A_MONTH.total_seconds())}\n")
        eventually(lambda: not certificates() & before, RENEWED_SECONDS, cluster.describe)
        # The leader replaces the domain key, which may be later than the renewals.
        eventually(
            lambda: root_status(cluster.nodes[0])["DomainKeyEpoch"] == epoch + 1, RENEWED_SECONDS, cluster.describe
        )
        # The others take the new ones.
        cluster.nodes[0].restart()


def test_a_new_root_key_names_the_seals_that_it_removes():
    with running(size=1) as cluster:
        [node] = cluster.nodes
        [file] = seals(node)
        old = {add(node, "--passphrase", secret=f"{PASSPHRASE} {n}")[0] for n in range(2)}
        done = tell(node, PASSPHRASE, "root", "rotate", "--passphrase", "--yes")
        assert done.returncode == 0, done.stderr
        assert not seals(node) & old
        assert {seal for seal in (file, *old) if seal in done.stderr} == old


@pytest.fixture(scope="module")
def passphrase(cluster):
    add(cluster.nodes[0], "--passphrase", secret=PASSPHRASE)
    return PASSPHRASE


class TestBreakGlass:
    @pytest.fixture
    def locked(self, kms, key):
        """A key whose policy allows nobody to do anything with it."""
        nobody = policy(statement(Effect="Deny", Principal="*"))
        kms.put_key_policy(KeyId=key, Policy=text_of(nobody), BypassPolicyLockoutSafetyCheck=True)
        with refused("AccessDeniedException"):
            kms.describe_key(KeyId=key)
        return key

    def test_a_locked_key_is_its_accounts_again(self, cluster, kms, locked, passphrase):
        node = cluster.nodes[0]
        done = tell(node, passphrase, "break-glass", "key-policy", locked)
        assert done.returncode == 0, done.stderr
        assert kms.describe_key(KeyId=locked)["KeyMetadata"]["Enabled"]
        assert f'"keyPolicy":"{locked}"' in node.output()

    def test_as_many_shares_as_a_seal_needs_will_do(self, cluster, kms, locked, passphrase):
        node = cluster.nodes[0]
        seal, shares = add(node, "--shares", "2/3")
        for given, status in [(shares[:1], 1), (shares[1:], 0)]:
            done = tell(node, "\n".join(given), "break-glass", "key-policy", locked)
            assert done.returncode == status, done.stdout + done.stderr
        assert kms.describe_key(KeyId=locked)["KeyMetadata"]["Enabled"]
        node.done("seal", "remove", seal)

    def test_not_without_what_opens_a_seal(self, cluster, kms, locked, passphrase):
        for secret in ["", f"not {passphrase}"]:
            done = tell(cluster.nodes[0], secret, "break-glass", "key-policy", locked)
            assert done.returncode == 1, done.stdout
        with refused("AccessDeniedException"):
            kms.describe_key(KeyId=locked)

    def test_a_root_whose_access_key_is_lost_gets_another(self, cluster, passphrase):
        node = cluster.nodes[0]
        account = node.new_account()
        first, _ = cluster.accounts[account]
        for is_full in (False, True):
            done = tell(node, passphrase, "break-glass", "account-root", account)
            assert done.returncode == 0, done.stderr
            assert (f"replaces {first}" in done.stderr) == is_full
            lines = map(EXPORT.match, done.stdout.splitlines())
            node.cluster.accounts[account] = access_key(dict(m.groups() for m in lines if m))
            identity = node.client("sts", account=account).get_caller_identity()
            assert identity["Arn"] == f"arn:aws:iam::{account}:root"
        assert node.client("sts").get_caller_identity()["Account"] == ACCOUNT

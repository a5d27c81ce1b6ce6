"""`keystead pkcs11 setup` writes the file of the PKCS#11 module. Bad input changes nothing."""

import base64
import codecs
import datetime
import json
import socket
import stat
import uuid

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, load_der_public_key
from protocols.pkcs11.guest import variables_of
from support.certificates import DAY, Authority
from support.commands import Shell
from support.expect import ABSENT_ID
from support.people import new_user
from support.policies import allow

pytestmark = pytest.mark.dev("it calls one node, with its exports")

FILE = "pkcs11.toml"
URI = "pkcs11:token=Keystead;object="
ROOT = Authority("root")
ISSUER = Authority("issuer", ROOT)


class SigningKey:
    def __init__(self, kms, spec="ECC_NIST_P256", prefix="key"):
        metadata = kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]
        self.id = metadata["KeyId"]
        self.arn = metadata["Arn"]
        self.label = f"{prefix}-{uuid.uuid4()}"
        self.alias = f"alias/{self.label}"
        kms.create_alias(AliasName=self.alias, TargetKeyId=self.id)
        self.public_key = load_der_public_key(kms.get_public_key(KeyId=self.id)["PublicKey"])
        self.certificate = self.certify()
        self.pem = self.certificate.public_bytes(Encoding.PEM)

    def certify(self):
        now = datetime.datetime.now(datetime.UTC)
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, self.label)])
        serial_number = x509.random_serial_number()
        builder = x509.CertificateBuilder(
            ISSUER.name, subject, self.public_key, serial_number, now - DAY, now + DAY
        )
        return builder.sign(ISSUER.key, hashes.SHA256())


class Setup(Shell):
    """Runs the command with the file in the test's folder."""

    def run(self, *arguments, **variables):
        places = {"HOME": str(self.folder), "KEYSTEAD_PKCS11_CONFIG": str(self.file)}
        return super().run("pkcs11", "setup", *arguments, **(places | variables))

    @property
    def file(self):
        return self.folder / FILE

    def report(self, *arguments, **variables):
        return json.loads(self.output(*arguments, "--json", **variables))

    def certificate_option(self, content, name="chain.pem"):
        (self.folder / name).write_bytes(content)
        return f"--certificate={name}"


@pytest.fixture
def setup(node, tmp_path):
    return Setup(node, tmp_path)


@pytest.fixture(scope="module")
def first_key(kms):
    return SigningKey(kms)


@pytest.fixture(scope="module")
def second_key(kms):
    return SigningKey(kms, "ECC_NIST_EDWARDS25519")


class TestOutput:
    def test_one_uri_for_each_key(self, setup, kms, first_key, second_key):
        nested = SigningKey(kms, prefix="team/boot")
        alias_arn = nested.arn.replace(f"key/{nested.id}", nested.alias)
        lines = setup.output(first_key.alias, second_key.arn, alias_arn).decode().splitlines()
        labels = [first_key.label, second_key.id, nested.label.replace("/", "%2F")]
        assert lines == [URI + label for label in labels]

    def test_a_key_that_hides_the_others_is_named(self, setup, first_key, second_key):
        assert "do not know the type" not in str(setup.run(second_key.alias).stderr)
        warnings = str(setup.run(first_key.alias, second_key.alias).stderr)
        assert f"do not know the type of {second_key.label};" in warnings

    def test_json(self, setup, first_key):
        option = setup.certificate_option(first_key.pem + ISSUER.pem)
        expected = {
            "Label": first_key.label,
            "KeyArn": first_key.arn,
            "KeySpec": "ECC_NIST_P256",
            "Uri": URI + first_key.label,
            "Certificates": 2,
        }
        assert setup.report(first_key.alias, option) == {
            "File": str(setup.file),
            "Keys": [expected],
        }

    def test_the_file_is_public_and_needs_only_two_permissions(self, setup, node, first_key):
        user = new_user(node, allow(["kms:Sign", "kms:GetPublicKey"], first_key.arn))
        setup.output(first_key.alias, **variables_of(user))
        text = setup.file.read_text()
        assert first_key.arn in text
        assert not any(part in text for part in (*user.access_key, node.endpoint))
        assert stat.S_IMODE(setup.file.stat().st_mode) == 0o644

    def test_where_the_file_goes(self, setup, first_key, tmp_path):
        no_variable = {"KEYSTEAD_PKCS11_CONFIG": ""}
        for options, variables, place in (
            (["--out=named.toml"], {}, "named.toml"),
            ([], no_variable | {"XDG_CONFIG_HOME": str(tmp_path / "xdg")}, f"xdg/keystead/{FILE}"),
            ([], no_variable | {"XDG_CONFIG_HOME": ""}, f".config/keystead/{FILE}"),
        ):
            report = setup.report(first_key.alias, *options, **variables)
            assert tmp_path / report["File"] == tmp_path / place
            assert first_key.arn in (tmp_path / place).read_text()
        assert not setup.file.exists()


class TestRefusedKeys:
    """Each command also names a good key, and must leave the earlier file as it is."""

    @pytest.fixture(autouse=True)
    def earlier_file(self, setup, first_key):
        setup.output(first_key.alias)

    def test_a_symmetric_key(self, setup, first_key, key):
        error = setup.error(first_key.alias, key["KeyId"])
        assert key["KeyId"] in error and "sign" in error.lower()

    def test_a_key_pair_for_key_agreement(self, setup, kms, first_key):
        key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="KEY_AGREEMENT")["KeyMetadata"]
        error = setup.error(first_key.alias, key["KeyId"])
        assert key["KeyId"] in error and "sign" in error.lower()

    def test_a_key_that_does_not_exist(self, setup, first_key):
        assert ABSENT_ID in setup.error(first_key.alias, ABSENT_ID)

    def test_a_disabled_key(self, setup, kms, first_key):
        key = SigningKey(kms)
        kms.disable_key(KeyId=key.id)
        assert "disabled" in setup.error(first_key.alias, key.alias)

    def test_a_caller_who_may_not_read_the_public_key(self, setup, node, first_key):
        user = new_user(node, allow("kms:Sign"))
        assert "kms:GetPublicKey" in setup.error(first_key.alias, **variables_of(user))

    def test_a_caller_who_may_not_sign(self, setup, node, first_key):
        user = new_user(node, allow("kms:GetPublicKey"))
        assert "kms:Sign" in setup.error(first_key.alias, **variables_of(user))

    def test_one_key_twice(self, setup, first_key):
        assert first_key.id in setup.error(first_key.alias, first_key.id)


class TestWhatWasChecked:
    def test_a_refused_algorithm_is_named(self, setup, node, kms):
        key = SigningKey(kms, "RSA_2048")
        only_pss = {"StringLike": {"kms:SigningAlgorithm": "RSASSA_PSS_*"}}
        user = new_user(node, allow("kms:GetPublicKey"), allow("kms:Sign", Condition=only_pss))
        done = setup.run(key.alias, **variables_of(user))
        assert done.returncode == 0
        assert "RSASSA_PKCS1_V1_5_SHA_512" in str(done.stderr)

    @pytest.mark.slow
    def test_an_endpoint_that_does_not_answer_is_named(self, setup, node, first_key):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            url = f"http://127.0.0.1:{silent.getsockname()[1]}"
            options = [f"--endpoint-url={node.endpoint}", f"--endpoint-url={url}"]
            done = setup.run(first_key.alias, *options)
        assert done.returncode == 0
        assert f"cannot use {url}" in str(done.stderr)

    def test_no_endpoint_without_tls_stands_in_for_one_with_tls(self, setup, node, first_key):
        address = node.endpoint.removeprefix("http://")
        options = [f"--endpoint-url=https://{address}", f"--endpoint-url={address}"]
        assert "write https://" in setup.error(first_key.alias, *options)

    def test_only_the_address_of_an_endpoint_is_stored(self, setup, node, first_key):
        url = node.endpoint.replace("//", "//bob:hunter2@") + "/?token=hunter2"
        setup.output(first_key.alias, f"--endpoint-url={url}")
        assert "hunter2" not in setup.file.read_text()


def as_saved(key):
    """Returns files with a key's certificate, each with the number of certificates in it."""
    chain = key.pem + ISSUER.pem + ROOT.pem
    return {
        "the root first": (ROOT.pem + key.pem + ISSUER.pem, 3),
        "a certificate twice": (chain + ISSUER.pem, 3),
        "CRLF": (chain.replace(b"\n", b"\r\n"), 3),
        "a byte order mark": (codecs.BOM_UTF8 + chain, 3),
        "UTF-16": (chain.decode().encode("utf-16"), 3),
        "no line break between": (key.pem.rstrip() + ISSUER.pem.rstrip(), 2),
        "OpenSSL's comments": (b"Bag Attributes\n    friendlyName: boot\nsubject=x\n" + chain, 3),
        "DER": (key.certificate.public_bytes(Encoding.DER), 1),
    }


class TestCertificates:
    def test_files_as_people_save_them(self, setup, first_key):
        for name, (content, count) in as_saved(first_key).items():
            setup.file.unlink(missing_ok=True)
            [key] = setup.report(first_key.alias, setup.certificate_option(content, name))["Keys"]
            assert key["Certificates"] == count, name

    def test_a_private_key_in_the_file_is_not_copied(self, setup, first_key):
        setup.output(first_key.alias, setup.certificate_option(first_key.pem))
        expected = setup.file.read_text()
        private_key = ISSUER.issue(dns=["localhost"]).key
        done = setup.run(first_key.alias, setup.certificate_option(private_key + first_key.pem))
        assert done.returncode == 0, done.stderr
        assert setup.file.read_text() == expected
        assert private_key.splitlines()[2] not in done.stdout + done.stderr

    def test_each_file_goes_to_its_key(self, setup, first_key, second_key):
        options = [
            setup.certificate_option(second_key.pem + ISSUER.pem, "second.pem"),
            setup.certificate_option(first_key.pem, "first.pem"),
        ]
        keys = setup.report(first_key.alias, second_key.alias, *options)["Keys"]
        assert [key["Certificates"] for key in keys] == [1, 2]

    def test_bad_files_are_named(self, setup, first_key, second_key):
        der = first_key.certificate.public_bytes(Encoding.DER)
        garbage = base64.b64encode(b"no certificate")
        files = {
            "of-another-key": second_key.pem + ISSUER.pem,
            "with-an-unrelated-one": first_key.pem + ISSUER.pem + Authority("unrelated").pem,
            "with-a-gap": first_key.pem + ROOT.pem,
            "only-a-private-key": ISSUER.issue(dns=["localhost"]).key,
            "empty": b"",
            "cut-pem": first_key.pem + ISSUER.pem[:200],
            "cut-der": der[:-10],
            "garbage": b"-----BEGIN CERTIFICATE-----\n%b\n-----END CERTIFICATE-----\n" % garbage,
        }
        for name, content in files.items():
            assert name in setup.error(first_key.alias, setup.certificate_option(content, name))
        assert "absent.pem" in setup.error(first_key.alias, "--certificate=absent.pem")

    def test_two_certificates_of_one_key(self, setup, first_key):
        renewed = first_key.certify().public_bytes(Encoding.PEM)
        options = [
            setup.certificate_option(first_key.pem, "old.pem"),
            setup.certificate_option(renewed, "new.pem"),
        ]
        assert "new.pem" in setup.error(first_key.alias, *options)


class TestReplacing:
    def test_additions_and_a_renewed_certificate_need_no_force(self, setup, first_key, second_key):
        setup.output(first_key.alias)
        setup.output(first_key.alias, setup.certificate_option(first_key.pem))
        before = setup.file.read_text()
        option = setup.certificate_option(first_key.certify().public_bytes(Encoding.PEM))
        setup.output(first_key.alias, option)
        assert setup.file.read_text() != before
        setup.output(second_key.alias, first_key.alias, option)
        assert second_key.arn in setup.file.read_text()

    @pytest.mark.matrix
    @pytest.mark.parametrize("dropped", ["key", "certificate", "profile", "endpoint"])
    def test_dropping_something_needs_force(self, setup, node, first_key, second_key, dropped):
        config = setup.folder / "aws-config"
        config.write_text("[profile p]\naws_access_key_id = test\naws_secret_access_key = test\n")
        variables = {"AWS_CONFIG_FILE": str(config)}
        setup.output(first_key.alias)
        plain = setup.file.read_text()
        argument, word = {
            "key": (second_key.alias, second_key.label),
            "certificate": (setup.certificate_option(first_key.pem), "certificate"),
            "profile": ("--profile=p", "profile"),
            "endpoint": (f"--endpoint-url={node.endpoint}", "endpoint"),
        }[dropped]
        setup.output(first_key.alias, argument, **variables)
        error = setup.error(first_key.alias, **variables)
        assert word in error and "--force" in error
        setup.output(first_key.alias, "--force", **variables)
        assert setup.file.read_text() == plain

    def test_a_moved_alias_needs_force(self, setup, kms, first_key):
        key = SigningKey(kms)
        setup.output(key.alias)
        kms.update_alias(AliasName=key.alias, TargetKeyId=first_key.id)
        error = setup.error(key.alias)
        assert key.arn in error and first_key.arn in error and "--force" in error

    def test_a_damaged_or_foreign_file_needs_force(self, setup, first_key):
        setup.output(first_key.alias)
        whole = setup.file.read_bytes()
        for content in (whole[:-30], b'region = "us-east-1"\n', b"\xff\x00\xfe"):
            setup.file.write_bytes(content)
            error = setup.error(first_key.alias)
            assert FILE in error and "--force" in error
            setup.output(first_key.alias, "--force")
            assert setup.file.read_bytes() == whole

    def test_a_folder_is_not_replaced(self, setup, first_key):
        setup.file.mkdir()
        assert FILE in setup.error(first_key.alias, "--force")
        assert setup.file.is_dir()

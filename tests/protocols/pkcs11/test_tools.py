"""Real programs sign with the recipes of docs/use/pkcs11.md, and other programs verify."""

import itertools

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding
from protocols.pkcs11.signing_machine import SigningMachine
from protocols.pkcs11.signing_tools import (
    FIRMWARE,
    GnuTls,
    Jarsigner,
    Nss,
    OpenSc,
    OpenSsl,
    Osslsigncode,
    Sbsign,
    SshAgent,
    SshKeygen,
)
from support.cluster import running

TOOLS_OF_PAGE = (OpenSsl, SshKeygen, SshAgent, Sbsign, Osslsigncode, Jarsigner, GnuTls)
SPECS = ("RSA_2048", "ECC_NIST_P256", "ECC_NIST_P384", "ECC_NIST_P521", "RSA_4096")
NAMES = (f"signer{number}" for number in itertools.count())


def tools_and_specs():
    """Every run tries each recipe with the page's kind of key. The other cases are slow."""
    for tool, spec in itertools.product((*TOOLS_OF_PAGE, OpenSc, Nss), SPECS):
        is_on_page = tool in TOOLS_OF_PAGE and spec == "RSA_2048"
        yield pytest.param(tool, spec, marks=() if is_on_page else pytest.mark.slow)


@pytest.fixture(scope="module")
def node():
    with running(size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def machine(node, tmp_path):
    return SigningMachine(node, tmp_path, next(NAMES))


@pytest.mark.parametrize(("tool_class", "spec"), list(tools_and_specs()))
def test_a_tool_signs_until_its_key_is_disabled(machine, tool_class, spec):
    machine.set_up(spec).get_certificate()
    with tool_class(machine) as tool:
        record_count = len(machine.sign_records())
        tool.sign_and_verify()
        machine.await_record(error=None, after=record_count)

        machine.kms.disable_key(KeyId=machine.key_arn)
        assert tool.sign().returncode != 0
        machine.await_record(error="DisabledException", after=record_count)
        assert "is disabled" in machine.logged()


@pytest.mark.slow
@pytest.mark.parametrize("tool_class", TOOLS_OF_PAGE)
def test_a_tool_finds_its_key_among_others(machine, tool_class):
    machine.set_up("ECC_NIST_P256").get_certificate()
    other_keys = " ".join(
        machine.kms.create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"]
        for spec in ("RSA_2048", "ECC_NIST_P256", "ECC_NIST_P384")
    )
    machine.run(
        f"keystead pkcs11 setup {other_keys} alias/{machine.name} --certificate {machine.name}.pem",
        **machine.node.exports,
    )
    with tool_class(machine) as tool:
        tool.sign_and_verify()


@pytest.mark.slow
def test_a_running_agent_signs_again_once_its_key_is_enabled(machine):
    with SshAgent(machine.set_up("ECC_NIST_P256")) as agent:
        machine.kms.disable_key(KeyId=machine.key_arn)
        assert agent.sign().returncode != 0
        machine.kms.enable_key(KeyId=machine.key_arn)
        agent.sign_and_verify()


def test_openssl_signs_with_pss_if_the_salt_is_as_long_as_the_hash(machine):
    command = OpenSsl(machine.set_up("RSA_2048")).command()
    with_pss = command.replace("-out", "-sigopt rsa_padding_mode:pss -sigopt SALT -out")

    machine.run(with_pss.replace("SALT", "rsa_pss_saltlen:digest"))
    scheme = padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.DIGEST_LENGTH)
    machine.public_key.verify(machine.read("firmware.sig"), FIRMWARE, scheme, hashes.SHA256())

    assert machine.attempt(with_pss.replace("SALT", "rsa_pss_saltlen:max")).returncode != 0
    assert "salt" in machine.logged()


@pytest.mark.parametrize("spec", ["RSA_2048", "ECC_NIST_P256"])
def test_openssl_cannot_sign_with_sha1(machine, spec):
    command = OpenSsl(machine.set_up(spec)).command()
    assert machine.attempt(command.replace("-sha256", "-sha1")).returncode != 0
    assert "SHA-1" in machine.logged()


@pytest.mark.slow
def test_openssl_makes_a_self_signed_certificate_that_the_module_gives_out(machine):
    create_request, add_chain = machine.set_up("ECC_NIST_P256").recipes("Get a certificate")
    machine.run(create_request.replace("-new", "-new -x509 -days 3650").replace(".csr", ".pem"))
    machine.run(add_chain)
    exported = machine.run('p11tool --provider "$PKCS11_MODULE_PATH" --export "$KEY;type=cert"')
    certificate = x509.load_pem_x509_certificate(exported.encode())
    assert certificate.public_key() == machine.public_key
    certificate.verify_directly_issued_by(certificate)


def test_gnutls_signs_with_ed25519(machine):
    machine.set_up("ECC_NIST_EDWARDS25519")
    (machine.folder / "template").write_text("cn = Example\n")
    machine.run(
        'certtool --provider "$PKCS11_MODULE_PATH" --generate-request --load-privkey "$KEY"'
        " --template template --outder --outfile request.der"
    )
    request = x509.load_der_x509_csr(machine.read("request.der"))
    machine.public_key.verify(request.signature, request.tbs_certrequest_bytes)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("spec", "options"), [("RSA_2048", ""), ("ECC_NIST_P256", "-sigalg SHA256withECDSA")]
)
def test_only_jarsigner_signs_if_the_cluster_refuses_digests(tmp_path, spec, options):
    with running(size=1) as cluster:
        [node] = cluster.nodes
        machine = SigningMachine(node, tmp_path, "release").set_up(spec).get_certificate()
        node.environment["KEYSTEAD_FIPS_REFUSE_UNAPPROVED"] = "true"
        node.restart()

        jarsigner = Jarsigner(machine)
        machine.run(jarsigner.command().replace("jarsigner", f"jarsigner {options}"))
        jarsigner.verify()
        for tool_class in set(TOOLS_OF_PAGE) - {Jarsigner}:
            machine.log.unlink(missing_ok=True)
            with tool_class(machine) as tool:
                assert tool.sign().returncode != 0, tool_class
            assert "refuse_unapproved" in machine.logged(), tool_class

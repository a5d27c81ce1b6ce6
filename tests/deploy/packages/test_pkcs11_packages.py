"""The packages of the PKCS#11 module: each signs in a clean container, and has the right files."""

import json
import platform
import subprocess

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from support.containers import PACKAGES, Machine, file_of, install_command, run
from support.node import ROOT
from support.pages import blocks

SCRIPT = ROOT / "scripts/package"
PREFIXES = {"deb": "/usr", "rpm": "/usr", "tar.gz": "/usr/local"}
LIBRARIES = {
    "deb": f"/usr/lib/{platform.machine()}-linux-gnu/pkcs11/libkeystead-pkcs11.so",
    "rpm": "/usr/lib64/pkcs11/libkeystead-pkcs11.so",
    "tar.gz": "/usr/local/lib/pkcs11/libkeystead-pkcs11.so",
}
SHARED_FILES = [
    "doc/keystead-pkcs11/copyright",
    "doc/keystead-pkcs11/pkcs11.md",
    "doc/keystead-pkcs11/third-party-notices",
    "p11-kit/modules/keystead.module",
]
ENTRY_POINTS = ["C_GetFunctionList", "C_GetInterface", "C_GetInterfaceList"]
CALLER = "AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_REGION=eu-central-1"
ENDPOINT = "http://127.0.0.1:9470"
KEY_URI = "pkcs11:token=Keystead;object=release"


@pytest.fixture(scope="module")
def node_machine():
    """Has both Debian packages, a development node with a key, and the module's file."""
    with Machine() as machine:
        machine.run("dpkg --install /new/*.deb")
        machine.run("systemd-run keystead dev --ephemeral --region eu-central-1")
        machine.await_ready()
        machine.run(f"""
            export {CALLER}
            keystead key create --alias release --spec ECC_NIST_P256 --usage SIGN_VERIFY
            keystead key public-key alias/release >release.pub
            keystead pkcs11 setup alias/release --endpoint-url {ENDPOINT} --out pkcs11.toml
        """)
        yield machine


@pytest.mark.parametrize("form", LIBRARIES)
def test_gnutls_finds_the_module_and_signs_without_the_program(form, node_machine):
    [registration] = blocks("docs/start/packages.md")["Install the PKCS#11 module"]
    script = f"""
        cat >/etc/keystead-pkcs11.toml
        (cd /new && {install_command(form, module=True)}) >&2
        {registration if form == "tar.gz" else ""}
        if command -v keystead; then exit 1; fi
        echo 'cn = release' >/tmp/template
        sudo -u nobody {CALLER} KEYSTEAD_PKCS11_LOG=stderr \\
            certtool --generate-request --load-privkey '{KEY_URI}' --template /tmp/template
    """
    # This container shares only the network with the node's.
    options = [f"--network=container:{node_machine.name}", f"--volume={PACKAGES}:/new:ro"]
    container = ["docker", "run", "--rm", "--interactive", *options, "clean"]
    printed = run(*container, "bash", "-ec", script, input=node_machine.run("cat pkcs11.toml"))

    request = x509.load_pem_x509_csr(printed.encode())
    assert request.is_signature_valid
    assert request.public_key() == load_pem_public_key(node_machine.run("cat release.pub").encode())


def installed_files(form):
    """The paths at which a package installs its files, without the folders."""
    package = file_of(form, module=True)
    if form == "tar.gz":
        members = run("tar", "--list", "--file", package).splitlines()
        paths = [f"/usr/local/{member.partition('/')[2]}" for member in members]
    elif form == "deb":
        lines = run("dpkg-deb", "--contents", package).splitlines()
        paths = [line.split()[-1].removeprefix(".") for line in lines]
    else:
        lines = run("rpm", "--query", "--package", "--list", "--verbose", package).splitlines()
        paths = [line.split()[-1] for line in lines if not line.startswith("d")]
    return {path for path in paths if not path.endswith("/")}


@pytest.mark.parametrize("form", LIBRARIES)
def test_a_package_has_the_library_its_registration_and_its_documents(form):
    shared = {f"{PREFIXES[form]}/share/{path}" for path in SHARED_FILES}
    assert installed_files(form) == {LIBRARIES[form], *shared}


def test_the_packages_need_only_system_libraries_and_conflict_with_nothing():
    relations = ["Pre-Depends", "Depends", "Recommends", "Conflicts", "Breaks", "Replaces"]
    [depends] = run("dpkg-deb", "--field", file_of("deb", module=True), *relations).splitlines()
    assert depends.startswith("Depends: libc6 (>= 2.") and "," not in depends
    query = ["rpm", "--query", "--package", file_of("rpm", module=True)]
    assert run(*query, "--queryformat=%{NAME}") == "keystead-pkcs11"
    assert run(*query, "--conflicts") == ""
    requirements = run(*query, "--requires")
    assert "libc.so.6" in requirements and "keystead" not in requirements


@pytest.mark.parametrize("pattern", ["keystead_*.deb", "keystead-*.rpm", "keystead-*.tar.gz"])
def test_the_patterns_of_earlier_manuals_match_only_the_program(pattern):
    assert list(PACKAGES.glob(pattern)) == [file_of(pattern.partition(".")[2])]


def test_the_library_stays_loaded_and_exports_only_the_entry_points(packaged_module):
    exported = run("nm", "--dynamic", "--defined-only", "--just-symbols", packaged_module)
    assert sorted(exported.split()) == ENTRY_POINTS
    dynamic_section = run("readelf", "--dynamic", packaged_module)
    assert "NODELETE" in dynamic_section
    assert "soname: [libkeystead-pkcs11.so]" in dynamic_section


def test_the_sbom_and_the_notices_have_only_the_crates_of_the_module(packaged_module):
    text = file_of("cdx.json", module=True).read_text()
    assert JsonStrictValidator(SchemaVersion.V1_5).validate_str(text) is None
    sbom = json.loads(text)
    checksum = run("sha256sum", packaged_module)[:64]
    assert sbom["metadata"]["component"]["hashes"][0]["content"] == checksum
    documents = packaged_module.parents[2] / "share/doc/keystead-pkcs11"
    notices = (documents / "third-party-notices").read_text()
    assert all(f"{crate['name']} {crate['version']}" in notices for crate in sbom["components"])
    assert {"aws-lc-sys", "rustls"} <= {crate["name"] for crate in sbom["components"]}
    for crate_of_nodes in "openraft", "librocksdb-sys", "aws-sdk-kms":
        assert crate_of_nodes not in text + notices


@pytest.mark.slow
def test_the_module_alone_gives_the_same_bytes_twice(packaged_module, tmp_path):
    command = [SCRIPT, "--module", packaged_module, "--level=1"]
    run(*command, "--output=first", cwd=tmp_path)
    run("env", "TZ=JST-9", *command, "--output=the second", cwd=tmp_path, umask=0o077)
    sums = (tmp_path / "first/SHA256SUMS").read_text()
    assert sums == (tmp_path / "the second/SHA256SUMS").read_text()
    assert len(sums.splitlines()) == sums.count("pkcs11") == 4


def small_library(file, functions, nodelete):
    source = "".join(f"void {name}(void) {{}}\n" for name in functions)
    flags = ["-Wl,-z,nodelete"] if nodelete else []
    run("gcc", "-shared", "-fPIC", *flags, "-o", file, "-x", "c", "-", input=source)
    return file


@pytest.mark.parametrize(
    ("functions", "nodelete", "options", "cause"),
    [
        (ENTRY_POINTS, False, [], "lacks the flag NODELETE"),
        ([*ENTRY_POINTS, "EVP_sha256"], True, [], "such as EVP_sha256"),
        (ENTRY_POINTS[:2], True, [], "it lacks C_GetInterfaceList"),
        (ENTRY_POINTS, True, ["--fips"], "has no FIPS build"),
        (ENTRY_POINTS, True, ["--module=/bin/sh"], "two modules have the same architecture"),
    ],
)
def test_a_mistake_is_named_and_nothing_is_made(functions, nodelete, options, cause, tmp_path):
    library = small_library(tmp_path / "module.so", functions, nodelete)
    command = [SCRIPT, "--output=made", "--module", library, *options]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 1 and done.stderr.startswith("error: ") and cause in done.stderr
    assert not (tmp_path / "made").exists()

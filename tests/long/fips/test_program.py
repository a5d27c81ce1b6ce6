"""What the FIPS program and its packages are made of."""

import json
import os
import pathlib
import re
import subprocess

import pytest
from long.fips.builds import FIPS
from support.approval import PAGE, table
from support.node import ROOT

PACKAGES = pathlib.Path(os.environ["KEYSTEAD_PACKAGES"])
# The crates of the category `cryptography` that compute nothing themselves: they have traits, types
# and encodings, or they call the module.
WITHOUT_ALGORITHMS = {
    *("base64ct", "block-buffer", "cmov", "const-oid", "crypto-common", "cryptoki", "cryptoki-sys"),
    *("ctutils", "digest", "pem", "ppv-lite86", "rustls", "rustls-native-certs", "rustls-webpki"),
    *("rustls-pki-types", "secrecy", "subtle", "tokio-rustls", "x509-parser", "zeroize"),
}


def output(*command):
    return subprocess.check_output(command, text=True, cwd=ROOT)


def package(suffix):
    [found] = PACKAGES.glob(f"keystead[-_]fips*{suffix}")
    return found


def crates():
    *listed, _image = json.loads(package("cdx.json").read_text())["components"]
    return {crate["name"]: crate["version"] for crate in listed}


@pytest.fixture(scope="module")
def symbols():
    lines = output("nm", "--defined-only", FIPS).splitlines()
    return {line.split()[-1]: int(line.split()[0], 16) for line in lines}


def test_it_has_no_symbol_of_the_ordinary_library(symbols):
    prefixes = {found[0] for name in symbols if (found := re.match(r"aws_lc\w*?(_\d+){3}_", name))}
    assert prefixes == {f"aws_lc_fips_{crates()['aws-lc-fips-sys'].replace('.', '_')}_"}
    assert f"`{prefixes.pop()}`" in PAGE
    assert not [name for name in symbols if re.search(r"aws_lc_sys|ring_core", name)]
    assert not re.search("libssl|libcrypto", output("readelf", "--dynamic", FIPS))


@pytest.mark.parametrize("place", [0.1, 0.5, 0.9])
def test_with_a_changed_byte_of_the_module_it_does_not_start(symbols, tmp_path, place):
    [start], [end] = (
        [address for name, address in symbols.items() if name.endswith(f"BORINGSSL_bcm_text_{it}")]
        for it in ("start", "end")
    )
    sections = output("readelf", "--sections", "--wide", FIPS)
    address, offset = re.search(r" \.text +PROGBITS +(\w+) (\w+)", sections).groups()
    at = start + int((end - start) * place) - int(address, 16) + int(offset, 16)
    code, changed = bytearray(FIPS.read_bytes()), tmp_path / "keystead"
    code[at] ^= 1
    changed.write_bytes(code)
    changed.chmod(0o755)
    command = [changed, "dev", "--ephemeral", "--listen", "127.0.0.1:0"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)
    assert done.returncode != 0 and done.stdout == ""
    assert "FIPS integrity test failed" in done.stderr


def test_the_page_lists_all_other_cryptography():
    options = "--locked", "--format-version=1", "--features=keystead/fips"
    known, linked = json.loads(output("cargo", "metadata", *options))["packages"], crates()
    categories = {it["name"]: " ".join(it["categories"]) for it in known if it["name"] in linked}
    found = {name for name, text in categories.items() if "cryptography" in text}
    listed = {name for row in table("Cryptography outside the module") for name in row[0]}
    assert found - WITHOUT_ALGORITHMS <= listed <= linked.keys()


def test_the_packages_have_this_program_under_their_own_name(tmp_path):
    assert len(list(PACKAGES.glob("keystead[-_]fips*"))) == 6
    fields = output("dpkg-deb", "--field", package(".deb"), "Package", "Conflicts")
    assert fields == "Package: keystead-fips\nConflicts: keystead\n"
    assert output("rpm", "--query", "--package", "--conflicts", package(".rpm")) == "keystead\n"
    [image] = json.loads(output("tar", "-xOf", package("oci.tar"), "manifest.json"))
    assert "keystead-fips:latest" in image["RepoTags"]
    output("dpkg-deb", "--extract", package(".deb"), tmp_path)
    output("tar", "-xf", package("oci.tar"), "-C", tmp_path)
    output("tar", "-xf", tmp_path / image["Layers"][-1], "-C", tmp_path)
    for folder in "usr/bin", "usr/local/bin":
        assert (tmp_path / folder / "keystead").read_bytes() == FIPS.read_bytes()
    assert "aws-lc-sys" not in crates()
    notices = (tmp_path / "usr/share/doc/keystead/third-party-notices").read_text()
    assert "developed by the OpenSSL Project" in notices

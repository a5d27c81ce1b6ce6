"""A release has both architectures, and reaches a real registry. See `scripts/long release`."""

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import tarfile

import pytest
from support.certificates import Authority
from support.node import ROOT
from support.vault_api import free_port, serving

BUILT = pathlib.Path(os.environ["KEYSTEAD_PACKAGES"])
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
ELF_MACHINES = {"amd64": 62, "arm64": 183}


def run(*command, **how):
    return subprocess.run(command, capture_output=True, text=True, **how)


def output(*command, **how):
    done = run(*command, **how)
    assert done.returncode == 0, done.stderr
    return done.stdout


def file(pattern):
    [found] = BUILT.glob(pattern)
    return found


@pytest.mark.parametrize("name, machine", MACHINES.items())
def test_each_package_names_the_architecture_of_its_program(name, machine, tmp_path):
    deb = file(f"keystead_*_{name}.deb")
    assert output("dpkg-deb", "--field", deb, "Architecture") == f"{name}\n"
    query = ["rpm", "--query", "--package", "--queryformat=%{ARCH}"]
    assert output(*query, file(f"keystead-*.{machine}.rpm")) == machine
    assert file(f"*_{machine}.whl") and file(f"keystead-*-{name}.cdx.json")
    output("dpkg-deb", "--extract", deb, tmp_path)
    program = (tmp_path / "usr/bin/keystead").read_bytes()
    assert program[18] == ELF_MACHINES[name]
    with tarfile.open(file(f"keystead-*-{machine}-linux.tar.gz")) as archive:
        [member] = [it for it in archive if it.name.endswith("bin/keystead")]
        assert archive.extractfile(member).read() == program


@pytest.mark.parametrize("name, machine", MACHINES.items())
def test_each_architecture_has_a_portable_pkcs11_module(name, machine, tmp_path):
    deb = file(f"keystead-pkcs11_*_{name}.deb")
    glibc = output("dpkg-deb", "--field", deb, "Depends").removeprefix("libc6 (>= 2.")
    assert int(glibc.removesuffix(")\n")) <= 28
    query = ["rpm", "--query", "--package", "--queryformat=%{ARCH}"]
    assert output(*query, file(f"keystead_pkcs11-*.{machine}.rpm")) == machine
    assert file(f"keystead_pkcs11-*-{name}.cdx.json")
    output("dpkg-deb", "--extract", deb, tmp_path)
    library = (tmp_path / f"usr/lib/{machine}-linux-gnu/pkcs11/libkeystead-pkcs11.so").read_bytes()
    assert library[18] == ELF_MACHINES[name]
    for folder in ROOT, pathlib.Path.home():
        assert f"{folder}/".encode() not in library
    with tarfile.open(file(f"keystead_pkcs11-*-{machine}-linux.tar.gz")) as archive:
        [member] = [member for member in archive if member.name.endswith(".so")]
        assert archive.extractfile(member).read() == library


@pytest.fixture
def registry(tmp_path):
    """Its address, and the variables with which clients trust it."""
    authority, address = Authority("registry"), f"127.0.0.1:{(port := free_port())}"
    (tmp_path / "ca.pem").write_bytes(authority.pem)
    issued = authority.issue(addresses=["127.0.0.1"])
    certificate, key = issued.write(tmp_path / "tls.crt", tmp_path / "tls.key")
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(tmp_path / "store")}},
        "http": {"addr": address, "tls": {"certificate": certificate, "key": key}},
    }
    (tmp_path / "registry.json").write_text(json.dumps(settings))
    (home := tmp_path / "gnupg").mkdir(0o700)
    with serving(["docker-registry", "serve", "registry.json"], port, tmp_path):
        trusting = {"SSL_CERT_FILE": str(tmp_path / "ca.pem"), "GNUPGHOME": str(home)}
        yield f"{address}/team", os.environ | trusting


def test_only_signed_and_unchanged_files_reach_the_registry(registry, tmp_path):
    (address, env), dist = registry, shutil.copytree(BUILT, tmp_path / "dist")
    push = [ROOT / "scripts/release", "push", dist, address]
    assert "is not signed" in run(*push, env=env).stderr
    output("gpg", "--batch", "--passphrase=", "--quick-generate-key", "signer", "ed25519", env=env)
    output(ROOT / "scripts/release", "sign", dist, "signer", env=env)
    output(*push, env=env)

    version = file("*.tgz").name.removeprefix("keystead-").removesuffix(".tgz")
    for line in file("*.digests").read_text().splitlines():
        name, digest = line.split("@sha256:")
        image = f"docker://{address}/{name}:{version}"
        index = output("skopeo", "inspect", "--raw", image, env=env)
        assert hashlib.sha256(index.encode()).hexdigest() == digest
        for architecture in MACHINES:
            chosen = ["skopeo", f"--override-arch={architecture}", "inspect", "--config", image]
            assert json.loads(output(*chosen, env=env))["architecture"] == architecture
    chart = f"oci://{address}/charts/keystead"
    output("helm", "pull", chart, f"--version={version}", cwd=tmp_path, env=env)
    assert (tmp_path / file("*.tgz").name).read_bytes() == file("*.tgz").read_bytes()

    (dist / file("*.tgz").name).write_bytes(b"another chart")
    assert "has changed" in run(*push, env=env).stderr

"""Programs that were written for Vault need only another address and token."""

import base64
import json
import shutil
import subprocess

import hvac
import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding
from support.node import clean_environment, eventually
from support.tools import tool
from support.vault_api import Vault, b64, free_port, serving


@pytest.fixture
def run(root, tmp_path):
    shell = clean_environment(VAULT_ADDR=root.address, VAULT_TOKEN=root.token, HOME=str(tmp_path))

    def run(command):
        if not shutil.which(command.split()[0], path=shell["PATH"]):
            shell["PATH"] += f":{tool('small_clients')}"
        done = subprocess.run(
            command.split(), env=shell, cwd=tmp_path, capture_output=True, text=True, timeout=120
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


def test_bao(run):
    assert not json.loads(run("bao status -format=json"))["sealed"]
    assert ":root" in run("bao token lookup")
    run("bao write -f transit/keys/of.bao")
    old = run("bao write -field=ciphertext transit/encrypt/of.bao plaintext=aGk=")
    run("bao write -f transit/keys/of.bao/rotate")
    new = run(f"bao write -field=ciphertext transit/rewrap/of.bao ciphertext={old}")
    assert (old[:9], new[:9]) == ("vault:v1:", "vault:v2:")
    for text in (old, new):
        assert run(f"bao write -field=plaintext transit/decrypt/of.bao ciphertext={text}") == "aGk="
    assert "of.bao" in run("bao list transit/keys")
    run("bao write transit/keys/of.bao/config deletion_allowed=true auto_rotate_period=2160h")
    assert run("bao read -field=auto_rotate_period transit/keys/of.bao") == "7776000"
    run("bao delete transit/keys/of.bao")


def test_hvac(root):
    client = hvac.Client(root.address, root.token)
    assert client.is_authenticated() and not client.sys.is_sealed()
    transit, context = client.secrets.transit, b64(b"tenant")
    transit.create_key("hvac", derived=True)
    made = transit.generate_data_key("hvac", "plaintext", context=context)["data"]
    [opened] = transit.decrypt_data("hvac", batch_input=[made | {"context": context}])["data"][
        "batch_results"
    ]
    assert opened["plaintext"] == made["plaintext"]
    with pytest.raises(hvac.exceptions.InvalidRequest, match="authentication failed"):
        transit.decrypt_data("hvac", made["ciphertext"])
    with pytest.raises(hvac.exceptions.InvalidPath):
        transit.read_key("absent")
    assert len(transit.generate_random_bytes(5, "hex")["data"]["random_bytes"]) == 10


@pytest.mark.parametrize(
    "kind, options, scheme",
    [
        ("ed25519", {}, []),
        ("ecdsa-p384", {"hash_algorithm": "sha2-384"}, [ec.ECDSA(hashes.SHA384())]),
        ("rsa-2048", {}, [padding.PSS(padding.MGF1(hashes.SHA256()), 32), hashes.SHA256()]),
        ("rsa-2048", {"signature_algorithm": "pkcs1v15"}, [padding.PKCS1v15(), hashes.SHA256()]),
    ],
)
def test_openssl_verifies_a_signature(root, kind, options, scheme):
    text, message = root.write(f"keys/{kind}", type=kind)["keys"]["1"]["public_key"], b"m" * 5000
    if kind == "ed25519":
        public = ed25519.Ed25519PublicKey.from_public_bytes(base64.b64decode(text))
    else:
        public = serialization.load_pem_public_key(text.encode())
    signature = root.write(f"sign/{kind}", input=b64(message), **options)["signature"]
    public.verify(base64.b64decode(signature.removeprefix("vault:v1:")), message, *scheme)
    for given in (message, b"other"):
        result = root.write(f"verify/{kind}", input=b64(given), signature=signature, **options)
        assert result == {"valid": given == message}


def test_the_requests_of_ceph_for_sse_s3(root):
    name, bucket = "3f2c9a1e.4151.1", {"context": b64(b'{"aws:s3:arn":"arn:aws:s3:::bucket"}')}
    for _ in range(2):
        root.write(f"keys/{name}", type="chacha20-poly1305", derived=True)
    made = root.write(f"datakey/plaintext/{name}", **bucket)
    opened = root.write(f"decrypt/{name}", ciphertext=made["ciphertext"], **bucket)
    assert opened["plaintext"] == made["plaintext"]
    assert root.send("POST", f"keys/{name}/config", {"deletion_allowed": True}) == (204, None)
    assert root.send("DELETE", f"keys/{name}") == (204, None)


def test_sops(run, root, key, tmp_path):
    (file := tmp_path / "secrets.yaml").write_text("password: hunter2\n")
    run(f"sops encrypt -i --hc-vault-transit {root.address}/v1/transit/keys/{key} secrets.yaml")
    assert "hunter2" not in file.read_text()
    assert run("sops decrypt secrets.yaml") == "password: hunter2\n"


def test_cosign(run, tmp_path):
    (tmp_path / "file").write_text("release")
    run("cosign generate-key-pair --kms hashivault://cosign")
    # Empty lists of services and roots keep cosign away from Sigstore's public services.
    run("cosign signing-config create --out services.json")
    run("cosign trusted-root create --out roots.json")
    files = "--trusted-root roots.json --bundle file.bundle file"
    run(f"cosign sign-blob --key hashivault://cosign --signing-config services.json {files}")
    for key in ("cosign.pub", "hashivault://cosign"):
        run(f"cosign verify-blob --key {key} --insecure-ignore-tlog {files}")


def test_openbao_unseals_itself(root, key, tmp_path):
    seal = {"address": root.address, "token": root.token, "key_name": key, "mount_path": "transit"}
    port, peers = free_port(), f"127.0.0.1:{free_port()}"
    listener = {"address": f"127.0.0.1:{port}", "cluster_address": peers, "tls_disable": True}
    bao, command = Vault(f"http://127.0.0.1:{port}", ""), ["bao", "server", "-config=bao.json"]
    settings = {
        "storage": {"raft": {"path": ".", "performance_multiplier": "1"}},
        "seal": {"transit": seal},
    }
    settings |= {
        "listener": {"tcp": listener},
        "api_addr": bao.address,
        "cluster_addr": f"https://{peers}",
    }
    (tmp_path / "bao.json").write_text(json.dumps(settings))

    def wait_until_active():
        eventually(lambda: bao.send("GET", "/sys/health")[0] == 200, 60, lambda: "it is sealed")

    with serving(command, port, tmp_path):
        _, keys = bao.send("PUT", "/sys/init", {"recovery_shares": 1, "recovery_threshold": 1})
        bao.token = keys["root_token"]
        wait_until_active()
        bao.write("/cubbyhole/first", text="hello")
    root.write(f"keys/{key}/rotate")
    with serving(command, port, tmp_path):
        wait_until_active()
        assert bao.send("GET", "/cubbyhole/first")[1]["data"] == {"text": "hello"}

"""The image, alone and as the three nodes of deploy/compose."""

import json
import shutil

import pytest
from support.containers import (
    PATIENCE_SECONDS,
    as_released,
    await_voters,
    bash,
    file_of,
    first_encryption_by_image,
    run,
    stop_image,
)
from support.node import EXPORT, ROOT, eventually, new_client
from support.pages import blocks

pytestmark = pytest.mark.usefixtures("alone")

PAGE = blocks("deploy/README.md")
PORTS = {"kms-0": 9470, "kms-1": 9480, "kms-2": 9490}


def client(port, printed, region):
    exports = dict(found.groups() for found in map(EXPORT.match, printed.splitlines()) if found)
    return new_client(
        "kms",
        endpoint_url=f"http://127.0.0.1:{port}",
        region_name=region,
        aws_access_key_id=exports["AWS_ACCESS_KEY_ID"],
        aws_secret_access_key=exports["AWS_SECRET_ACCESS_KEY"],
    )


def encrypt(kms):
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return kms.encrypt(KeyId=key, Plaintext=b"hello")["CiphertextBlob"]


def decrypts(kms, blobs):
    return all(kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"hello" for blob in blobs)


def inspect(name):
    return json.loads(run("docker", "inspect", name))[0]


def test_the_quick_start(request):
    request.addfinalizer(stop_image)
    first_encryption_by_image()


def test_a_volume_keeps_the_keys(request):
    request.addfinalizer(stop_image)
    run("docker", "load", "--input", file_of("oci.tar"))
    [start] = [block for block in PAGE["The image"] if block.startswith("docker run")]
    blobs = []
    for _ in range(2):
        bash(start)
        eventually(lambda: "# Health" in bash("docker logs keystead"), PATIENCE_SECONDS, str)
        kms = client(9470, bash("docker logs keystead"), "us-east-1")
        blobs.append(encrypt(kms))
        assert decrypts(kms, blobs)
        assert bash("docker stop keystead >&2; docker wait keystead") == "0\n"
        bash("docker rm keystead")


def test_it_has_what_pods_and_seals_need():
    run("docker", "load", "--input", file_of("oci.tar"))
    script = """
        install --mode=0400 /etc/passwd /tmp/; timeout 10 sleep 0; tar -cf /tmp/a /etc/os-release
        test "$(grep -c BEGIN /etc/ssl/certs/ca-certificates.crt)" -gt 100; id
    """
    printed = run("docker", "run", "--rm", "--entrypoint=sh", "keystead", "-ec", script)
    assert printed.startswith("uid=10001(keystead) gid=10001(keystead)")


@pytest.mark.slow
def test_compose_with_a_loss_and_an_upgrade(old, tmp_path, request):
    folder = tmp_path / "deploy/compose"
    shutil.copytree(ROOT / "deploy/compose", folder, ignore=shutil.ignore_patterns("secrets"))
    configuration = folder / "keystead.toml"
    configuration.write_text(as_released(configuration.read_text()))

    def follow(commands, cwd=folder):
        # Debian has Compose 1, and there is no terminal.
        commands = commands.replace("docker compose", "docker-compose")
        return bash(commands.replace(" exec ", " exec -T "), cwd=cwd, input="")

    def await_healthy():
        def health():
            return [inspect(f"keystead_{name}_1")["State"]["Health"]["Status"] for name in PORTS]

        eventually(lambda: set(health()) == {"healthy"}, PATIENCE_SECONDS, health)

    request.addfinalizer(lambda: print(follow("docker compose logs; docker compose down -v")))
    run("docker", "load", "--input", file_of("oci.tar", old))
    start, account = PAGE["Three nodes with Compose"]
    follow(start, tmp_path)
    await_healthy()
    await_voters(lambda command: follow(f"docker compose exec kms-0 {command}"))
    printed = follow(account)
    clients = {name: client(port, printed, "eu-central-1") for name, port in PORTS.items()}
    blobs = [encrypt(kms) for kms in clients.values()]
    for name, port in PORTS.items():
        assert bash(f"docker port keystead_{name}_1") == f"9470/tcp -> 127.0.0.1:{port}\n"
    assert {file.stat().st_mode & 0o777 for file in (folder / "secrets").iterdir()} == {0o400}

    run("docker", "load", "--input", file_of("oci.tar"))
    for name in PORTS:
        follow(f"docker compose up --detach {name}")
        await_healthy()
        assert inspect(f"keystead_{name}_1")["Image"] == inspect("keystead:latest")["Id"]
        assert decrypts(clients[name], blobs)

    follow("docker rm --force keystead_kms-0_1; docker volume rm keystead_data-0")
    blobs.append(encrypt(clients["kms-1"]))
    assert decrypts(clients["kms-2"], blobs)
    follow("docker compose up --detach")
    await_healthy()
    assert decrypts(clients["kms-0"], blobs)

    # Also `run secrets` again, which must keep the seal file.
    follow("docker compose down")
    follow(start, tmp_path)
    await_healthy()
    assert all(decrypts(kms, blobs) for kms in clients.values())

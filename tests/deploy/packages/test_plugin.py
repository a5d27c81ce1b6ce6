"""The Kubernetes plugin under its systemd unit, and in a container like that of its static pod."""

import subprocess

import pytest
import yaml
from support.containers import Machine, file_of, run
from support.node import ROOT, eventually
from support.pages import blocks

UNIT, SOCKET = "keystead-kubernetes-kms", "/run/keystead-kms/kms.sock"
CREDENTIALS = "[default]\naws_access_key_id = test\naws_secret_access_key = test\n"
ENDPOINT = "AWS_ENDPOINT_URL_KMS=http://127.0.0.1:9470"


@pytest.fixture
def machine():
    """With a development node that has the key."""
    with Machine() as machine:
        machine.install("deb")
        machine.run("systemd-run keystead dev --ephemeral --region eu-central-1")
        machine.await_ready()
        caller = "AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_REGION=eu-central-1"
        machine.run(f"{caller} keystead key create --alias kubernetes")
        yield machine


def test_the_unit(machine):
    [settings] = blocks("docs/use/kubernetes.md", ["ini"])["Run the plugin"]
    machine.write("/etc/keystead-kms/environment", f"{settings}{ENDPOINT}\n")
    machine.write("/etc/keystead-kms/credentials", CREDENTIALS)
    machine.run("chmod -R go= /etc/keystead-kms")
    machine.run(*blocks("docs/use/kubernetes.md")["Run the plugin"])
    successes = f"$(journalctl --unit={UNIT} | grep -c 'the key works')"
    machine.until(f"test {successes} = 1")
    # The API server's pod keeps the directory that it has mounted.
    machine.run("mount --bind /run/keystead-kms /mnt")
    machine.run(f"systemctl stop {UNIT} && systemctl start {UNIT}")
    machine.until(f"test {successes} = 2")
    assert machine.holds(f"test /mnt/kms.sock -ef {SOCKET}")
    assert machine.holds(f"systemd-analyze security --threshold=20 {UNIT}")
    machine.run("dpkg --remove keystead")
    assert not machine.holds(f"systemctl is-active {UNIT}")


def test_the_container_of_the_static_pod(machine, alone, tmp_path):
    pod = yaml.safe_load((ROOT / "deploy/static-pod/keystead-kms.yaml").read_text())["spec"]
    [container] = pod["containers"]
    options = ["--read-only", "--cap-drop=ALL", f"--network=container:{machine.name}"]
    options.append(f"--user={container['securityContext']['runAsUser']}")
    options += [f"--env={each['name']}={each['value']}" for each in container["env"]]
    for mount in container["volumeMounts"]:
        (tmp_path / mount["name"]).mkdir(0o700)
        options.append(f"--volume={tmp_path / mount['name']}:{mount['mountPath']}")
    (tmp_path / "credentials/credentials").write_text(CREDENTIALS)
    run("docker", "load", "--input", file_of("oci.tar"))
    command = [*options, f"--env={ENDPOINT}", container["image"], *container["args"]]
    name = run("docker", "run", "--detach", "--rm", *command).strip()

    def log():
        return subprocess.getoutput(f"docker logs {name}")

    try:
        eventually(lambda: "the key works" in log(), 60, log)
        assert (tmp_path / "socket/kms.sock").is_socket()
    finally:
        run("docker", "stop", name, check=False)

"""The pods of the Helm chart, as processes: each kind of seal, scaling and backups."""

import json
import os
import pathlib
import subprocess
import tempfile

import pytest
from chart import needs_helm, render
from deployment import PATIENCE_SECONDS, deployed
from load import Load
from node import REGION, Node, eventually
from region import opens, seal

pytestmark = needs_helm

NO_FILE = {"file": {"secret": ""}}


@pytest.fixture
def own():
    with tempfile.TemporaryDirectory(prefix="keystead-") as name:
        yield pathlib.Path(name)


def shell(deployment, command, pod="keystead-0"):
    """Runs a command, and again if it says so: a busy machine has elections."""
    for _ in range(5):
        done = deployment.run_in(pod)("sh", "-c", command)
        if "try again" not in done.stderr:
            break
    assert done.returncode == 0, done.stderr
    return done.stdout


def seals(deployment):
    status = json.loads(shell(deployment, "keystead seal status --output json"))
    return [each["Seal"] for each in status["Seals"]]


def restart_all(deployment):
    for name in deployment.pods.names:
        deployment.pods.pods[name].vanish()
    for name in deployment.pods.names:
        deployment.pods.create(name)


def assert_sealed_only_by(kind, deployment):
    blob = seal(deployment.client_of("keystead-0"))
    restart_all(deployment)
    deployment.pods.await_ready()
    assert opens(deployment.client_of("keystead-2"), blob)
    assert [name.startswith(kind) for name in seals(deployment)] == [True]


class TestSeals:
    def test_an_hsm(self, own, programs):
        (own / "tokens").mkdir()
        (own / "hsm.conf").write_text(f"directories.tokendir = {own}/tokens\n")
        command = "softhsm2-util --init-token --free --label keystead --pin 1234 --so-pin 5678"
        variables = os.environ | {"SOFTHSM2_CONF": f"{own}/hsm.conf"}
        subprocess.run(command.split(), env=variables, check=True)
        chart = render(
            seal=NO_FILE | {"pkcs11": {"module": "/usr/lib/softhsm/libsofthsm2.so"}},
            env=[{"name": "SOFTHSM2_CONF", "value": f"{own}/hsm.conf"}],
        )
        with deployed(own, programs, chart, {"keystead-pin": {"pin": b"1234"}}) as deployment:
            assert_sealed_only_by("pkcs11", deployment)

    def test_another_kms(self, own, programs, request):
        other = Node(["--ephemeral"]).start()
        request.addfinalizer(other.stop)
        key = other.client().create_key()["KeyMetadata"]["Arn"]
        kms = {"key": key, "region": REGION, "endpoint": f"http://localhost:{other.port}"}
        chart = render(seal=NO_FILE | {"kms": kms}, envFrom=[{"secretRef": {"name": "aws"}}])
        aws = {"AWS_ACCESS_KEY_ID": b"test", "AWS_SECRET_ACCESS_KEY": b"test"}
        aws["AWS_EC2_METADATA_DISABLED"] = b"true"
        with deployed(own, programs, chart, {"aws": aws}) as deployment:
            assert_sealed_only_by("kms", deployment)

    def test_a_passphrase_and_shares(self, own, programs):
        passphrase = "printf '%s\\n' 'correct horse battery staple'"
        with deployed(own, programs, render()) as deployment:
            blob, [file] = seal(deployment.client_of("keystead-0")), seals(deployment)
            shell(deployment, f"{passphrase} | keystead seal add --passphrase")
            printed = shell(deployment, "keystead seal add --shares 2/3").split()
            shares = [f"echo {share}" for share in sorted(printed, key=len)[-2:]]
            shell(deployment, f"{passphrase} | keystead seal remove {file}")
            deployment.pods.apply(render(seal=NO_FILE | {"manual": True}))
            restart_all(deployment)
            for name, pod in deployment.pods.pods.items():
                eventually(
                    lambda pod=pod: "sealed" in pod.run("keystead", "status").stdout,
                    PATIENCE_SECONDS,
                    pod.container.tail,
                )
                for secret in [passphrase] if name == "keystead-0" else shares:
                    shell(deployment, f"{secret} | keystead unseal", name)
            deployment.pods.await_ready()
            assert opens(deployment.client_of("keystead-2"), blob)


class TestOperation:
    @pytest.mark.slow
    def test_from_three_to_five_and_back_fails_no_call(self, own, programs):
        with deployed(own, programs, render()) as deployment:
            pods = deployment.pods
            with Load(deployment.client).running() as load:
                pods.apply(render(replicas=5))
                pods.scale()
                assert len(deployment.await_voters()) == 5
                blob = seal(deployment.client_of("keystead-4"))
                shell(deployment, "keystead cluster transfer-leader keystead-4")
                load.advance()
                pods.apply(render(replicas=3))
                pods.scale()
                for name in ("keystead-4", "keystead-3"):
                    shell(deployment, f"keystead cluster remove {name}")
                assert len(deployment.await_voters()) == 3
            # The three tolerate a loss again.
            pods.pods[deployment.follower()].vanish()
            assert opens(deployment.client(), blob)

    def test_each_pod_copies_its_backups(self, own, programs):
        with deployed(own, programs, render(backup={"enabled": True, "claim": "nfs"})) as running:
            eventually(
                lambda: {it.parent.name for it in own.glob("nfs/*/*.backup")}
                == set(running.pods.names),
                PATIENCE_SECONDS,
                lambda: [pod.container.tail() for pod in running.pods.pods.values()],
            )

"""Each kind of seal, also after all pods were deleted."""

import json

import pytest
from deploy.helm.namespace import PODS, REGION, VERSION
from support.pages import blocks

pytestmark = pytest.mark.long

NO_FILE = {"file": {"secret": ""}}


def seals(here):
    status = json.loads(here.operate("seal status --output json"))
    return [each["Seal"] for each in status["Seals"]]


def assert_sealed_only_by(kind, here):
    here.start_client()
    blob = here.call("encrypt")
    here.sh(f"kubectl delete pod {' '.join(PODS)}")
    here.await_ready()
    assert here.call("decrypt", blob) == "old"
    assert [name.startswith(kind) for name in seals(here)] == [True]


def test_an_hsm(here):
    here.create_claim("hsm")
    mount, variable = {"name": "hsm", "mountPath": "/hsm"}, {"name": "SOFTHSM2_CONF"}
    variable["value"], volume = "/hsm/conf", {"persistentVolumeClaim": {"claimName": "hsm"}}
    volume["name"] = "hsm"
    script = """mkdir /hsm/tokens; echo 'directories.tokendir = /hsm/tokens' >/hsm/conf
        softhsm2-util --init-token --free --label keystead --pin 1234 --so-pin 5678
        touch /hsm/ready; sleep infinity"""
    container = {
        "image": f"keystead:{VERSION}",
        "command": ["sh", "-ec", script],
        "env": [variable],
        "volumeMounts": [mount],
        "readinessProbe": {"exec": {"command": ["test", "-e", "/hsm/ready"]}, "periodSeconds": 1},
    }
    owner = {"fsGroup": 10001, "fsGroupChangePolicy": "OnRootMismatch"}
    here.start_pod("hsm", container, volumes=[volume], securityContext=owner)
    here.sh("kubectl create secret generic keystead-pin --from-literal=pin=1234")
    seal = NO_FILE | {"pkcs11": {"module": "/usr/lib/softhsm/libsofthsm2.so"}}
    here.install(seal=seal, env=[variable], extraVolumes=[volume], extraVolumeMounts=[mount])
    assert_sealed_only_by("pkcs11", here)


def test_another_kms(new_namespace):
    other, here = new_namespace(), new_namespace()
    other.install()
    other.start_client()
    other.call("encrypt")
    key = json.loads(other.operate("audit export --operation Encrypt"))["resources"][0]["ARN"]
    here.sh(f"kubectl create configmap other --from-file={other.folder}/ca.crt")
    variables = other.credentials | {"SSL_CERT_FILE": "/mnt/ca/ca.crt"}
    variables["AWS_EC2_METADATA_DISABLED"] = "true"
    kms = {"key": key, "region": REGION, "endpoint": f"https://keystead.{other.name}.svc:9470"}
    here.install(
        seal=NO_FILE | {"kms": kms},
        env=[{"name": name, "value": value} for name, value in variables.items()],
        extraVolumes=[{"name": "ca", "configMap": {"name": "other"}}],
        extraVolumeMounts=[{"name": "ca", "mountPath": "/mnt/ca"}],
    )
    assert_sealed_only_by("kms", here)


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Unseal by shares")
def test_shares(here):
    def unseal(pod):
        status = f"kubectl exec {pod} -- keystead node status"
        here.until(lambda: pod not in here.ready_pods() and "sealed" in here.attempt(status).stdout)
        for share in shares:
            here.sh(command.replace("keystead-2", pod), f"{share}\n")

    [command] = blocks("docs/recover/helm-runbooks.md")["Unseal by shares"]
    here.install()
    here.start_client()
    blob, [file] = here.call("encrypt"), seals(here)
    shares = sorted(here.operate("seal add --shares 2/3").split(), key=len)[-2:]
    here.operate(f"seal remove {file}", stdin="\n".join(shares) + "\n")
    here.write_values(seal=NO_FILE | {"manual": True})
    here.upgrade("")
    for pod in reversed(PODS):
        unseal(pod)
    here.await_ready()
    assert here.call("decrypt", blob) == "old"

    here.lose(PODS[1:])
    literals = [f"--from-literal={at}={share}" for at, share in enumerate(shares)]
    here.sh(f"kubectl create secret generic shares {' '.join(literals)}")
    here.upgrade("--set recovery.fromPod=keystead-0,recovery.secret=shares --wait --wait-for-jobs")
    here.sh("kubectl delete persistentvolumeclaim data-keystead-{1,2} --ignore-not-found")
    here.upgrade("")
    for pod in PODS:
        unseal(pod)
    here.await_ready()
    assert here.call("decrypt", blob) == "old"

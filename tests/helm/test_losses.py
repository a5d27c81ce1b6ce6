"""Lost volumes, and the way back by the manual alone."""

import time

import images
import pytest
from namespace import CHART, PODS

pytestmark = pytest.mark.slow

RUNBOOKS = "docs/helm-runbooks.md"
STORAGE = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage-secret"}
BACK_WITHIN_SECONDS = 300


def start_seaweedfs(here):
    """Returns the values for copies of backups to its bucket, which has Object Lock."""
    here.kubernetes.load("seaweedfs", images.seaweedfs)
    literals = " ".join(f"--from-literal={name}={value}" for name, value in STORAGE.items())
    here.sh(f"kubectl create secret generic storage {literals}")
    here.sh("kubectl create secret tls s3 --cert=tls.crt --key=tls.key")
    arguments = """server -dir=/tmp -ip=127.0.0.1 -ip.bind=0.0.0.0 -master.telemetry=false
        -master.peers=none -master.volumeSizeLimitMB=16 -volume.max=32 -volume.minFreeSpace=0
        -s3 -s3.cert.file=/mnt/tls.crt -s3.key.file=/mnt/tls.key"""
    container = {
        "image": "seaweedfs:test",
        "command": ["weed", *arguments.split()],
        "workingDir": "/tmp",
        "env": [{"name": "WEED_MASTER_VOLUME_GROWTH_COPY_1", "value": "1"}],
        "envFrom": [{"secretRef": {"name": "storage"}}],
        "volumeMounts": [{"name": "tls", "mountPath": "/mnt"}],
        "readinessProbe": {"tcpSocket": {"port": 8333}, "periodSeconds": 1},
    }
    here.start_pod("s3", container, volumes=[{"name": "tls", "secret": {"secretName": "s3"}}])
    here.sh("kubectl expose pod s3 --port 8333")
    endpoint = f"https://s3.{here.name}.svc:8333"
    variables = STORAGE | {"AWS_ENDPOINT_URL": endpoint, "AWS_DEFAULT_REGION": "us-east-1"}
    create = here.client_script(["create_bucket", "backups"], variables=variables)
    here.until(lambda: here.attempt(create).returncode == 0)
    # Without a Region, as such stores need none.
    s3 = {"url": "s3://backups/keystead", "endpoint": endpoint}
    trust = {"SSL_CERT_FILE": "/mnt/ca/ca.crt", "AWS_EC2_METADATA_DISABLED": "true"}
    return {
        "backup": {"enabled": True, "every": "15s", "keep": 2, "s3": s3},
        "envFrom": [{"secretRef": {"name": "storage"}}],
        "env": [{"name": name, "value": value} for name, value in trust.items()],
        "extraVolumes": [{"name": "ca", "configMap": {"name": "client"}}],
        "extraVolumeMounts": [{"name": "ca", "mountPath": "/mnt/ca"}],
    }


def await_new_copy(here):
    """The second copy from now on is of a backup that began after now."""
    enough = here.logs("keystead-2").count("backup copied") + 2
    here.until(lambda: here.logs("keystead-2").count("backup copied") >= enough)


def assert_stranded(here, lost):
    here.until(lambda: all("recovery.fromPod" in here.logs(pod) for pod in lost))
    assert here.ready_pods() == []


def assert_back(here, heading, blob):
    began = time.monotonic()
    assert "continues from" in here.follow(RUNBOOKS, heading)
    here.await_ready()
    assert here.call("decrypt", blob) == "old"
    seconds = time.monotonic() - began
    print(f"{heading}: back after {seconds:.0f} s")
    assert seconds < BACK_WITHIN_SECONDS
    assert sorted(here.voters()) == PODS


@pytest.mark.runs("docs/helm-runbooks.md", "Restore from S3")
def test_the_cluster_comes_back_from_s3(here):
    here.start_client()
    values = start_seaweedfs(here)
    values["backup"]["archive"] = False
    here.install(**values)
    blob = here.call("encrypt")
    await_new_copy(here)
    here.lose(PODS, ["data", "audit"])
    assert_stranded(here, PODS)
    refused = here.attempt("kubectl exec keystead-0 -- keystead cluster create")
    assert "earlier cluster's backups in s3://backups/keystead/" in refused.stderr
    assert_back(here, "Restore from S3", blob)

    blob = here.call("encrypt")
    await_new_copy(here)
    here.lose(PODS[:2])
    assert_stranded(here, PODS[:2])
    here.lose(PODS[2:])
    assert_back(here, "Restore from S3", blob)


def test_the_archive_has_the_keys_since_the_last_backup(here):
    here.start_client()
    values = start_seaweedfs(here)
    values["backup"] |= {"every": "24h", "archiveBeforeUse": True}
    here.install(**values)
    here.until(lambda: all("backup copied" in here.logs(pod) for pod in PODS))
    blobs = []
    for _ in range(2):
        blobs.append(here.call("encrypt"))
        here.lose(PODS, ["data", "audit"])
        assert_stranded(here, PODS)
        assert_back(here, "Restore from S3", blobs[-1])
    assert here.call("decrypt", blobs[0]) == "old"


@pytest.mark.runs("docs/helm-runbooks.md", "Recover from one volume")
def test_the_cluster_comes_back_from_one_volume(here):
    here.install()
    here.start_client()
    blob, lost = here.call("encrypt"), ["keystead-0", "keystead-2"]
    here.lose(lost)
    assert_stranded(here, lost)
    # Without a majority, the probes take a pod out of service, and do not restart it.
    [status] = here.get("pod keystead-1")["status"]["containerStatuses"]
    assert status["restartCount"] == 0
    assert_back(here, "Recover from one volume", blob)


def refusal(here, flags=""):
    done = here.attempt(f"helm upgrade keystead {CHART} --values values.yaml {flags}")
    assert done.returncode == 1, done.stdout
    return done.stderr


def test_mistakes_on_the_way_back_from_copies_in_a_claim(here):
    here.create_claim("nfs")
    here.install(backup={"enabled": True, "every": "15s", "claim": "nfs"})
    here.start_client()
    blob = here.call("encrypt")
    await_new_copy(here)
    restore = "--set recovery.fromBackup=/var/backups/keystead --wait --wait-for-jobs"
    assert "needs no recovery" in refusal(here, restore)

    # Two members are left, but do not run for a while.
    here.sh("kubectl scale statefulset keystead --replicas 0")
    here.until(lambda: not here.get("pods --selector app.kubernetes.io/name=keystead")["items"])
    here.sh("kubectl delete persistentvolumeclaim data-keystead-0")
    assert "data-keystead-0 does not exist" in refusal(here, restore)
    here.sh("kubectl scale statefulset keystead --replicas 1")
    here.until(lambda: "waiting for a cluster" in here.logs("keystead-0"))

    here.sh("kubectl scale statefulset keystead --replicas 0")
    here.upgrade("--set recovery.fromBackup=/var/backups/none")
    here.sh("kubectl wait job/keystead-recover --for=condition=Failed --timeout 2m")
    assert "delete job keystead-recover" in refusal(here, restore)
    assert "delete job keystead-recover" in refusal(here)
    here.sh("kubectl delete job keystead-recover")
    here.upgrade(restore)
    assert "has succeeded" in refusal(here, "--reuse-values")

    claims = "delete persistentvolumeclaim data-keystead-1 data-keystead-2"
    assert claims in refusal(here)
    here.sh(f"kubectl {claims}")
    here.upgrade()
    assert here.call("decrypt", blob) == "old"
    assert sorted(here.voters()) == PODS

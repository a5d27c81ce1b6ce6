"""Lost volumes, and the way back by what the program prints."""

import json
import re
import time

import pytest
from deploy.helm import images
from deploy.helm.advice import follow_advice, job_log, run_steps, upload
from deploy.helm.namespace import CHART, CONFINED, PODS, VERSION

pytestmark = pytest.mark.long

RUNBOOKS = "docs/recover/helm-runbooks.md"
STORAGE = {"AWS_ACCESS_KEY_ID": "storage", "AWS_SECRET_ACCESS_KEY": "storage-secret"}
FROM_S3 = "fromBackup=s3://backups/keystead"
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
    here.until(lambda: all("keystead recover" in here.logs(pod) for pod in lost))
    assert here.ready_pods() == []


def assert_back(here, source, blob):
    """By the runbook of 0.4.0, which deletes the other claims."""
    began = time.monotonic()
    here.upgrade(f"--set recovery.{source} --wait --wait-for-jobs")
    assert "continues from" in job_log(here)
    recovered = source.removeprefix("fromPod=") if "fromPod" in source else PODS[0]
    claims = " ".join(f"data-{pod}" for pod in PODS if pod != recovered)
    here.sh(f"kubectl delete persistentvolumeclaim {claims}")
    here.upgrade()
    here.await_ready()
    assert here.call("decrypt", blob) == "old"
    seconds = time.monotonic() - began
    print(f"{source}: back after {seconds:.0f} s")
    assert seconds < BACK_WITHIN_SECONDS
    assert sorted(here.voters()) == PODS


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
    assert_back(here, FROM_S3, blob)

    blob = here.call("encrypt")
    await_new_copy(here)
    here.lose(PODS[:2])
    assert_stranded(here, PODS[:2])
    here.lose(PODS[2:])
    assert_back(here, FROM_S3, blob)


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
        assert_back(here, FROM_S3, blobs[-1])
    assert here.call("decrypt", blobs[0]) == "old"


def test_the_cluster_comes_back_from_one_volume(here):
    here.install()
    here.start_client()
    blob, lost = here.call("encrypt"), ["keystead-0", "keystead-2"]
    here.lose(lost)
    assert_stranded(here, lost)
    # Without a majority, the probes take a pod out of service, and do not restart it.
    [status] = here.get("pod keystead-1")["status"]["containerStatuses"]
    assert status["restartCount"] == 0
    assert_back(here, "fromPod=keystead-1", blob)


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


def install_with_archive(here):
    """The backups are older than every key, and a key serves only when the archive has it."""
    here.start_client()
    values = start_seaweedfs(here)
    values["backup"] |= {"every": "24h", "archiveBeforeUse": True}
    here.install(**values)
    here.until(lambda: all("backup copied" in here.logs(pod) for pod in PODS))


def forbid_new_pods(here):
    here.sh("kubectl create quota none --hard=pods=0")


def allow_new_pods(here):
    # Any change ends the controller's back-off.
    here.sh("kubectl delete quota none; kubectl annotate statefulset keystead retry=now")


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Recover")
def test_two_disks_are_lost_and_the_third_is_behind_the_archive(here):
    install_with_archive(here)
    revoked = here.call("encrypt")
    forbid_new_pods(here)
    here.sh("kubectl delete pod keystead-2")
    here.call("disable_key_of", revoked)
    blob = here.call("encrypt")
    here.lose(PODS[:2])
    allow_new_pods(here)
    assert_stranded(here, PODS[:2])
    here.until(lambda: "it runs, but does not serve" in here.follow(RUNBOOKS, "Recover"))
    for command in ("cluster recover", "backup restore s3://backups/keystead"):
        refused = here.attempt(f"kubectl exec keystead-2 -- keystead {command}")
        assert "exec -it keystead-2 -- keystead recover" in refused.stderr
    assert "only follows a recovery" in refusal(here, "--set recovery.step=join")

    log = run_steps(here, here.follow(RUNBOOKS, "Recover"))
    assert "member keystead-2" in log and "continues from" in log
    assert "recovery.step=join" in refusal(here)
    assert "systemctl" not in follow_advice(here, log)
    assert [here.call("decrypt", it) for it in (blob, revoked)] == ["old", "DisabledException"]
    here.until(lambda: sorted(here.voters()) == PODS)
    survey = json.loads(here.operate("recover --plan --output json", "keystead-2"))
    assert survey["Plan"]["Action"] == "Nothing"
    assert "OldData" in [it["Kind"] for one in survey["Histories"] for it in one["Sources"]]


def test_the_site_is_gone(here):
    def move_to_new_site():
        here.sh("helm uninstall keystead --wait; kubectl delete persistentvolumeclaims --all")
        here.sh(f"helm install keystead {CHART} --values values.yaml --set createCluster=false")
        assert_stranded(here, PODS)

    install_with_archive(here)
    revoked = here.call("encrypt")
    here.call("disable_key_of", revoked)
    blob = here.call("encrypt")
    move_to_new_site()
    follow_advice(here, here.operate("recover --plan --drill"))
    assert here.call("decrypt", blob) == "old"
    of_drill = here.call("encrypt")

    move_to_new_site()
    asked = here.attempt("kubectl exec keystead-1 -- keystead recover")
    assert asked.returncode == 1
    follow_advice(here, asked.stdout)
    assert [here.call("decrypt", it) for it in (blob, revoked)] == ["old", "DisabledException"]
    assert here.call("decrypt", of_drill) != "old"
    here.until(lambda: sorted(here.voters()) == PODS)


def test_the_volume_of_a_pod_that_does_not_start_is_not_overlooked(here):
    gate = {
        "name": "gate",
        "image": f"keystead:{VERSION}",
        "command": ["bash", "-c", "[[ ! -e /data/stuck || $HOSTNAME != keystead-2 ]]"],
        "securityContext": CONFINED,
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    here.create_claim("nfs")
    backup = {"enabled": True, "claim": "nfs", "archive": False}
    here.install(extraInitContainers=[gate], backup=backup)
    here.until(lambda: all("backup copied" in here.logs(pod) for pod in PODS))
    here.start_client()
    here.sh("kubectl exec keystead-0 -- keystead backup create - >monday.keystead")
    blob = here.call("encrypt")
    here.until(lambda: "keys: 1." in here.operate("recover --plan", "keystead-2"))
    here.sh("kubectl exec keystead-2 -- touch /var/lib/keystead/stuck")
    forbid_new_pods(here)
    here.lose(PODS[:2])
    here.sh("kubectl delete pod keystead-2")
    allow_new_pods(here)
    assert_stranded(here, PODS[:2])

    def recover(flags=""):
        here.upgrade(f"--set recovery.step=recover --set 'recovery.sources={{upload}}' {flags}")
        upload(here, "monday.keystead")
        return job_log(here)

    def accept(log):
        print(log)
        assert "nothing was changed" in log
        here.sh(re.search(r"^  (kubectl .* delete jobs .*)", log, re.MULTILINE)[1])
        return re.search(r"--set recovery.choose=\w+", log)[0]

    here.upgrade("--set recovery.step=plan --set 'recovery.claims={data-keystead-2}'")
    plan = job_log(here, "keystead-plan")
    assert "keys: 1." in plan and "recovery.step=recover" in plan, plan

    log = recover()
    assert "at keystead-2.keystead-peers:9471 were not read" in log, log
    log = run_steps(here, recover(accept(log)))
    assert "has not prepared the claim data-keystead-2" in refusal(here)
    here.upgrade(f"--set recovery.step=join {accept(log)}")
    job_log(here, "keystead-join-1")
    assert "exec -it keystead-2 -- keystead recover" in job_log(here, "keystead-join-2")
    here.write_values(backup=backup)
    here.upgrade()
    assert here.call("decrypt", blob) != "old"
    choice = re.search(r"--choose h\w+", here.operate("recover --plan", "keystead-2"))[0]
    here.operate(f"recover --yes {choice}", "keystead-2")
    here.call("enable_keys")
    assert here.call("decrypt", blob) == "old"

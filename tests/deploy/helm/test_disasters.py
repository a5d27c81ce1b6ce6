"""Disasters of a release that `helm template | kubectl apply` manages, without Helm's checks."""

import base64
import contextlib
import json
import time

import pytest
from deploy.helm.advice import follow_advice, job_log, upload
from deploy.helm.namespace import CHART, PODS, VERSION
from support.pages import blocks
from support.releases import THIRD

pytestmark = pytest.mark.long

RUNBOOKS = "docs/recover/helm-runbooks.md"
SECRETS = "secrets keystead-seal keystead-join keystead-tls"
PRUNE = "--prune --selector app.kubernetes.io/instance=keystead"
SEAL_LOST = "no automatic seal can be used any more"
METRICS = r"exec 3<>/dev/tcp/localhost/9472; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3"
# What docs/start/helm.md says to do for each `helm upgrade` of a runbook.
WITHOUT_UPGRADES = """helm() {
    shift
    command helm template "$@" --skip-tests | kubectl apply -f -
}
"""


def apply(here, values="", how="", chart=CHART):
    template = f"helm template keystead {chart} --values values.yaml --skip-tests {values}"
    here.sh(f"{template} | kubectl apply {how} -f -")


def follow(here, heading):
    return here.sh(WITHOUT_UPGRADES + "".join(blocks(RUNBOOKS)[heading]))


def await_jobs(here):
    here.sh("kubectl wait jobs --all --for=condition=Complete --timeout 4m")


def first_ciphertext(here):
    here.await_ready()
    here.create_account()
    here.start_client()
    return here.call("encrypt")


def install(here):
    here.create_secrets()
    here.write_values()
    apply(here)
    return first_ciphertext(here)


def secrets(here, which=SECRETS):
    return [secret["data"] for secret in here.get(which)["items"]]


def trust_generated_ca(here):
    authority = here.get("secret keystead-tls")["data"]["ca.crt"]
    (here.folder / "ca.crt").write_bytes(base64.b64decode(authority))


def scale(here, count):
    here.sh(f"kubectl scale statefulset keystead --replicas {count}")
    selected = "pods --selector app.kubernetes.io/name=keystead"
    here.until(lambda: len(here.get(selected)["items"]) == count)


def assert_survives_a_restart(here, blob):
    here.sh(f"kubectl delete pod {' '.join(PODS)} --ignore-not-found")
    here.await_ready()
    assert here.call("decrypt", blob) == "old"


@contextlib.contextmanager
def volumes(here):
    """Gives the start of a command that runs where each pod's data is in a folder of its name."""
    container = {
        "image": f"keystead:{VERSION}",
        "command": ["sleep", "infinity"],
        "workingDir": "/mnt",
        "volumeMounts": [{"name": pod, "mountPath": f"/mnt/{pod}"} for pod in PODS],
    }
    claims = [{"name": pod, "persistentVolumeClaim": {"claimName": f"data-{pod}"}} for pod in PODS]
    owner = {"fsGroup": 10001, "fsGroupChangePolicy": "OnRootMismatch"}
    here.start_pod("volumes", container, volumes=claims, securityContext=owner)
    yield "kubectl exec -i volumes --"
    here.sh("kubectl delete pod volumes")


def snapshot(here):
    """Returns an archive of all volumes. The pods are stopped afterwards."""
    scale(here, 0)
    with volumes(here) as inside:
        pack = f"{inside} sh -c 'tar -c --exclude lost+found --exclude reserve keystead-*/*'"
        # On a busy machine, kubectl may lose the end of the output.
        here.until(
            lambda: here.attempt(f"{pack} >volumes.tar; tar -tf volumes.tar").returncode == 0
        )
    return here.folder / "volumes.tar"


def put_back(here, archive, pods):
    with volumes(here) as inside:
        for pod in pods:
            here.sh(f"{inside} sh -c 'rm -rf {pod}/*; tar -x {pod}' <{archive}")


@pytest.mark.runs("docs/start/helm.md", "Argo CD and helm template")
def test_a_trial_keeps_the_operators_secrets(here):
    here.create_secrets()
    own = secrets(here)
    here.write_values(trial=True)
    here.follow("docs/start/helm.md", "Argo CD and helm template")
    await_jobs(here)
    assert secrets(here) == own


def test_generated_secrets_survive_force_and_pruning(here):
    here.write_values(trial=True)
    apply(here)
    await_jobs(here)
    trust_generated_ca(here)
    generated, blob = secrets(here), first_ciphertext(here)
    for how in ("--force", PRUNE):
        apply(here, "--set image.pullPolicy=Never", how)
        await_jobs(here)
        assert secrets(here) == generated
    assert_survives_a_restart(here, blob)


@pytest.mark.runs("docs/reference/earlier-upgrades.md", "From 0.3.0 or earlier")
@pytest.mark.parametrize("tool", ["helm", "kubectl"])
def test_a_released_trial_keeps_its_secrets(here, tool):
    chart, tag = here.unpack_chart(THIRD), f"--set image.tag={THIRD.version}"
    here.write_values(trial=True)
    if tool == "helm":
        here.sh(f"helm install keystead {chart} --values values.yaml {tag}")
    else:
        apply(here, tag, chart=chart)
    trust_generated_ca(here)
    generated, blob = secrets(here), first_ciphertext(here)
    if tool == "helm":
        here.sh(f"helm upgrade keystead {CHART} --reuse-values")
    else:
        here.follow("docs/reference/earlier-upgrades.md", "From 0.3.0 or earlier")
        apply(here, tag, PRUNE)
        await_jobs(here)
    assert secrets(here) == generated
    assert_survives_a_restart(here, blob)


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Put the seal back")
def test_a_pod_misses_its_seal_before_a_restart(here):
    def await_seals(count):
        def is_reported():
            # Any change of the pod makes the kubelet refresh its files now, not within a minute.
            here.sh(f"kubectl annotate --overwrite pod keystead-0 refresh={time.time()}")
            metrics = here.sh("kubectl exec -i keystead-0 -- bash", METRICS)
            return f"\nkeystead_automatic_seals {count}\n" in metrics

        here.until(is_reported)

    blob = install(here)
    other = json.dumps({"data": {"seal.key": base64.b64encode(bytes(range(32))).decode()}})
    await_seals(1)
    for mistake in (f"patch secret keystead-seal --patch '{other}'", "delete secret keystead-seal"):
        here.sh(f"rm -f rescued.key; kubectl {mistake}")
        await_seals(0)
        follow(here, "Put the seal back")
        await_seals(1)
    assert here.logs("keystead-0").count(SEAL_LOST) == 2
    assert_survives_a_restart(here, blob)


def test_a_new_job_creates_no_cluster_beside_the_old_trail(here):
    def has_refused():
        assert here.ready_pods() == []
        logs = here.attempt("kubectl logs --selector app.kubernetes.io/name=keystead-job").stdout
        return "earlier cluster's audit records in /var/log/keystead" in logs

    install(here)
    scale(here, 0)
    here.sh("kubectl delete persistentvolumeclaim data-keystead-{0,1,2}")
    apply(here, "--set image.pullPolicy=Never")
    here.until(has_refused)
    here.until(lambda: all("refusing to create an empty" in here.logs(pod) for pod in PODS))
    assert here.ready_pods() == []
    here.operate("cluster create --ignore-earlier-cluster")
    here.await_ready()


def test_a_copy_in_another_namespace_does_not_disturb_the_original(new_namespace):
    here, drill = new_namespace(), new_namespace()
    blob, voters = install(here), here.voters()
    archive = snapshot(here)
    scale(here, 3)
    here.await_ready()

    def addresses(namespace):
        pods = namespace.get("pods --selector app.kubernetes.io/name=keystead")["items"]
        return [f" {pod['status']['podIP']}\n" for pod in pods if "podIP" in pod["status"]]

    def remembered(pod):
        return here.sh(f"kubectl exec {pod} -- cat /var/lib/keystead/member-addresses")

    for secret in here.get(SECRETS)["items"]:
        drill.apply(secret | {"metadata": {"name": secret["metadata"]["name"]}})
    for pod in PODS:
        drill.create_claim(f"data-{pod}")
    put_back(drill, archive, PODS)
    # The original has moved since it was stopped. Snapshots of running pods have its addresses.
    here.until(lambda: all(it in "".join(map(remembered, PODS)) for it in addresses(here)))
    with volumes(drill) as inside:
        for pod in PODS:
            drill.sh(f"{inside} tee {pod}/member-addresses", remembered(pod))
    drill.write_values()

    def assert_copy_is_unknown():
        stored = "".join(map(remembered, PODS))
        assert [it for it in addresses(drill) if it in stored] == []

    def is_refused():
        assert_copy_is_unknown()
        return any("runs on a copy of the data directory" in here.logs(pod) for pod in PODS)

    with here.under_load("changes") as figures:
        apply(drill)
        here.until(is_refused)
        # Longer than DNS may deny the names of the copy's pods.
        for _ in range(10):
            time.sleep(4)
            assert_copy_is_unknown()
    assert figures["failures"] == []
    statuses = [here.get(f"pod {pod}")["status"]["containerStatuses"][0] for pod in PODS]
    assert [status["restartCount"] for status in statuses] == [0, 0, 0]
    here.sh("kubectl delete pod keystead-1")
    here.await_ready()
    assert_copy_is_unknown()
    assert here.voters() == voters and here.call("decrypt", blob) == "old"


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Salvage keys")
def test_the_cluster_comes_back_from_a_file(here):
    def restore():
        apply(here, "--set recovery.fromBackup=upload")
        upload(here, "monday.keystead")
        return job_log(here)

    blob = install(here)
    follow(here, "Back up")
    here.lose(PODS)
    here.until(lambda: all("waiting for a cluster" in here.logs(pod) for pod in PODS))
    file = here.folder / "monday.keystead"
    whole = file.read_bytes()
    file.write_bytes(whole[:-20])
    assert "continues from" not in restore()
    assert here.get("job keystead-recover")["status"]["failed"] == 1
    here.sh("kubectl delete job keystead-recover --cascade=foreground")

    file.write_bytes(whole)
    assert "continues from" in follow_advice(here, restore(), WITHOUT_UPGRADES)
    follow(here, "Salvage keys")
    assert here.call("decrypt", blob) == "old"
    assert sorted(here.voters()) == PODS


def test_no_key_of_a_fork_is_lost(here):
    blobs, archive = [install(here)], snapshot(here)
    scale(here, 3)
    here.await_ready()
    blobs.append(here.call("encrypt"))
    scale(here, 0)
    put_back(here, archive, PODS[:2])
    scale(here, 2)
    here.await_ready(PODS[:2])
    blobs.append(here.call("encrypt"))
    scale(here, 3)
    listings = [f"kubectl exec {pod} -- ls /var/lib/keystead" for pod in PODS]
    here.until(lambda: all(".backup\n" in here.attempt(it).stdout for it in listings))

    here.until(lambda: follow(here, "Recover").count("taken itself out of service") == 3)
    assert "recovery.choose=" in follow_advice(here, follow(here, "Recover"), WITHOUT_UPGRADES)
    assert sorted(here.call("decrypt", blob) for blob in blobs) == [
        "DisabledException",
        "old",
        "old",
    ]
    here.call("enable_keys")
    assert [here.call("decrypt", blob) for blob in blobs] == ["old"] * 3

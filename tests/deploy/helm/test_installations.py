"""Installations on other platforms, and in other ways."""

import os
import shutil

import pytest
import yaml
from deploy.helm.kubernetes import own_cluster
from deploy.helm.namespace import CHART, PODS, VERSION, Namespace
from support.node import ROOT

pytestmark = pytest.mark.long

TRY = f"helm install keystead {CHART} --set trial=true --wait"
WORKS = "Succeeded"
MANIFESTS = "deploy/kubernetes/README.md"


@pytest.mark.skipif("KEYSTEAD_KUBECONFIG" in os.environ, reason="it starts a cluster of its own")
def test_ipv6_only():
    with own_cluster("6") as kubernetes:
        here = Namespace(kubernetes, "keystead")
        assert WORKS in here.follow("docs/start/helm.md", "Try it")
        [address] = here.get("pod keystead-0")["status"]["podIPs"]
        assert ":" in address["ip"]


def test_an_arbitrary_user_id(here):
    """As OpenShift chooses it: not in /etc/passwd, and with the group 0."""
    ids = "runAsUser=1000680000", "runAsGroup=null", "fsGroup=1000680000"
    here.sh(f"{TRY} " + " ".join(f"--set podSecurityContext.{one}" for one in ids))
    assert here.sh("kubectl exec keystead-0 -- sh -c 'id -u; id -g'").split() == ["1000680000", "0"]
    assert WORKS in here.sh("helm test keystead")


def test_an_upgrade_before_the_first_start_still_creates_the_cluster(here):
    here.create_secrets()
    here.write_values()
    here.sh(f"helm install keystead {CHART} --values values.yaml --set image.tag=absent")
    here.until(lambda: len(here.get("pods")["items"]) == 4)
    here.upgrade("")
    here.sh(f"kubectl delete pod {' '.join(PODS)}")
    here.await_ready()


@pytest.mark.runs("deploy/kubernetes/README.md", "Create the Secrets", "Start")
def test_the_plain_manifests(new_namespace):
    here = new_namespace("keystead")
    (here.folder / "deploy").unlink()
    folder = shutil.copytree(ROOT / "deploy/kubernetes", here.folder / "deploy/kubernetes")
    files = [folder / "kustomization.yaml", folder / "statefulset.yaml"]
    kustomization, stateful_set = (yaml.safe_load(file.read_text()) for file in files)
    kustomization["images"] = [{"name": "keystead", "newTag": VERSION}]
    pod = stateful_set["spec"]["template"]["spec"]
    # There is one small machine.
    del pod["topologySpreadConstraints"]
    pod["containers"][0]["resources"]["requests"] = {"cpu": "20m", "memory": "64Mi"}
    for file, contents in zip(files, (kustomization, stateful_set), strict=True):
        file.write_text(yaml.safe_dump(contents))
    here.follow(MANIFESTS, "Create the Secrets")
    here.take_credentials(here.follow(MANIFESTS, "Start"))
    here.start_client()
    assert here.call("decrypt", here.call("encrypt")) == "old"
    assert here.sh("kubectl exec keystead-0 -- stat --format=%a /run/keystead/seal.key") == "400\n"

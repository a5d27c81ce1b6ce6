"""A trial from its installation to the loss of its volumes."""

import base64
import re

import pytest
import yaml
from deploy.helm.namespace import CHART, PODS

SECRETS = "secrets keystead-seal keystead-join keystead-tls"
DESCRIBE = """kubectl exec -i keystead-0 -- sh -ec 'eval "$(cat)"
    export AWS_ENDPOINT_URL_KMS=https://keystead:9470 AWS_REGION=eu-central-1
    export AWS_CA_BUNDLE=tls/ca.crt
    keystead key describe alias/first --output json' <keystead.env"""


def assert_contains(whole, part, path=""):
    if isinstance(part, dict):
        for name, value in part.items():
            assert_contains(whole.get(name, {}), value, f"{path}.{name}")
    elif isinstance(part, list):
        assert len(whole) == len(part), path
        for at, item in enumerate(part):
            assert_contains(whole[at], item, f"{path}[{at}]")
    else:
        assert whole == part, path


def assert_stored_as_rendered(here):
    """Argo CD compares the two, and the claim templates as a whole."""
    for rendered in filter(None, yaml.safe_load_all(here.sh("helm get manifest keystead"))):
        if rendered["kind"] in ("StatefulSet", "Service"):
            stored = here.get(f"{rendered['kind']} {rendered['metadata']['name']}")["spec"]
            assert_contains(stored, rendered["spec"])
            for claim in stored.get("volumeClaimTemplates", []):
                del claim["status"]
                claim["metadata"].pop("creationTimestamp", None)
                assert claim in rendered["spec"]["volumeClaimTemplates"]
            assert all("appProtocol" in port for port in stored.get("ports", []))


@pytest.mark.runs("docs/start/helm.md", "Try it")
@pytest.mark.runs("docs/recover/helm-runbooks.md", "Replace a member")
def test_a_trial(here):
    assert re.search(r"Phase: +Succeeded", here.follow("docs/start/helm.md", "Try it"))
    here.until(lambda: here.attempt("kubectl get pod keystead-test").returncode != 0)
    commands = re.findall(r"^  (.*)", here.sh("helm get notes keystead"), re.MULTILINE)
    assert here.sh("\n".join(commands)).endswith("hello\n")
    assert here.alarms() == []
    assert_stored_as_rendered(here)

    before = here.voters()
    here.follow("docs/recover/helm-runbooks.md", "Replace a member")
    here.await_ready()
    here.until(lambda: here.voters().get("keystead-1") not in (None, before["keystead-1"]))
    assert here.alarms() == []

    generated = [secret["data"] for secret in here.get(SECRETS)["items"]]
    upgrade = f"helm upgrade keystead {CHART} --set trial=true"
    (here.folder / "seal.key").write_bytes(base64.b64decode(generated[0]["seal.key"]))
    here.sh("kubectl delete secret keystead-seal")
    assert "keystead-seal is missing" in here.attempt(upgrade).stderr
    here.sh(f"kubectl create secret generic keystead-seal --from-file=seal.key; {upgrade}")
    assert here.get("jobs")["items"] == []
    here.sh("helm uninstall keystead --wait")
    here.until(lambda: not here.get("pods")["items"])
    here.sh(f"helm install keystead {CHART} --set trial=true --wait --wait-for-jobs")
    assert [secret["data"] for secret in here.get(SECRETS)["items"]] == generated
    assert '"Enabled"' in here.sh(DESCRIBE)

    here.lose(PODS, ["data", "audit"])
    here.until(lambda: all("keystead recover" in here.logs(pod) for pod in PODS))
    assert here.ready_pods() == []

"""The runbooks of a cluster that works, and pods as its callers."""

import base64
import json
import shlex

import pytest
import yaml
from deploy.helm.namespace import ACCOUNT
from support.pages import blocks

pytestmark = pytest.mark.long

RUNBOOKS = "docs/recover/helm-runbooks.md"
DECLARE = "Declare accounts and roles"
ACCESS_KEY = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
FETCH_ADVERTISEMENT = (
    "from urllib.request import urlopen; print(urlopen('http://keystead-tang/web1/adv').read())"
)
PRINT_CERTIFICATE = "import ssl; print(ssl.get_server_certificate(('keystead', 9470)), end='')"


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Declare accounts and roles")
def test_a_pod_signs_in_with_its_service_account(here):
    [declared], [values] = (blocks(RUNBOOKS, [kind])[DECLARE] for kind in ("toml", "yaml"))
    here.install(**yaml.safe_load(values))
    (here.folder / "declared.toml").write_text(declared.replace(":shop:", f":{here.name}:"))
    here.follow(RUNBOOKS, DECLARE)
    for name in ("till", "other"):
        here.start_client(name)
    blob = here.call("encrypt", pod="other")
    role = f"arn:aws:iam::{ACCOUNT}:role/till"
    variables = {"AWS_ROLE_ARN": role, "AWS_WEB_IDENTITY_TOKEN_FILE": "/mnt/token"}
    assert here.call("decrypt", blob, pod="till", variables=variables) == "old"
    assert here.call("decrypt", blob, pod="other", variables=variables) == "AccessDenied"

    exported = here.operate("audit export --operation AssumeRoleWithWebIdentity,Decrypt")
    allowed, used, denied = map(json.loads, exported.splitlines())
    subject = f"system:serviceaccount:{here.name}:"
    assert allowed["userIdentity"]["userName"] == f"{subject}till" and "errorCode" not in allowed
    assert f"{subject}till" in json.dumps(used["userIdentity"]) and used["eventName"] == "Decrypt"
    assert denied["userIdentity"]["userName"] == f"{subject}other"
    assert denied["errorCode"] == "AccessDenied"


@pytest.mark.runs("docs/recover/helm-runbooks.md", "Renew the certificate", "Back up")
def test_a_new_certificate_a_backup_and_helm_test(here):
    here.install()
    here.start_client()
    here.issue_certificate()
    here.follow(RUNBOOKS, "Renew the certificate")
    show = f"kubectl exec client -- python3 -c {shlex.quote(PRINT_CERTIFICATE)}"
    here.until(lambda: here.sh(show) == (here.folder / "tls.crt").read_text())

    here.call("encrypt")
    here.follow(RUNBOOKS, "Back up")
    verify = "keystead backup verify /dev/stdin --output json <monday.keystead"
    assert json.loads(here.sh(f"kubectl exec -i keystead-1 -- {verify}"))["Keys"] == 1

    literals = [f"--from-literal={name}={value}" for name, value in here.credentials.items()]
    here.sh(f"kubectl create secret generic tester {shlex.join(literals)}")
    authority = json.dumps({"stringData": {"ca.crt": (here.folder / "ca.crt").read_text()}})
    here.sh(f"kubectl patch secret keystead-tls --patch {shlex.quote(authority)}")
    key = json.loads(here.operate("audit export --operation Encrypt"))["resources"][0]["ARN"]
    here.upgrade(f"--set test.secret=tester,test.key={key}")
    assert f"with the key {key}" in here.sh("helm test keystead --logs")


def test_the_tang_gateway_serves_a_pod_by_its_address(here):
    here.install()
    here.sh(
        "kubectl create secret generic tang "
        + " ".join(f"--from-literal={name}={here.credentials[name]}" for name in ACCESS_KEY)
    )
    # The nodes' certificate is from a CA of the test's own.
    ca = base64.b64encode((here.folder / "ca.crt").read_bytes()).decode()
    here.sh(f"kubectl patch secret keystead-tls --patch '{json.dumps({'data': {'ca.crt': ca}})}'")
    here.write_values(tang={"secret": "tang", "replicas": 1, "monitor": True})
    here.upgrade()
    here.start_client()

    def tang(command):
        script = f"AWS_CA_BUNDLE=/etc/keystead/tls/ca.crt keystead tang {command}"
        here.sh(f"kubectl exec deployment/keystead-tang -- bash -c '{script}'")

    fetch = f"kubectl exec client -- python3 -c {shlex.quote(FETCH_ADVERTISEMENT)}"
    tang("enrol web1 --url http://keystead-tang --from 192.0.2.1")
    here.until(lambda: "403" in here.attempt(fetch).stderr)
    tang(f"allow web1 --from {here.get('pod client')['status']['podIP']}")
    assert "signature" in here.sh(fetch)

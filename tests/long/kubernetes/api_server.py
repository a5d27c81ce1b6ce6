"""A real API server with etcd. It serves custom resources only, and encrypts them like Secrets."""

import base64
import contextlib
import json
import subprocess

import urllib3
import yaml
from support import ports
from support.certificates import Authority
from support.node import eventually
from support.pages import blocks

WIDGETS = "/apis/example.test/v1/widgets"
SCHEMA = {"openAPIV3Schema": {"type": "object", "properties": {"secret": {"type": "string"}}}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets.example.test"},
    "spec": {
        "group": "example.test",
        "scope": "Cluster",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}
# They need the core API.
ADMISSION = (
    "NamespaceLifecycle,MutatingAdmissionPolicy,MutatingAdmissionWebhook,"
    "ValidatingAdmissionPolicy,ValidatingAdmissionWebhook"
)
ADMIN = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "
    "-subj /O=system:masters/CN=admin -keyout admin.key -out admin.crt"
)
PATIENCE = 180


class ApiServer(contextlib.AbstractContextManager):
    def __init__(self, folder, socket):
        self.folder, self.processes = folder, {}
        self.port, etcd, peer = ports.take(3)
        self.etcd, peer = f"http://127.0.0.1:{etcd}", f"http://127.0.0.1:{peer}"
        [shown] = blocks("docs/use/kubernetes.md", ["yaml"])["Configure the API server"]
        self.encryption = yaml.safe_load(shown)
        [self.rule] = self.encryption["resources"]
        self.rule["resources"] = ["widgets.example.test"]
        self.provider = self.rule["providers"][0]
        self.provider["kms"]["endpoint"] = f"unix://{socket}"
        self._make_identities()
        self._launch(
            f"etcd --listen-client-urls {self.etcd} --advertise-client-urls {self.etcd} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} "
            f"--initial-cluster default={peer}"
        )

    def _make_identities(self):
        folder, authority, url = self.folder, Authority("API"), f"https://127.0.0.1:{self.port}"
        (folder / "ca.crt").write_bytes(authority.pem)
        authority.issue(addresses=["127.0.0.1"]).write(folder / "api.crt", folder / "api.key")
        subprocess.run(ADMIN.split(), cwd=folder, check=True, capture_output=True)
        cluster = {"server": url, "certificate-authority": "ca.crt"}
        user = {"client-certificate": "admin.crt", "client-key": "admin.key"}
        parts = {"cluster": cluster, "user": user, "context": {"cluster": "a", "user": "a"}}
        config = {f"{kind}s": [{"name": "a", kind: part}] for kind, part in parts.items()}
        (folder / "kubeconfig").write_text(json.dumps(config | {"current-context": "a"}))
        files = {"ca_certs": "ca.crt", "cert_file": "admin.crt", "key_file": "admin.key"}
        files = {name: str(folder / file) for name, file in files.items()}
        self.pool = urllib3.connection_from_url(url, maxsize=8, timeout=90, retries=False, **files)

    def _launch(self, command):
        """Starts a program, in place of the one that runs under this name."""
        name = command.split()[0]
        if name in self.processes:
            self.processes[name].kill()
            self.processes[name].wait()
        with open(self.folder / f"{name}.log", "w") as log:
            self.processes[name] = subprocess.Popen(command.split(), cwd=self.folder, stderr=log)

    def __exit__(self, *_):
        for process in self.processes.values():
            process.kill()
            process.wait()

    def launch(self):
        (self.folder / "encryption.yaml").write_text(yaml.dump(self.encryption))
        self._launch(
            f"apiextensions-apiserver --bind-address 127.0.0.1 --secure-port {self.port} "
            "--tls-cert-file api.crt --tls-private-key-file api.key --client-ca-file admin.crt "
            f"--etcd-servers {self.etcd} --encryption-provider-config encryption.yaml "
            "--kubeconfig kubeconfig --authentication-kubeconfig kubeconfig "
            "--authorization-kubeconfig kubeconfig --authentication-skip-lookup "
            f"--enable-priority-and-fairness=false --disable-admission-plugins {ADMISSION}"
        )
        self.until(lambda: self.answers("/livez"))

    def start(self, *providers):
        """Starts it, or starts it again without the data keys that it had."""
        self.rule["providers"] = list(providers or self.rule["providers"])
        self.launch()
        self.until(self.is_ready)
        definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        assert self.pool.request("POST", definitions, json=DEFINITION).status in (201, 409)
        self.until(lambda: self.answers(WIDGETS))
        return self

    def until(self, holds, within=PATIENCE):
        eventually(holds, within, lambda: self.log()[-5000:])

    def log(self):
        return (self.folder / "apiextensions-apiserver.log").read_text()

    def answers(self, path):
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            return self.pool.request("GET", path).status == 200
        return False

    def is_ready(self):
        # That check needs the core API.
        return self.answers("/readyz?exclude=informer-sync")

    def health(self):
        return self.pool.request("GET", "/readyz/kms-providers").data.decode()

    def write(self, name):
        kind = {"apiVersion": "example.test/v1", "kind": "Widget"}
        widget = kind | {"metadata": {"name": name}, "secret": f"password-{name}"}
        return self.pool.request("POST", WIDGETS, json=widget)

    def read(self, name):
        return self.pool.request("GET", f"{WIDGETS}/{name}")

    def items(self):
        return self.pool.request("GET", WIDGETS).json()["items"]

    def secrets(self):
        return {item["metadata"]["name"]: item["secret"] for item in self.items()}

    def rewrite(self):
        """What `kubectl get -o json | kubectl replace -f -` does."""
        for item in self.items():
            path = f"{WIDGETS}/{item['metadata']['name']}"
            assert self.pool.request("PUT", path, json=item).status == 200

    def stored(self):
        """The widgets as etcd has them."""
        everything = {"key": "AA==", "range_end": "AA=="}
        rows = urllib3.request("POST", f"{self.etcd}/v3/kv/range", json=everything, timeout=90)
        rows = [row for row in rows.json()["kvs"] if b"/widgets/" in base64.b64decode(row["key"])]
        return [base64.b64decode(row["value"]) for row in rows]

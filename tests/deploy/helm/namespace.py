"""A namespace, and a shell in which it is the current one."""

import contextlib
import json
import re
import secrets
import shlex
import subprocess

import trustme
import yaml
from deploy.helm import images
from support.node import EXPORT, ROOT, binary, clean_environment, eventually
from support.pages import blocks

CHART = "deploy/helm/keystead"
VERSION = yaml.safe_load((ROOT / CHART / "Chart.yaml").read_text())["appVersion"]
REGION = yaml.safe_load((ROOT / CHART / "values.yaml").read_text())["region"]
# As in the manual.
ACCOUNT = "111122223333"
PODS = ["keystead-0", "keystead-1", "keystead-2"]
PATIENCE_SECONDS = 300
ALARM = re.compile('.*"level":"(?:WARN|ERROR)".*')
# What one small machine needs.
SMALL = {"requireThreeMachines": False, "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}}}
CONFINED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


class Namespace:
    def __init__(self, kubernetes, name):
        self.kubernetes, self.name, self.credentials = kubernetes, name, {}
        self.folder = kubernetes.folder / name
        self.folder.mkdir()
        (self.folder / "deploy").symlink_to(ROOT / "deploy")
        self.authority = trustme.CA()
        self.authority.cert_pem.write_to_path(self.folder / "ca.crt")
        self.issue_certificate()
        view = [*kubernetes.prefix, "kubectl", "config", "view", "--raw", "--minify", "--flatten"]
        config = yaml.safe_load(subprocess.check_output(view))
        config["contexts"][0]["context"]["namespace"] = name
        (self.folder / "kubeconfig").touch(0o600)
        (self.folder / "kubeconfig").write_text(json.dumps(config))
        kubernetes.load("keystead", lambda folder: images.keystead(binary(), VERSION, folder))
        # This fails if the namespace exists, so the tests delete only their own.
        self.sh(f"kubectl create namespace {name}")
        self.sh(f"kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted")

    def command(self, script):
        kubeconfig = f"KUBECONFIG={self.folder / 'kubeconfig'}"
        return [
            *self.kubernetes.prefix,
            "env",
            kubeconfig,
            "bash",
            "-euo",
            "pipefail",
            "-c",
            script,
        ]

    def surroundings(self):
        return {"cwd": self.folder, "env": clean_environment(PWD=str(self.folder)), "text": True}

    def attempt(self, script, stdin=""):
        return subprocess.run(
            self.command(script),
            input=stdin,
            capture_output=True,
            timeout=2 * PATIENCE_SECONDS,
            **self.surroundings(),
        )

    def sh(self, script, stdin=""):
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        print(done.stderr, end="")
        return done.stdout

    def follow(self, page, heading):
        """Runs the commands of the manual."""
        return self.sh("".join(blocks(page)[heading]))

    def get(self, what):
        return json.loads(self.sh(f"kubectl get {what} --output json"))

    def apply(self, *objects):
        self.sh("kubectl apply -f -", yaml.safe_dump_all(objects))

    def describe(self):
        logs = "--selector app.kubernetes.io/instance --all-containers --prefix --ignore-errors"
        script = f"kubectl get pods,jobs; kubectl events | tail -15; kubectl logs {logs} --tail 25"
        return self.attempt(script).stdout

    def until(self, condition):
        eventually(condition, PATIENCE_SECONDS, self.describe)

    def logs(self, pod):
        return self.attempt(f"kubectl logs {pod} --container keystead").stdout

    def alarms(self):
        lines = [line for pod in PODS for line in ALARM.findall(self.logs(pod))]
        return [line for line in lines if "this development build" not in line]

    def issue_certificate(self):
        names = [f"{service}.{self.name}.svc" for service in ("keystead", "s3")]
        issued = self.authority.issue_cert(*names)
        issued.cert_chain_pems[0].write_to_path(self.folder / "tls.crt")
        issued.private_key_pem.write_to_path(self.folder / "tls.key")

    def create_secrets(self):
        """The operator's own."""
        (self.folder / "seal.key").write_bytes(secrets.token_bytes(32))
        (self.folder / "join.secret").write_text(secrets.token_hex(32))
        self.sh(
            """kubectl create secret generic keystead-seal --from-file=seal.key
            kubectl create secret generic keystead-join --from-file=join.secret
            kubectl create secret tls keystead-tls --cert=tls.crt --key=tls.key"""
        )

    def create_claim(self, name):
        """The pods of one machine can share it."""
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        self.apply(kind | {"metadata": {"name": name}, "spec": spec})

    def write_values(self, **values):
        values = {"image": {"tag": VERSION}} | SMALL | values
        (self.folder / "values.yaml").write_text(yaml.safe_dump(values))

    def upgrade(self, flags="--wait"):
        self.sh(f"helm upgrade keystead {CHART} --values values.yaml {flags}")

    def install(self, **values):
        self.create_secrets()
        self.write_values(**values)
        self.take_credentials(self.follow("docs/start/helm.md", "Install"))

    def unpack_chart(self, release):
        """Returns the path of a released chart, and loads its image."""
        program, version = release.program(), release.version
        self.kubernetes.load(version, lambda folder: images.keystead(program, version, folder))
        archive = f"git -c safe.directory='*' -C '{ROOT}' archive {release.commit} deploy"
        self.sh(f"mkdir released; {archive} | tar -x -C released")
        return f"released/{CHART}"

    def create_account(self):
        self.take_credentials(self.operate(f"account create {ACCOUNT}"))

    def take_credentials(self, printed):
        exports = filter(None, map(EXPORT.match, printed.splitlines()))
        self.credentials = dict(match.groups() for match in exports)
        assert self.credentials

    def operate(self, command, pod="keystead-0", stdin=""):
        return self.sh(f"kubectl exec -i {pod} -- keystead {command}", stdin)

    def voters(self):
        """Their node ids, by name."""
        members = json.loads(self.operate("cluster status --output json"))["Members"]
        return {member["Name"]: member["NodeId"] for member in members if member["Voter"]}

    def ready_pods(self):
        def is_ready(pod):
            conditions = pod["status"].get("conditions", [])
            is_up = any((it["type"], it["status"]) == ("Ready", "True") for it in conditions)
            return is_up and "deletionTimestamp" not in pod["metadata"]

        pods = self.get("pods --selector app.kubernetes.io/name=keystead")["items"]
        return [pod["metadata"]["name"] for pod in pods if is_ready(pod)]

    def await_ready(self, pods=PODS):
        self.until(lambda: self.ready_pods() == pods)

    def lose(self, pods, claims=("data",)):
        names = " ".join(f"{claim}-{pod}" for claim in claims for pod in pods)
        self.sh(f"kubectl delete persistentvolumeclaim {names} --wait=false")
        self.sh(f"kubectl delete pod {' '.join(pods)}")

    def start_pod(self, name, container, **spec):
        container = {"name": name, "securityContext": CONFINED} | container
        spec |= {"containers": [container], "terminationGracePeriodSeconds": 0}
        metadata = {"name": name, "labels": {"app": name}}
        self.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        self.sh(f"kubectl wait --for=condition=Ready pod/{name} --timeout 3m")

    def start_client(self, name="client"):
        """A pod with boto3, and the token of a service account of its name."""
        self.kubernetes.load("client", images.client)
        self.sh(f"kubectl create serviceaccount {name}")
        self.sh(f"kubectl create configmap {name} --from-file=ca.crt")
        token = {"serviceAccountToken": {"path": "token", "audience": "sts.amazonaws.com"}}
        variables = {
            "AWS_ENDPOINT_URL": f"https://keystead.{self.name}.svc:9470",
            "AWS_DEFAULT_REGION": REGION,
            "AWS_CA_BUNDLE": "/mnt/ca.crt",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        container = {
            "image": "client:test",
            "command": ["sleep", "infinity"],
            "env": [{"name": name, "value": value} for name, value in variables.items()],
            "volumeMounts": [{"name": "files", "mountPath": "/mnt"}],
        }
        files = {"name": "files", "projected": {"sources": [token, {"configMap": {"name": name}}]}}
        self.start_pod(name, container, serviceAccountName=name, volumes=[files])

    def client_script(self, arguments, pod="client", variables=None):
        variables = [f"{name}={value}" for name, value in (variables or self.credentials).items()]
        command = shlex.join(["env", *variables, "python3", "/client.py", *arguments])
        return f"kubectl exec -i {pod} -- {command}"

    def call(self, *arguments, **how):
        """Calls a function of client.py."""
        return json.loads(self.sh(self.client_script(arguments, **how)))

    @contextlib.contextmanager
    def under_load(self, kind):
        """Gives a dictionary, which has the figures after the block."""
        command, figures = self.command(self.client_script(["load", kind])), {}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(command, **pipes, **self.surroundings()) as process:
            try:
                assert process.stdout.readline() == "started\n"
                yield figures
            finally:
                printed, _ = process.communicate("end\n", timeout=PATIENCE_SECONDS)
            figures |= json.loads(printed)

"""An upgrade by Helm or by a package leaves `[security]` and the audit file as they were."""

import http.server
import json
import os
import subprocess
import threading
import tomllib

import pytest
import yaml
from deploy.rendering.chart import helm
from deploy.rendering.manifests import DEPLOY

TLS = {"require_tls_for_secrets": True}
BOTH = {"require_token_proof": True, "require_publish_permission": True}
TOKENS = {"require_token_proof": True}


@pytest.fixture
def api_server():
    """As much of Kubernetes as `lookup` needs. `installed` is the release's keystead.toml."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            resource = {"name": "configmaps", "kind": "ConfigMap", "namespaced": True}
            claims = resource | {"name": "persistentvolumeclaims", "kind": "PersistentVolumeClaim"}
            jobs = {"name": "jobs", "kind": "Job", "namespaced": True}
            config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": server.metadata}
            page = {
                "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
                "/api/v1": {"groupVersion": "v1", "resources": [resource, claims]},
                "/apis/batch/v1": {"groupVersion": "batch/v1", "resources": [jobs]},
                "/api/v1/namespaces/kms/configmaps/keystead": config_map
                | {"data": {"keystead.toml": server.installed}},
            }.get(self.path.partition("?")[0])
            self.send_response(200 if page else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(page or {}).encode())

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.installed, server.metadata = "", {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def rendered(api_server, template, values):
    flags = ["--dry-run=server", "--kube-apiserver", f"http://127.0.0.1:{api_server.server_port}"]
    flags += ["--namespace", "kms", "--show-only", f"templates/{template}.yaml"]
    flags += ["--is-upgrade"] if api_server.installed else []
    done = helm("template", *flags, "keystead", values=values)
    assert done.returncode == 0, done.stderr
    return yaml.safe_load(done.stdout)


@pytest.mark.parametrize(
    ("installed", "values", "expected"),
    [
        (None, {}, BOTH),
        (None, {"requirePublishPermission": False}, TOKENS),
        (None, {"requireTlsForSecrets": True}, BOTH | TLS),
        ("[audit]", {}, {}),
        # As with --reuse-values, which leaves out the new chart's defaults.
        ("[audit]", None, {}),
        ("[audit]", {"requireTokenProof": True}, TOKENS),
        ("[security]\nrequire_token_proof = true", {}, TOKENS),
        ("[security]\nrequire_token_proof = true", {"requireTokenProof": False}, {}),
    ],
)
def test_helm(api_server, installed, values, expected):
    api_server.installed = installed
    config_map = rendered(api_server, "configmap", {"security": values})
    assert tomllib.loads(config_map["data"]["keystead.toml"]).get("security", {}) == expected


@pytest.mark.parametrize(
    ("rotated", "values", "rotates"),
    [
        # A release of the chart before 0.3.0, also with --reuse-values.
        (None, {}, False),
        (None, None, False),
        (None, {"rotate": True}, True),
        (False, {}, False),
        (True, {}, True),
        (True, {"rotate": False}, False),
    ],
)
def test_helm_keeps_the_rotation_of_the_audit_file(api_server, rotated, values, rotates):
    if rotated is not None:
        earlier = rendered(api_server, "configmap", {"audit": {"rotate": rotated}})
        api_server.metadata = earlier["metadata"]
    api_server.installed = "[audit]"
    pod = rendered(api_server, "statefulset", {"audit": values})["spec"]["template"]["spec"]
    names = {variable["name"] for variable in pod["containers"][0]["env"]}
    assert "KEYSTEAD_AUDIT_DIRECTORY" in names
    assert ("KEYSTEAD_AUDIT_ROTATE_AT" in names) == rotates


def install_package(tmp_path, before, is_replaced):
    """Runs the package's scripts below another root directory, and returns the settings."""
    configuration = tmp_path / "etc/keystead/keystead.toml"
    for folder in ("etc", "var/lib", "var/log", "var/backups"):
        (tmp_path / folder / "keystead").mkdir(parents=True)
    # The user exists.
    (tmp_path / "getent").symlink_to("/bin/true")

    def run(name):
        script = (DEPLOY / "packages" / name).read_text()
        for folder in ("/etc/", "/var/", "/run/"):
            script = script.replace(folder, f"{tmp_path}{folder}")
        path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        subprocess.run(["sh", "-c", script, name, "upgrade"], env=path, check=True)

    if before:
        configuration.write_text(before)
    run("before-install")
    # The service can write to these directories, so they must hold no marker.
    assert set(tmp_path.glob("**/keystead/*")) <= {configuration}
    if is_replaced:
        configuration.write_text((DEPLOY / "packages/keystead.toml").read_text())
    run("after-install")
    assert list(configuration.parent.iterdir()) == [configuration]
    assert os.listdir(tmp_path / "var/lib") == ["keystead"]
    return tomllib.loads(configuration.read_text())


@pytest.mark.parametrize(
    ("before", "is_replaced", "expected"),
    [
        (None, True, BOTH | TLS),
        ("[security]\nrequire_token_proof = true\n", True, TOKENS),
        ("[security]\n  require_tls_for_secrets=true\n", True, TLS),
        ("[security]\nrequire_tls_for_secrets = true\n", False, TLS),
        ("[security]\n# require_tls_for_secrets = true\n", True, {}),
        ("[audit]\n", True, {}),
        ("[audit]\n", False, {}),
        ("[security]\nrequire_token_proof = true\nrequire_publish_permission = true\n", True, BOTH),
    ],
)
def test_a_package(tmp_path, before, is_replaced, expected):
    assert install_package(tmp_path, before, is_replaced).get("security", {}) == expected


@pytest.mark.parametrize(
    ("before", "expected"),
    [
        (None, {"path", "directory", "rotate_at", "rotate_keep"}),
        ('[audit]\npath = "a"\n', {"path"}),
        ('[audit]\npath = "a"\n# directory = "d"\nrotate_at="1GiB"\n', {"path", "rotate_at"}),
        (
            (DEPLOY / "packages/keystead.toml").read_text(),
            {"path", "directory", "rotate_at", "rotate_keep"},
        ),
    ],
    ids=["new", "released", "edited", "current"],
)
def test_a_package_neither_moves_the_trail_nor_begins_to_rotate(tmp_path, before, expected):
    assert install_package(tmp_path, before, True)["audit"].keys() == expected

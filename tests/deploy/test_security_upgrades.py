"""An upgrade by Helm or by a package leaves `[security]` as it was."""

import http.server
import json
import os
import subprocess
import threading
import tomllib

import pytest
import yaml
from chart import helm, needs_helm
from container import DEPLOY

BOTH = {"require_token_proof": True, "require_publish_permission": True}
TOKENS = {"require_token_proof": True}


@pytest.fixture
def api_server():
    """As much of Kubernetes as `lookup` needs. `installed` is the release's keystead.toml."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            resource = {"name": "configmaps", "kind": "ConfigMap", "namespaced": True}
            config_map = {"apiVersion": "v1", "kind": "ConfigMap"}
            page = {
                "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
                "/api/v1": {"groupVersion": "v1", "resources": [resource]},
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
        server.installed = ""
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@needs_helm
@pytest.mark.parametrize(
    ("installed", "values", "expected"),
    [
        (None, {}, BOTH),
        (None, {"requirePublishPermission": False}, TOKENS),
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
    flags = ["--dry-run=server", "--kube-apiserver", f"http://127.0.0.1:{api_server.server_port}"]
    flags += ["--namespace", "kms", "--show-only", "templates/configmap.yaml"]
    flags += ["--is-upgrade"] if installed else []
    done = helm("template", *flags, "keystead", values={"security": values})
    assert done.returncode == 0, done.stderr
    settings = tomllib.loads(yaml.safe_load(done.stdout)["data"]["keystead.toml"])
    assert settings.get("security", {}) == expected


@pytest.mark.parametrize(
    ("before", "is_replaced", "expected"),
    [
        (None, True, BOTH),
        ("[audit]\n", True, {}),
        ("[audit]\n", False, {}),
        ("[security]\nrequire_token_proof = true\nrequire_publish_permission = true\n", True, BOTH),
    ],
)
def test_a_package(tmp_path, before, is_replaced, expected):
    """The package's scripts, below another root directory."""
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
    if is_replaced:
        configuration.write_text((DEPLOY / "packages/keystead.toml").read_text())
    run("after-install")
    assert tomllib.loads(configuration.read_text()).get("security", {}) == expected
    assert list(configuration.parent.iterdir()) == [configuration]

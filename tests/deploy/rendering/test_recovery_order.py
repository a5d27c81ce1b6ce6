"""Helm refuses the steps of a recovery in an order that would overlook a volume."""

import http.server
import json
import threading

import pytest
from deploy.rendering.chart import helm

GROUPS = {
    "/api/v1": ["ConfigMap", "PersistentVolumeClaim"],
    "/apis/batch/v1": ["Job"],
    "/apis/apps/v1": ["StatefulSet"],
}


def pages_of(objects):
    pages = {"/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}}
    for path, kinds in GROUPS.items():
        version = path.split("/", 2)[2]
        resources = [{"name": f"{it.lower()}s", "kind": it, "namespaced": True} for it in kinds]
        pages[path] = {"groupVersion": version, "resources": resources}
        for kind in kinds:
            for name, fields in objects.get(kind, {}).items():
                head = {"apiVersion": version, "kind": kind, "metadata": {"name": name}}
                pages[f"{path}/namespaces/kms/{kind.lower()}s/{name}"] = head | fields
    return pages


def upgrade(objects, recovery):
    pages = pages_of(objects)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            page = pages.get(self.path.partition("?")[0])
            self.send_response(200 if page else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(page or {}).encode())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        flags = ["--dry-run=server", "--is-upgrade", "--namespace=kms"]
        flags += [f"--kube-apiserver=http://127.0.0.1:{server.server_port}"]
        done = helm("template", *flags, "keystead", values={"recovery": recovery})
        server.shutdown()
    return done


@pytest.mark.parametrize(
    ("last_step", "successes", "claims", "recovery", "refusal"),
    [
        ("plan", {"plan": 1}, 3, {"step": "recover"}, None),
        ("plan", {"plan": 1}, 3, {"step": "plan"}, "to repeat this step"),
        ("plan", {"plan": 1}, 3, {"step": "join"}, "only follows a recovery"),
        ("recover", {"recover": 0}, 3, {"step": "join"}, "has failed"),
        ("recover", {"recover": 1}, 3, {}, "recovery.step=join"),
        ("recover", {"recover": 1}, 1, {}, None),
        ("recover", {}, 3, {"step": "join", "fromPod": "keystead-1"}, "pod is keystead-0"),
        ("join", {"join-1": 1, "join-2": 0}, 3, {}, "not prepared the claim data-keystead-2"),
        ("join", {}, 3, {}, "not prepared the claim data-keystead-1"),
        ("join", {"join-1": 1, "join-2": 0}, 2, {}, None),
    ],
)
def test_the_order_of_steps(last_step, successes, claims, recovery, refusal):
    last = {"keystead/recovery-step": last_step, "keystead/recovered-pod": "keystead-0"}
    jobs = {f"keystead-{job}": {"status": {"succeeded": n}} for job, n in successes.items()}
    objects = {
        "ConfigMap": {"keystead": {"metadata": {"annotations": last}}},
        "PersistentVolumeClaim": {f"data-keystead-{number}": {} for number in range(claims)},
        "Job": jobs,
    }
    done = upgrade(objects, recovery)
    assert (done.returncode == 0) == (refusal is None), done.stderr
    assert (refusal or "") in done.stderr

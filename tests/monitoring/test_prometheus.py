"""A real Prometheus scrapes three nodes; the dashboard and the alerts find their metrics there."""

import contextlib
import json
import re
import subprocess

import pytest
import urllib3
import yaml
from support.cluster import running
from support.node import ROOT, eventually

FOLDER = ROOT / "deploy/monitoring"
PANELS = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel.get("targets", [])]
NAME = re.compile(r"\bkeystead_\w+")
# They need a second Region, a gateway, a caller beyond its quota, or a bucket.
NOT_HERE = re.compile("keystead_(region_|gateway_|throttled_|audit_delivery_failing)")
PATIENCE_SECONDS = 60


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running() as cluster:
        first = cluster.nodes[0]
        first.environment = first.environment | {
            "KEYSTEAD_BACKUP_FOLDER": str(tmp_path_factory.mktemp("backups")),
            "KEYSTEAD_BACKUP_COPY_TO": str(tmp_path_factory.mktemp("copies")),
            "KEYSTEAD_BACKUP_ARCHIVE": "true",
        }
        first.restart()
        first.client().create_key()
        assert first.call("Encrypt").status == 400
        yield cluster


@pytest.fixture(scope="module")
def query(cluster, tmp_path_factory):
    """Gives the values of an expression."""
    folder = tmp_path_factory.mktemp("prometheus")
    page = (ROOT / "docs/operate/monitoring.md").read_text()
    settings = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])
    targets = [node.operations.removeprefix("http://") for node in cluster.nodes]
    settings["scrape_configs"][0]["static_configs"][0]["targets"] = targets
    settings["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    (folder / "prometheus.yml").write_text(yaml.dump(settings))
    (folder / "alerts.yaml").symlink_to(FOLDER / "alerts.yaml")
    log = folder / "log"
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
    with log.open("w") as file, contextlib.ExitStack() as stack:
        command.append("--web.listen-address=127.0.0.1:0")
        stack.callback(stack.enter_context(subprocess.Popen(command, cwd=folder, stderr=file)).kill)
        eventually(lambda: "is ready to" in log.read_text(), PATIENCE_SECONDS, log.read_text)
        address = re.search(r"127\.0\.0\.1:[1-9]\d+", log.read_text())[0]

        def values(expression):
            url = f"http://{address}/api/v1/query"
            answer = urllib3.request("GET", url, fields={"query": expression}).json()
            assert answer["status"] == "success", answer
            return sorted(float(each["value"][1]) for each in answer["data"]["result"])

        yield values


def expect(query, expression, values=None):
    """Waits for these values, or for any."""
    eventually(
        lambda: query(expression) if values is None else query(expression) == values,
        PATIENCE_SECONDS,
        lambda: f"{expression} is {query(expression)}",
    )


def test_each_panel_has_data(query):
    for text in QUERIES:
        text = text.replace("$job", "keystead").replace("$instance", ".*")
        text = text.replace("$__rate_interval", "1m")
        expect(query, text, [] if NOT_HERE.search(text) else None)


def test_the_metrics_of_the_alerts_exist(query):
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    for name in set(NAME.findall((FOLDER / "alerts.yaml").read_text() + " ".join(QUERIES))):
        assert f"`{name.removesuffix('_bucket')}`" in reference
        if not NOT_HERE.match(name):
            expect(query, name)
    # Their labels must match, too.
    expect(query, "count(keystead_erasure_pending_seconds < keystead_erasure_limit_seconds)", [3])
    audit_disk = 'keystead_disk_size_bytes{volume="audit"}'
    expect(query, f"count(keystead_audit_max_bytes < ignoring (volume) {audit_disk})", [3])
    expect(query, "count(keystead_ready and keystead_audit_failing)", [3])
    expect(query, 'ALERTS{severity="critical"}', [])


def test_names_are_as_prometheus_recommends_and_the_old_ones_stay(cluster):
    text = urllib3.request("GET", f"{cluster.await_leader().operations}/metrics").data.decode()
    done = subprocess.run(["promtool", "check", "metrics"], input=text, text=True)
    assert done.returncode == 0
    for name in ("sync_seconds", "sync_batch", "confirm_seconds"):
        assert f'keystead_raft_{name}{{quantile="0.5"}}' in text
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    for name, kind in re.findall(r"# TYPE (keystead_\w+) (\w+)", text):
        assert f"| `{name}` | {kind} |" in reference


def test_a_sealed_member_and_a_lost_quorum_raise_their_alerts(cluster, query):
    expect(query, "keystead_raft_is_leader", [0, 0, 1])
    expect(query, "keystead_keys", [1, 1, 1])
    first, second = cluster.followers
    first.done("seal", "now")
    for alert in ("NodeSealed", "MemberUnreachable"):
        expect(query, f'ALERTS{{alertname="Keystead{alert}"}}', [1])
    expect(query, "keystead_ready", [0, 1, 1])
    second.kill()
    for alert in ("NodeDown", "NodeNotReady"):
        expect(query, f'ALERTS{{alertname="Keystead{alert}"}}', [1])
    first.done("unseal", "--automatic")
    second.start()
    expect(query, 'ALERTS{alertname=~"Keystead(Node|Member).*"}', [])

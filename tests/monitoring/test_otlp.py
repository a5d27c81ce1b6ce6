"""Traces and metrics reach a collector, which reads them with OpenTelemetry's own messages."""

import http.server
import ssl
import threading

import pytest
import trustme
from node import REGION, Server, eventually, serving
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

PATIENCE_SECONDS = 30
TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
CANARY = "canary-of-a-caller"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.posts.append((self.path, self.headers, body))
        self.server.awake.wait()
        self.send_response(self.server.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Collector(http.server.ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.posts, self.status, self.awake = [], 200, threading.Event()
        self.awake.set()
        authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert("127.0.0.1").configure_cert(context)
        authority.cert_pem.write_to_path(folder / "ca.pem")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        (folder / "headers").write_bytes("\ufeffAuthorization: Bearer a:b \r\n\r\n".encode())
        self.settings = {
            "endpoint": f"https://127.0.0.1:{self.server_port}/otlp/",
            "ca_file": str(folder / "ca.pem"),
            "headers_file": str(folder / "headers"),
            "interval": "1s",
        }

    def exports(self, signal, message):
        own = f"/otlp/v1/{signal}"
        return [message.FromString(body) for path, _, body in self.posts if path == own]

    def spans(self):
        exports = self.exports("traces", ExportTraceServiceRequest)
        return [span for each in exports for span in each.resource_spans[0].scope_spans[0].spans]

    def metrics(self):
        """Those of the last export, by name."""
        last = self.exports("metrics", ExportMetricsServiceRequest)[-1:]
        found = (it for each in last for it in each.resource_metrics[0].scope_metrics[0].metrics)
        return {metric.name: metric for metric in found}


@pytest.fixture
def collector(tmp_path):
    with Collector(tmp_path) as collector:
        threading.Thread(target=collector.serve_forever).start()
        yield collector
        collector.awake.set()
        collector.shutdown()


def attributes(owner):
    return {each.key: each.value.string_value for each in owner.attributes}


def test_a_request_joins_the_trace_of_its_caller(collector, tmp_path):
    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 0}}) as node:
        for untraced in (f"00-{TRACE}-{PARENT}-00", "00-zz", ""):
            assert node.call("ListKeys", headers={"traceparent": untraced}).status == 200
        headers = {"traceparent": f"00-{TRACE}-{PARENT}-01", "tracestate": f"a={CANARY}"}
        created = node.call("CreateKey", {"Description": CANARY}, headers=headers)
        refused = node.call("DescribeKey", {"KeyId": f"alias/{CANARY}"}, headers=headers)
        node.call(CANARY, headers=headers)
        eventually(lambda: len(collector.spans()) >= 6, PATIENCE_SECONDS, collector.spans)
    spans = collector.spans()
    assert {span.trace_id.hex() for span in spans} == {TRACE}
    requests = {span.name: span for span in spans if span.parent_span_id.hex() == PARENT}
    assert requests.keys() == {"kms/CreateKey", "kms/DescribeKey", "kms/Unknown"}
    create = requests["kms/CreateKey"]
    assert attributes(create)["aws.request_id"] == created.headers["x-amzn-requestid"]
    steps = [span.name for span in spans if span.parent_span_id == create.span_id]
    assert steps == ["read barrier", "commit"]
    assert attributes(requests["kms/DescribeKey"])["error.type"] == refused.code
    assert not any(CANARY.encode() in body for _, _, body in collector.posts)
    assert {headers["Authorization"] for _, headers, _ in collector.posts} == {"Bearer a:b"}


def test_metrics_and_sampled_requests(collector, tmp_path):
    def keys():
        found = collector.metrics().get("keystead_keys")
        return found and found.gauge.data_points[0].as_double

    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 1}}) as node:
        for _ in range(3):
            node.client().create_key()
        node.client("iam").list_users()
        eventually(lambda: keys() == 3, PATIENCE_SECONDS, keys)
        eventually(lambda: len(collector.spans()) == 11, PATIENCE_SECONDS, collector.spans)
        exported = len(collector.posts)
        eventually(lambda: len(collector.posts) > exported + 1, PATIENCE_SECONDS, str)
    metrics = collector.metrics()
    counts = metrics["keystead_requests_total"].sum.data_points
    expected = {"CreateKey": 3, "ListUsers": 1}
    assert {attributes(point)["operation"]: point.as_int for point in counts} == expected
    durations = metrics["keystead_request_duration_seconds"].histogram.data_points
    assert {attributes(point)["operation"]: point.count for point in durations} == expected
    assert durations[0].explicit_bounds[0] < 0.001
    assert collector.spans()[-1].name == "iam/ListUsers"
    [first, *_] = collector.exports("metrics", ExportMetricsServiceRequest)
    resource = attributes(first.resource_metrics[0].resource)
    assert (resource["service.name"], resource["cloud.region"]) == ("keystead", REGION)


def test_a_collector_that_refuses_or_hangs_stops_nothing(collector, tmp_path):
    collector.status = 401
    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 1}}) as node:
        eventually(lambda: len(collector.posts) >= 3, PATIENCE_SECONDS, node.output)
        assert node.output().count("cannot send to the OTLP collector") == 1
        assert "401" in node.logged("cannot send to the OTLP")["error"]
        collector.status = 200
        eventually(lambda: node.logged("the OTLP collector accepts"), PATIENCE_SECONDS, node.output)
        collector.awake.clear()
        kms = node.client(read_timeout=4)
        # More spans than the queue holds.
        for _ in range(1500):
            kms.list_keys()
    assert "Bearer" not in node.output() and "panicked" not in node.output()


def test_an_unknown_certificate_gets_nothing(collector, tmp_path):
    del collector.settings["ca_file"]
    with serving(tmp_path, {"otlp": collector.settings}) as node:
        eventually(lambda: "UnknownIssuer" in node.output(), PATIENCE_SECONDS, node.output)
    assert not collector.posts


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"endpoint": "localhost:4318"}, "is not a URL such as"),
        ({"endpoint": f"https://me:{CANARY}@localhost"}, "put credentials into"),
        ({"endpoint": "http://collector.invalid", "headers_file": "wrong"}, "with https"),
        ({"headers_file": "wrong"}, "line 2 of wrong is not `Name: value`"),
        ({"ca_file": "wrong"}, "cannot read PEM certificates from wrong"),
        ({"interval": "0s"}, "between 1s and 1h"),
    ],
)
def test_config_check_names_mistakes(settings, cause, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "wrong").write_text(f"\nBearer {CANARY}\n")
    otlp = {"endpoint": "http://localhost:4318"} | settings
    done = Server(tmp_path, {"otlp": otlp}).configure().run("config", "check")
    assert done.returncode == 1 and cause in done.stderr and CANARY not in done.stderr

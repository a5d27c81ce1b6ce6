"""Traces and metrics reach a collector, which reads them with OpenTelemetry's own messages."""

import gzip
import http.server
import ssl
import threading
import time

import pytest
import trustme
from google.rpc.status_pb2 import Status
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
    ExportTraceServiceResponse,
)
from support.node import REGION, Server, eventually, serving

PATIENCE_SECONDS = 30
TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
CANARY = "canary-of-a-caller"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        self.server.times.append(time.monotonic())
        self.server.posts.append((self.path, self.headers, body))
        self.server.awake.wait()
        replies = self.server.replies
        status, headers, reply = replies.pop(0) if replies else (self.server.status, {}, b"")
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(reply)}).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


class Collector(http.server.ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.posts, self.status, self.awake = [], 200, threading.Event()
        self.awake.set()
        # When the posts came, and the next replies, each with a status, headers and a body.
        self.times, self.replies = [], []
        authority, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.authority, self.context = authority, context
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
        assert "401" in node.await_logged("cannot send to the OTLP")["error"]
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


def paths(collector):
    return {path for path, _, _ in collector.posts}


def test_variables_alone_configure_the_export(collector, tmp_path):
    client = collector.authority.issue_cert("node.example")
    client.cert_chain_pems[0].write_to_path(tmp_path / "client.pem")
    client.private_key_pem.write_to_path(tmp_path / "client.key")
    collector.authority.configure_trust(collector.context)
    collector.context.verify_mode = ssl.CERT_REQUIRED
    variables = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": collector.settings["endpoint"],
        "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": collector.settings["endpoint"] + "spans",
        "OTEL_EXPORTER_OTLP_CERTIFICATE": collector.settings["ca_file"],
        "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": str(tmp_path / "client.pem"),
        "OTEL_EXPORTER_OTLP_CLIENT_KEY": str(tmp_path / "client.key"),
        "OTEL_EXPORTER_OTLP_HEADERS": "tenant=a%20b",
        "OTEL_EXPORTER_OTLP_COMPRESSION": "gzip",
        "OTEL_METRIC_EXPORT_INTERVAL": "200",
        "OTEL_BSP_SCHEDULE_DELAY": "200",
        "OTEL_TRACES_SAMPLER": "ALWAYS_ON",
        "OTEL_SERVICE_NAME": "vault",
        "OTEL_RESOURCE_ATTRIBUTES": "service.name=other, team=a%2Cb,cloud.region=other",
        "OTEL_SDK_DISABLED": "",
    }
    with serving(tmp_path, environment=variables) as node:
        node.call("ListKeys", headers={"traceparent": f"00-{TRACE}-{PARENT}-00"})
        eventually(lambda: paths(collector) == {"/otlp/spans", "/otlp/v1/metrics"}, 15, node.output)
    assert "OTEL_" not in node.output()
    sent = {(headers["tenant"], headers["Content-Encoding"]) for _, headers, _ in collector.posts}
    assert sent == {("a b", "gzip")}
    [first, *_] = collector.exports("metrics", ExportMetricsServiceRequest)
    expected = {"service.name": "vault", "team": "a,b", "cloud.region": REGION}
    assert attributes(first.resource_metrics[0].resource).items() >= expected.items()


def test_settings_have_priority_over_variables(collector, tmp_path):
    variables = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": collector.settings["endpoint"] + "other",
        "OTEL_METRIC_EXPORT_INTERVAL": "3600000",
        "OTEL_TRACES_SAMPLER": "always_off",
        "OTEL_RESOURCE_ATTRIBUTES": "service.name=vault",
    }
    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 1}}, variables) as node:
        node.call("ListKeys")
        eventually(lambda: collector.spans() and collector.metrics(), PATIENCE_SECONDS, node.output)
    [first, *_] = collector.exports("traces", ExportTraceServiceRequest)
    assert attributes(first.resource_spans[0].resource)["service.name"] == "vault"


@pytest.mark.parametrize(
    ("variables", "signals"),
    [
        ({"OTEL_SDK_DISABLED": "TRUE"}, []),
        ({"OTEL_SDK_DISABLED": "1"}, ["traces", "metrics"]),
        ({"OTEL_TRACES_EXPORTER": "none"}, ["metrics"]),
        ({"OTEL_METRICS_EXPORTER": "none"}, ["traces"]),
    ],
)
def test_variables_turn_signals_off(collector, tmp_path, variables, signals):
    expected = {f"/otlp/v1/{signal}" for signal in signals}
    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 1}}, variables) as node:
        node.call("ListKeys")
        eventually(lambda: paths(collector) >= expected, PATIENCE_SECONDS, node.output)
    # A node that stops sends what it still has.
    assert paths(collector) == expected


@pytest.mark.parametrize(
    ("name", "value", "warning"),
    [
        ("SDK_DISABLED", CANARY, "OTEL_SDK_DISABLED is ignored"),
        ("TRACES_SAMPLER", "xray", "OTEL_TRACES_SAMPLER is ignored"),
        ("RESOURCE_ATTRIBUTES", CANARY, "OTEL_RESOURCE_ATTRIBUTES is ignored"),
        ("EXPORTER_OTLP_TIMEOUT", "5s", "number of milliseconds"),
        ("EXPORTER_OTLP_CERTIFICATE", CANARY, "a file with PEM certificates"),
        ("EXPORTER_OTLP_PROTOCOL", "grpc", "PROTOCOL must be http/protobuf"),
        ("EXPORTER_OTLP_ENDPOINT", f"http://me:{CANARY}@localhost", "without user"),
        ("EXPORTER_OTLP_ENDPOINT", "http://collector.invalid", "headers_file requires https"),
    ],
)
def test_a_wrong_variable_is_only_a_warning(name, value, warning, tmp_path):
    (tmp_path / "headers").write_text("Tenant: a\n")
    variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://localhost:4318", f"OTEL_{name}": value}
    server = Server(tmp_path, {"otlp": {"headers_file": str(tmp_path / "headers")}}, variables)
    done = server.configure().run("config", "check")
    assert done.returncode == 0 and done.stderr.count(warning) == 1 and CANARY not in done.stderr


def test_the_timeout_is_a_variable(collector, tmp_path):
    collector.awake.clear()
    variables = {"OTEL_EXPORTER_OTLP_METRICS_TIMEOUT": "200"}
    with serving(tmp_path, {"otlp": collector.settings}, variables) as node:
        eventually(lambda: len(collector.posts) >= 2, PATIENCE_SECONDS, node.output)
        assert collector.times[1] - collector.times[0] < 4.5


def test_the_replies_of_a_collector(collector, tmp_path):
    def export(*replies):
        """Returns the bodies and the times of the posts that get these replies."""
        before = len(collector.posts)
        collector.replies.extend(replies)
        node.call("Unknown")
        eventually(lambda: not collector.replies, PATIENCE_SECONDS, node.output)
        return [body for _, _, body in collector.posts[before:]], collector.times[before:]

    variables = {"OTEL_METRICS_EXPORTER": "none", "OTEL_BSP_SCHEDULE_DELAY": "100"}
    accepted = (200, {}, b"")
    with serving(tmp_path, {"otlp": collector.settings | {"trace_one_in": 1}}, variables) as node:
        refused, _ = export((400, {}, Status(message="a span is too old").SerializeToString()))
        partly = ExportTraceServiceResponse(
            partial_success={"rejected_spans": 1, "error_message": "over the quota"}
        )
        objected, _ = export((200, {}, partly.SerializeToString()))
        bodies, times = export((429, {"Retry-After": 2}, b""), (502, {}, b""), accepted)
        assert bodies == bodies[:1] * 3 and times[1] - times[0] >= 2
        assert len({*refused, *objected, *bodies}) == 3, "400 and a partial success are final"
        export((401, {}, Status(message="wrong token Bearer a:b").SerializeToString()))
        export(accepted)
    assert "a span is too old" in node.await_logged("cannot send to the OTLP")["error"]
    objection = node.logged("the OTLP collector objects")
    assert (objection["rejected"], objection["reason"]) == (1, "over the quota")
    assert "401" in node.output() and "Bearer" not in node.output()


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

//! Decides what a node exports, and where to. `[otlp]` has priority over the `OTEL_` variables.
//!
//! The OpenTelemetry libraries read the variables for headers, compression, batches and limits.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use keystead_net::{tls, trusted_cas};
use opentelemetry::KeyValue;
use opentelemetry_sdk::trace::Sampler;
use percent_encoding::percent_decode_str;

use crate::variables::{self, Variables, exporter_variable};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_TRACE_ONE_IN: usize = 100;
const PROTOCOL: &str = "http/protobuf";
const SAMPLERS: [&str; 6] = [
    "always_on",
    "always_off",
    "traceidratio",
    "parentbased_always_on",
    "parentbased_always_off",
    "parentbased_traceidratio",
];

/// The settings of `[otlp]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtlpSettings {
    /// The collector's base URL, to which `/v1/traces` and `/v1/metrics` are appended.
    pub endpoint: Option<String>,
    /// The CA of the collector's certificate, if the system does not trust it.
    pub ca_file: Option<PathBuf>,
    /// A file with HTTP headers to send with each export, one per line.
    pub headers_file: Option<PathBuf>,
    /// Time between two exports of the metrics.
    pub interval: Option<Duration>,
    /// Of the requests without a `traceparent` header, one in this many is traced. 0 means none.
    pub trace_one_in: Option<usize>,
}

/// Where and how one signal (traces or metrics) is sent.
pub(crate) struct Destination {
    pub(crate) url: String,
    pub(crate) timeout: Duration,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) headers_file: Option<PathBuf>,
    /// The files with the node's client certificate and its private key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
}

/// What a node exports.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) traces: Option<(Destination, Sampler)>,
    /// The destination of metrics, and the time between two exports.
    pub(crate) metrics: Option<(Destination, Duration)>,
    /// The attributes of the resource. A later one replaces an earlier one with the same name.
    pub(crate) attributes: Vec<KeyValue>,
}

impl OtlpSettings {
    /// Returns a warning for each `OTEL_` variable that the node cannot follow.
    pub fn warnings(&self) -> Vec<String> {
        let mut variables = Variables::default();
        self.plan(&mut variables);
        variables.warnings
    }

    pub(crate) fn plan(&self, variables: &mut Variables) -> Plan {
        if variables.choice("OTEL_SDK_DISABLED", &["true", "false"]) == Some("true") {
            return Plan::default();
        }
        let traces = self.destination("traces", variables).map(|to| (to, self.sampler(variables)));
        let metrics = self.destination("metrics", variables).map(|to| {
            let given = || variables.milliseconds("OTEL_METRIC_EXPORT_INTERVAL");
            (to, self.interval.or_else(given).unwrap_or(DEFAULT_INTERVAL))
        });
        Plan { traces, metrics, attributes: resource_attributes(variables) }
    }

    fn destination(&self, signal: &str, variables: &mut Variables) -> Option<Destination> {
        let exporter = format!("OTEL_{}_EXPORTER", signal.to_uppercase());
        if variables.choice(&exporter, &["otlp", "none"]) == Some("none") {
            return None;
        }
        let variable = |option| exporter_variable(signal, option);
        let url = match &self.endpoint {
            Some(endpoint) => format!("{endpoint}/v1/{signal}"),
            None => self.url_from_variables(signal, variables)?,
        };
        variables.choice(&variable("PROTOCOL"), &[PROTOCOL]);
        variables.choice(&variable("COMPRESSION"), &["gzip", "none"]);
        let ca_file = self.ca_file.clone().or_else(|| {
            variables.parse(&variable("CERTIFICATE"), "a file with PEM certificates", |path| {
                trusted_cas::from_file(path.as_ref()).map(|_| path.into())
            })
        });
        let expected = format!("a PEM file whose unencrypted key is in {}", variable("CLIENT_KEY"));
        let identity = variables.parse(&variable("CLIENT_CERTIFICATE"), &expected, |chain| {
            let key = PathBuf::from(variables::text(&variable("CLIENT_KEY"))?);
            tls::load_certified_key(chain.as_ref(), &key, &tls::provider()).ok()?;
            Some((chain.into(), key))
        });
        let timeout = variables.milliseconds(&variable("TIMEOUT")).unwrap_or(DEFAULT_TIMEOUT);
        let headers_file = self.headers_file.clone();
        Some(Destination { url, timeout, ca_file, headers_file, identity })
    }

    fn url_from_variables(&self, signal: &str, variables: &mut Variables) -> Option<String> {
        let name = exporter_variable(signal, "ENDPOINT");
        let expected = "a URL such as http://collector:4318, without user, query or fragment";
        let url = variables.parse(&name, expected, |text| {
            let url = text.parse::<Uri>().ok().filter(|_| !text.contains(['@', '?', '#']));
            url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")))
        })?;
        let protocol = exporter_variable(signal, "PROTOCOL");
        if variables::text(&protocol).is_some_and(|text| text.eq_ignore_ascii_case("grpc")) {
            variables.warn(format!("{name} is ignored: {protocol} must be {PROTOCOL}"));
            return None;
        }
        if self.headers_file.is_some() && url.scheme_str() != Some("https") && !is_loopback(&url) {
            variables.warn(format!("{name} is ignored: otlp.headers_file requires https"));
            return None;
        }
        // The variable of a single signal is a whole URL.
        Some(match name.as_str() {
            "OTEL_EXPORTER_OTLP_ENDPOINT" => {
                format!("{}/v1/{signal}", url.to_string().trim_end_matches('/'))
            }
            _ => url.to_string(),
        })
    }

    fn sampler(&self, variables: &mut Variables) -> Sampler {
        let named = self.trace_one_in.is_none().then(|| named_sampler(variables)).flatten();
        named.unwrap_or_else(|| {
            Sampler::ParentBased(Box::new(
                match self.trace_one_in.unwrap_or(DEFAULT_TRACE_ONE_IN) {
                    0 => Sampler::AlwaysOff,
                    requests => Sampler::TraceIdRatioBased(1.0 / requests as f64),
                },
            ))
        })
    }
}

fn is_loopback(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn named_sampler(variables: &mut Variables) -> Option<Sampler> {
    let name = variables.choice("OTEL_TRACES_SAMPLER", &SAMPLERS)?;
    let root = name.strip_prefix("parentbased_");
    let sampler = match root.unwrap_or(name) {
        "always_on" => Sampler::AlwaysOn,
        "always_off" => Sampler::AlwaysOff,
        _ => {
            let parse = |text: &str| text.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
            let ratio = variables.parse("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1", parse);
            Sampler::TraceIdRatioBased(ratio.unwrap_or(1.0))
        }
    };
    Some(if root.is_some() { Sampler::ParentBased(Box::new(sampler)) } else { sampler })
}

fn resource_attributes(variables: &mut Variables) -> Vec<KeyValue> {
    let decode =
        |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
    let parse_pair = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        Some(KeyValue::new(decode(name)?, decode(value)?))
    };
    let mut attributes: Vec<_> = variables
        .parse("OTEL_RESOURCE_ATTRIBUTES", "a list such as a=1,b=2", |text| {
            text.split_terminator(',').map(parse_pair).collect()
        })
        .unwrap_or_default();
    let service = variables::text("OTEL_SERVICE_NAME");
    attributes.extend(service.map(|name| KeyValue::new("service.name", name)));
    attributes
}

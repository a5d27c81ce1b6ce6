//! OTLP export over HTTP. Exporters run on their own threads, behind a queue that drops spans when
//! it is full, so no request waits for the collector.

use std::path::PathBuf;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::MeterProvider;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{
    MetricExporter, Protocol, SpanExporter, WithExportConfig, WithHttpConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::{PeriodicReader, SdkMeterProvider};
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tokio::task::spawn_blocking;

use crate::collector::{CollectorClient, CollectorError};
use crate::recorder::OtelRecorder;
use crate::trace;

const SERVICE_NAME: &str = "keystead";

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of `[otlp]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtlpSettings {
    /// The collector's base URL, to which `/v1/traces` and `/v1/metrics` are appended.
    pub endpoint: String,
    /// The CA of the collector's certificate, if the system does not trust it.
    pub ca_file: Option<PathBuf>,
    /// A file with HTTP headers to send with each export, one per line.
    pub headers_file: Option<PathBuf>,
    /// Time between two exports of the metrics.
    pub interval: Duration,
    /// Of the requests without a `traceparent` header, one in this many is traced. 0 means none.
    pub trace_one_in: usize,
}

impl OtlpSettings {
    pub fn check_files(&self) -> Result<(), CollectorError> {
        self.collector().map(drop)
    }

    /// Starts the exporters of a node, and traces requests from now on.
    ///
    /// # Errors
    /// A configured file or an `OTEL_` environment variable is invalid.
    pub fn start(&self, node: &str, region: &str) -> Result<Exporters, CollectorError> {
        let resource = Resource::builder()
            .with_service_name(SERVICE_NAME)
            .with_attributes([
                KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
                KeyValue::new("service.instance.id", node.to_owned()),
                KeyValue::new("cloud.region", region.to_owned()),
            ])
            .build();
        let spans =
            self.configure_exporter(SpanExporter::builder().with_http(), "traces")?.build()?;
        let metrics =
            self.configure_exporter(MetricExporter::builder().with_http(), "metrics")?.build()?;
        let sampler = match self.trace_one_in {
            0 => Sampler::AlwaysOff,
            requests => Sampler::TraceIdRatioBased(1.0 / requests as f64),
        };
        let traces = SdkTracerProvider::builder()
            .with_resource(resource.clone())
            .with_sampler(Sampler::ParentBased(Box::new(sampler)))
            .with_batch_exporter(spans)
            .build();
        trace::enable(traces.tracer(SERVICE_NAME));
        let metrics = SdkMeterProvider::builder()
            .with_resource(resource)
            .with_reader(PeriodicReader::builder(metrics).with_interval(self.interval).build())
            .build();
        Ok(Exporters { traces, metrics })
    }

    fn collector(&self) -> Result<CollectorClient, CollectorError> {
        CollectorClient::new(self.ca_file.as_deref(), self.headers_file.as_deref())
    }

    fn configure_exporter<B>(&self, builder: B, signal: &str) -> Result<B, CollectorError>
    where
        B: WithExportConfig + WithHttpConfig,
    {
        Ok(builder
            .with_protocol(Protocol::HttpBinary)
            .with_endpoint(format!("{}/v1/{signal}", self.endpoint))
            .with_http_client(self.collector()?))
    }
}

pub struct Exporters {
    traces: SdkTracerProvider,
    metrics: SdkMeterProvider,
}

impl Exporters {
    /// Flushes the remaining data, waiting at most `SHUTDOWN_TIMEOUT`.
    pub async fn stop(self) {
        let Self { traces, metrics } = self;
        let traces = spawn_blocking(move || traces.shutdown());
        let metrics = spawn_blocking(move || metrics.shutdown());
        // Ignore the results, because `CollectorClient` logs failures.
        let _ =
            tokio::time::timeout(SHUTDOWN_TIMEOUT, async { tokio::join!(traces, metrics) }).await;
    }

    pub(crate) fn recorder(&self) -> OtelRecorder {
        OtelRecorder::new(self.metrics.meter(SERVICE_NAME))
    }
}

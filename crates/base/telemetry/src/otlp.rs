//! OTLP export over HTTP. Exporters run on their own threads, behind a queue that drops spans when
//! it is full, so no request waits for the collector.

use std::time::Duration;

use keystead_background::spawn_blocking;
use opentelemetry::KeyValue;
use opentelemetry::metrics::MeterProvider;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{
    MetricExporter, Protocol, SpanExporter, WithExportConfig, WithHttpConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::{PeriodicReader, SdkMeterProvider};
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};

use crate::collector::{CollectorClient, CollectorError};
use crate::plan::{Destination, OtlpSettings, Plan};
use crate::recorder::OtelRecorder;
use crate::trace;
use crate::variables::Variables;

/// The default name of the service, and the name of its tracer and meter.
const SERVICE_NAME: &str = "keystead";

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

impl OtlpSettings {
    pub fn check_files(&self) -> Result<(), CollectorError> {
        let Plan { traces, metrics, .. } = self.plan(&mut Variables::default());
        let mut destinations =
            traces.map(|(to, _)| to).into_iter().chain(metrics.map(|(to, _)| to));
        destinations.try_for_each(|to| CollectorClient::new(&to).map(drop))
    }

    /// Starts the exporters of a node. Returns `None` if the node exports nothing.
    ///
    /// # Errors
    /// A configured file is invalid.
    pub fn start(&self, node: &str, region: &str) -> Result<Option<Exporters>, CollectorError> {
        let Plan { traces, metrics, attributes } = self.plan(&mut Variables::default());
        if traces.is_none() && metrics.is_none() {
            return Ok(None);
        }
        let resource = Resource::builder_empty()
            .with_detector(Box::new(TelemetryResourceDetector))
            .with_service_name(SERVICE_NAME)
            .with_attributes(attributes)
            .with_attributes([
                KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
                KeyValue::new("service.instance.id", node.to_owned()),
                KeyValue::new("cloud.region", region.to_owned()),
            ])
            .build();
        let traces = traces.map(|(to, sampler)| start_traces(&to, sampler, &resource));
        let metrics = metrics.map(|(to, interval)| start_metrics(&to, interval, &resource));
        Ok(Some(Exporters { traces: traces.transpose()?, metrics: metrics.transpose()? }))
    }
}

/// Starts the exporter of spans, and traces requests from now on.
fn start_traces(
    to: &Destination,
    sampler: Sampler,
    resource: &Resource,
) -> Result<SdkTracerProvider, CollectorError> {
    let exporter = configure_exporter(SpanExporter::builder().with_http(), to)?.build()?;
    let traces = SdkTracerProvider::builder()
        .with_resource(resource.clone())
        .with_sampler(sampler)
        .with_batch_exporter(exporter)
        .build();
    trace::enable(traces.tracer(SERVICE_NAME));
    Ok(traces)
}

fn start_metrics(
    to: &Destination,
    interval: Duration,
    resource: &Resource,
) -> Result<SdkMeterProvider, CollectorError> {
    let exporter = configure_exporter(MetricExporter::builder().with_http(), to)?.build()?;
    let reader = PeriodicReader::builder(exporter).with_interval(interval).build();
    Ok(SdkMeterProvider::builder().with_resource(resource.clone()).with_reader(reader).build())
}

fn configure_exporter<B>(builder: B, to: &Destination) -> Result<B, CollectorError>
where
    B: WithExportConfig + WithHttpConfig,
{
    Ok(builder
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(&to.url)
        .with_timeout(to.timeout)
        .with_http_client(CollectorClient::new(to)?))
}

pub struct Exporters {
    traces: Option<SdkTracerProvider>,
    metrics: Option<SdkMeterProvider>,
}

impl Exporters {
    /// Flushes the remaining data, waiting at most `SHUTDOWN_TIMEOUT`.
    pub async fn stop(self) {
        let Self { traces, metrics } = self;
        let traces = spawn_blocking(move || traces.map(|traces| traces.shutdown()));
        let metrics = spawn_blocking(move || metrics.map(|metrics| metrics.shutdown()));
        // Ignore the results, because `CollectorClient` logs failures.
        let _ =
            tokio::time::timeout(SHUTDOWN_TIMEOUT, async { tokio::join!(traces, metrics) }).await;
    }

    pub(crate) fn recorder(&self) -> Option<OtelRecorder> {
        Some(OtelRecorder::new(self.metrics.as_ref()?.meter(SERVICE_NAME)))
    }
}

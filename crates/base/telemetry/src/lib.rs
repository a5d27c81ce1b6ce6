//! Exports metrics to Prometheus, and metrics and traces to an OTLP collector.
#![forbid(unsafe_code)]

mod buckets;
mod collector;
pub mod history;
mod otlp;
mod plan;
mod recorder;
mod reply;
mod trace;
mod variables;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use metrics_util::layers::FanoutBuilder;

pub use collector::CollectorError;
pub use otlp::Exporters;
pub use plan::OtlpSettings;
pub use trace::{RequestTrace, TRACEPARENT_HEADER};

/// The metrics of this process.
pub struct Metrics {
    prometheus: PrometheusHandle,
    process: metrics_process::Collector,
}

impl Metrics {
    /// Installs the global metrics recorder, which also feeds `exporters` if given. Returns `None`
    /// if the process already has a recorder.
    pub fn install(exporters: Option<&Exporters>) -> Option<Self> {
        let recorder = PrometheusBuilder::new()
            .set_buckets_for_metric(
                Matcher::Suffix(buckets::HISTOGRAM_SUFFIX.into()),
                &buckets::BOUNDS,
            )
            .expect("invariant: there are buckets")
            .build_recorder();
        let prometheus = recorder.handle();
        match exporters.and_then(Exporters::recorder) {
            None => metrics::set_global_recorder(recorder).ok()?,
            Some(otlp) => {
                let both = FanoutBuilder::default().add_recorder(recorder);
                metrics::set_global_recorder(both.add_recorder(otlp).build()).ok()?;
            }
        }
        let process = metrics_process::Collector::default();
        process.describe();
        Some(Self { prometheus, process })
    }

    /// Updates the process metrics, and aggregates histogram samples so they do not pile up.
    pub fn refresh(&self) {
        self.process.collect();
        self.prometheus.run_upkeep();
    }

    /// Renders all metrics in the Prometheus text format.
    pub fn render(&self) -> String {
        self.prometheus.render()
    }
}

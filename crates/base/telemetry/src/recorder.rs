//! A recorder for the `metrics` crate that forwards all metrics to OpenTelemetry instruments.
//!
//! Most of our metrics call a macro such as `counter!` for each update. On each such call,
//! `metrics-exporter-opentelemetry` creates a new instrument and loses the value, so we avoid it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use metrics::{
    Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit,
};
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use parking_lot::{Mutex, MutexGuard};

use crate::buckets;

pub(crate) struct OtelRecorder {
    meter: Meter,
    descriptions: Mutex<HashMap<KeyName, (Option<Unit>, SharedString)>>,
    /// The values of counters and gauges, which the exporter reads at each export.
    values: Mutex<HashMap<Key, Arc<AtomicU64>>>,
    histograms: Mutex<HashMap<Key, Histogram>>,
}

/// One metric with its labels, in OpenTelemetry's terms.
struct Series {
    name: String,
    unit: &'static str,
    description: String,
    labels: Vec<KeyValue>,
}

impl OtelRecorder {
    pub(crate) fn new(meter: Meter) -> Self {
        let (descriptions, values, histograms) = Default::default();
        Self { meter, descriptions, values, histograms }
    }

    fn describe(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        lock(&self.descriptions).insert(name, (unit, description));
    }

    fn series(&self, key: &Key) -> Series {
        let (unit, text) = lock(&self.descriptions).get(key.name()).cloned().unwrap_or_default();
        let unit = match unit {
            Some(Unit::Seconds) => "s",
            Some(Unit::Milliseconds) => "ms",
            Some(Unit::Bytes) => "By",
            _ => "",
        };
        let labels =
            key.labels().map(|it| KeyValue::new(it.key().to_owned(), it.value().to_owned()));
        let (name, description) = (key.name().to_owned(), text.into_owned());
        Series { name, unit, description, labels: labels.collect() }
    }

    /// Returns the atomic that holds a series' value. For a new series, `observe` registers it.
    fn get_or_register_value(
        &self,
        key: &Key,
        observe: impl FnOnce(Series, Arc<AtomicU64>),
    ) -> Arc<AtomicU64> {
        let new = || {
            let value = Arc::<AtomicU64>::default();
            observe(self.series(key), value.clone());
            value
        };
        lock(&self.values).entry(key.clone()).or_insert_with(new).clone()
    }
}

impl Recorder for OtelRecorder {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.describe(name, unit, description);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.describe(name, unit, description);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.describe(name, unit, description);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.get_or_register_value(
            key,
            |Series { name, unit, description, labels }, count| {
                self.meter
                    .u64_observable_counter(name)
                    .with_unit(unit)
                    .with_description(description)
                    .with_callback(move |to| to.observe(count.load(Ordering::Relaxed), &labels))
                    .build();
            },
        ))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.get_or_register_value(
            key,
            |Series { name, unit, description, labels }, bits| {
                let value = move || f64::from_bits(bits.load(Ordering::Relaxed));
                self.meter
                    .f64_observable_gauge(name)
                    .with_unit(unit)
                    .with_description(description)
                    .with_callback(move |to| to.observe(value(), &labels))
                    .build();
            },
        ))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        let new = || {
            let Series { name, unit, description, labels } = self.series(key);
            let mut builder =
                self.meter.f64_histogram(name).with_unit(unit).with_description(description);
            if unit == "s" {
                builder = builder.with_boundaries(buckets::BOUNDS.into());
            }
            Histogram::from_arc(Arc::new(LabelledHistogram(builder.build(), labels)))
        };
        lock(&self.histograms).entry(key.clone()).or_insert_with(new).clone()
    }
}

struct LabelledHistogram(opentelemetry::metrics::Histogram<f64>, Vec<KeyValue>);

impl HistogramFn for LabelledHistogram {
    fn record(&self, value: f64) {
        self.0.record(value, &self.1);
    }
}

fn lock<T>(map: &Mutex<T>) -> MutexGuard<'_, T> {
    map.lock()
}

//! The bucket bounds of duration histograms.

/// Metrics with this suffix are exported as Prometheus histograms. Other distributions are exported
/// as summaries, for compatibility with earlier releases.
pub(crate) const HISTOGRAM_SUFFIX: &str = "_duration_seconds";

/// In seconds. The lowest fits an Encrypt call on an idle node; the highest is a request's timeout.
pub(crate) const BOUNDS: [f64; 15] =
    [0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

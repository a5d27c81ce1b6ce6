//! Bar charts, drawn as SVG on the server.

use askama::Template;

const HEIGHT: f64 = 100.0;
/// A value above zero is at least so high.
const MIN_HEIGHT: f64 = 1.5;

#[derive(Template)]
#[template(path = "plot.html")]
pub(crate) struct Plot {
    title: &'static str,
    /// The label of the top of the scale.
    top: String,
    /// The labels of the first and the last bar.
    ends: [String; 2],
    bars: Vec<Bar>,
}

struct Bar {
    label: String,
    height: f64,
    /// The height of the part on top that stands for failures.
    failed: f64,
}

/// One bar: its time, its value, and the failures on top of that.
pub(crate) type Point = (String, f64, f64);

impl Plot {
    pub fn new(title: &'static str, points: &[Point], format: fn(f64) -> String) -> Self {
        let top =
            round_up(points.iter().map(|(_, value, failed)| value + failed).fold(0.0, f64::max));
        let height =
            |value: f64| if value > 0.0 { (value / top * HEIGHT).max(MIN_HEIGHT) } else { 0.0 };
        let bars = points.iter().map(|(time, value, failed)| {
            let failures = if *failed > 0.0 {
                format!(", and {} failed", format(*failed))
            } else {
                String::new()
            };
            Bar {
                label: format!("{time}: {}{failures}", format(*value)),
                height: height(*value),
                failed: height(*failed),
            }
        });
        let ends = [points.first(), points.last()]
            .map(|point| point.map(|(time, ..)| time.clone()).unwrap_or_default());
        Self { title, top: format(top), ends, bars: bars.collect() }
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_up(value: f64) -> f64 {
    if value <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(value.log10().floor());
    [1.0, 2.0, 5.0]
        .map(|step| step * unit)
        .into_iter()
        .find(|top| *top >= value)
        .unwrap_or(10.0 * unit)
}

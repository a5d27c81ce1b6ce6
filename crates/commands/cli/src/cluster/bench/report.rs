//! Prints the results of `keystead cluster bench`.

use anyhow::Result;
use keystead_terminal::output::{self, OutputFormat};
use serde_json::{Map, Value, json};

use super::BenchArguments;
use super::load::Results;

const QUANTILES: [(&str, f64); 5] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)];
/// A run that makes a smaller share of the calls that `--rate` asks for has missed that rate.
const KEPT_RATE: f64 = 0.9;

#[expect(clippy::cast_precision_loss, reason = "counts and microseconds are far below 2^52")]
pub(super) fn print(
    format: OutputFormat,
    operation: &str,
    BenchArguments { connections, rate: wanted_rate, .. }: &BenchArguments,
    results: &Results,
) -> Result<()> {
    let Results { latencies, failures, elapsed, .. } = results;
    let (succeeded, seconds) = (latencies.len(), elapsed.as_secs_f64());
    let rate = succeeded as f64 / seconds;
    let millis = |quantile| latencies.value_at_quantile(quantile) as f64 / 1000.0;
    let quantiles = QUANTILES.iter().filter(|_| succeeded > 0);
    let quantiles = quantiles.map(|(name, quantile)| (*name, millis(*quantile)));
    if format == OutputFormat::Json {
        let quantiles = quantiles.map(|(name, millis)| (name.to_owned(), Value::from(millis)));
        let report = json!({
            "Operation": operation,
            "Connections": connections,
            "Seconds": seconds,
            "Succeeded": succeeded,
            "PerSecond": rate,
            "LatencyMilliseconds": Map::from_iter(quantiles),
            "Failed": failures,
        });
        return output::print_object(true, &report);
    }
    output::print_line(&format!("{operation} on {connections} connections for {seconds:.1} s"))?;
    output::print_line(&format!("  succeeded  {succeeded} calls, {rate:.0} per second"))?;
    for (name, millis) in quantiles {
        output::print_line(&format!("  {name:9}  {millis:.2} ms"))?;
    }
    for (code, count) in failures {
        output::print_escaped(&format!("  failed     {count} calls: {code}"))?;
    }
    let calls = succeeded + failures.values().sum::<u64>();
    if let Some(wanted) = wanted_rate
        && (calls as f64) < (f64::from(*wanted) * seconds * KEPT_RATE).floor()
    {
        output::print_line(&format!(
            "The run did not reach {wanted} calls per second, so the latencies include the wait \
            of late calls. Lower --rate, or raise --connections."
        ))?;
    }
    if failures.contains_key("ThrottlingException") {
        output::print_line("A request quota limited the calls. Set --rate, or raise the quota.")?;
    }
    Ok(())
}

//! Plots the calls to a key on each of the last days.

use keystead_aws_client::now;
use keystead_cluster_client::usage::{DAYS, Usage};

use crate::plot::Plot;
use crate::text::{DAY_MS, Time};

pub(crate) fn calls_per_day(usage: &Usage) -> Plot {
    let today = now().0 / DAY_MS;
    let point = |day: u64| {
        let [uses, failures] = usage.calls_on(day);
        ((day * DAY_MS).day(), uses as f64, failures as f64)
    };
    let points = Vec::from_iter((today.saturating_sub(DAYS)..=today).map(point));
    Plot::new("Calls per day", &points, |count| format!("{count:.0}"))
}

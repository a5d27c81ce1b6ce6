//! The steps of a recovery that differ between a machine and the Helm chart.

mod chart;
pub mod machine;
mod step;

use anyhow::Result;
use keystead_admin::DataDirectoryLock;
use keystead_config::Config;

pub use chart::{Chart, Container};
pub use step::Step;

/// Locks the data directory for a command that needs a stopped node.
pub fn lock_data_dir(config: &Config) -> Result<DataDirectoryLock> {
    let lock = DataDirectoryLock::acquire(&config.data_dir).map_err(anyhow::Error::from);
    lock.map_err(|error| match Chart::detect(config) {
        Some(chart) if chart.container == Container::Node => error.context(format!(
            "the node of a pod cannot be stopped for this command; `{}` prints the steps for Helm",
            chart.recover_in(&chart.pod)
        )),
        _ => error,
    })
}

/// Returns what to print if a survey has found no state. On a machine, the error says it all.
pub fn how_to_search(config: &Config) -> Vec<String> {
    let chart = Chart::detect(config).filter(|chart| chart.container == Container::Node);
    chart.map(|chart| Step::list(&chart.search_further())).unwrap_or_default()
}

pub fn how_to_choose(config: &Config, proposed: Option<&str>) -> String {
    let aim = if proposed.is_some() { "To accept the plan" } else { "To choose" };
    let proposed = proposed.unwrap_or("HISTORY");
    match Chart::detect(config) {
        Some(chart) if chart.container != Container::Node => format!(
            "{aim}, run `{}`, and repeat the upgrade with `--set recovery.choose={proposed}`.",
            chart.delete_jobs()
        ),
        _ => format!(
            "{aim}, repeat the command with `--choose {proposed}`. To see the plan for \
             another history, add `--plan --choose HISTORY`."
        ),
    }
}

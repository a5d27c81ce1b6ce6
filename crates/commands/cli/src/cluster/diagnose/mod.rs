//! `keystead diagnose`: the situation of a node, and one JSON document about it for a bug report. The
//! node may be down or hang, so each part has a timeout and fails independently.

mod log;
mod machine;
mod program;
mod situation;

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use http::{Request, Uri};
use http_body_util::Full;
use keystead_admin::AdminSocket;
use keystead_admin_api::client::AdminClient;
use keystead_aws_client::transport::send;
use keystead_config::{Config, RedactedConfig};
use keystead_health::{Answer, Condition};
use keystead_install::ConfigArguments;
use keystead_terminal::output;
use keystead_terminal::prompt::eprint_line;
use serde_json::{Value, json};
use tokio::process::Command;

use program::{read_disk, stdout_of, stdout_within, within_timeout};

/// A member that does not answer takes five seconds of this.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(15);

/// Arguments of `keystead diagnose`.
#[derive(Args)]
pub struct DiagnoseArguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// File with the node's log, or - for standard input; default: the journal of keystead.service.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
}

pub async fn run(arguments: DiagnoseArguments, version: &str) -> Result<()> {
    let path = arguments.config.path();
    // An unreadable configuration means the wrong user or directory, so there is nothing to report.
    keystead_files::text::read_raw(path)
        .with_context(|| format!("read configuration {}", path.display()))?;
    let log = match &arguments.log {
        Some(file) => Ok(log::from_file(file)?),
        None => log::from_journal().await,
    };
    let node = match Config::load(path) {
        Ok(config) => Ok(node_report(Arc::new(config), path).await),
        Err(error) => Err(error),
    };
    let (settings, redacted, log) = match RedactedConfig::load(path) {
        Ok(redacted) => (Ok(json!(redacted.settings)), redacted, log),
        Err(error) => {
            let why = "left out: it may quote settings that cannot be read to redact them";
            (Err(error), RedactedConfig::default(), Err(anyhow::anyhow!(why)))
        }
    };
    let mut report = json!({
        "Version": version,
        "Commit": keystead_types::build_info::commit(),
        "Machine": machine::system_info(),
        "Settings": value_or_error(settings),
        "Node": value_or_error(node),
        "Log": value_or_error(log),
    });
    scrub(&mut report, &redacted);
    output::print_object(true, &report)?;
    // A script may collect both streams, and expect only JSON.
    if !io::stderr().is_terminal() {
        return Ok(());
    }
    for found in report["Node"]["Situations"].as_array().into_iter().flatten() {
        let [name, meaning, next] =
            ["Name", "Meaning", "Next"].map(|part| found[part].as_str().unwrap_or_default());
        eprint_line(&format!("{name}: {meaning}\n  Next: {next}"));
    }
    if let Ok(health) = serde_json::from_value::<Answer>(report["Node"]["Health"].clone()) {
        crate::cluster::health::warn_of_problems(&health);
    }
    Ok(())
}

async fn node_report(config: Arc<Config>, file: &Path) -> Value {
    let command_json = |command| command_json(command, &config.data_dir);
    let (health, status, cluster, seals, root, regions, ready, metrics) = tokio::join!(
        ask_for_health(&config.data_dir),
        command_json("status"),
        command_json("cluster status"),
        command_json("seal status"),
        command_json("root status"),
        command_json("region status"),
        fetch_page(config.monitoring_addr, "/readyz"),
        fetch_page(config.monitoring_addr, "/metrics"),
    );
    let (status, seals) = (value_or_error(status), value_or_error(seals));
    let situations = read_disk({
        let (status, seals, config) = (status.clone(), seals.clone(), config.clone());
        move || situation::find(&status, &seals, &config, keystead_region::clock::now())
    });
    let files = read_disk({
        let config = config.clone();
        move || json!(machine::describe_files(&config))
    });
    let (situations, files) = tokio::join!(situations, files);
    let mut situations = situations.unwrap_or_else(|_| vec![Condition::Unknown]);
    // The node has lost its data directory, and the socket with it.
    if situations.contains(&Condition::Empty) && metrics.as_ref().is_ok_and(has_loaded_state) {
        situations = vec![Condition::DatabaseDamaged];
    }
    let mut survey = json!({});
    if situations.iter().copied().any(situation::needs_survey) {
        survey = value_or_error(survey_report(file).await);
    }
    json!({
        "Situations": situation::to_json(&situations, &status, &config.name, health.as_ref().ok()),
        "Health": value_or_error(health.map(|answer| answer.to_json())),
        "Survey": survey,
        "Warnings": config.warnings(),
        "Files": value_or_error(files),
        "Status": status,
        "Cluster": value_or_error(cluster),
        "Seals": seals,
        "RootKey": value_or_error(root),
        "Regions": value_or_error(regions),
        "Ready": value_or_error(ready),
        "Metrics": value_or_error(metrics),
    })
}

async fn ask_for_health(data_dir: &Path) -> Result<Answer> {
    let socket = data_dir.join(AdminSocket::FILE_NAME);
    let asking =
        async { crate::cluster::health::ask(AdminClient::connect_local(&socket).await?).await };
    within_timeout(asking).await?
}

/// Returns the survey of `keystead recover --plan`, with counts in place of the names of keys and users.
async fn survey_report(config_file: &Path) -> Result<Value> {
    let mut own = Command::new("/proc/self/exe");
    own.args(["recover", "--plan", "--output", "json", "--config"]).arg(config_file);
    let output = stdout_within(SURVEY_TIMEOUT, &mut own).await;
    let output = output.context("run `keystead recover --plan`")?;
    let mut survey: Value = serde_json::from_slice(&output)?;
    for history in survey["Histories"].as_array_mut().into_iter().flatten() {
        let shortfalls = history["Lacks"].as_array_mut().into_iter().flatten();
        for field in shortfalls.filter_map(Value::as_object_mut).flat_map(|one| one.values_mut()) {
            if let Value::Array(names) = field {
                *field = names.len().into();
            }
        }
    }
    Ok(survey)
}

/// Runs a `keystead` subcommand and returns its JSON output, which the report includes as it is.
async fn command_json(command: &str, data_dir: &Path) -> Result<Value> {
    let mut own = Command::new("/proc/self/exe");
    own.args(command.split(' ')).args(["--output", "json", "--data-dir"]).arg(data_dir);
    Ok(serde_json::from_slice(&stdout_of(&mut own).await?)?)
}

/// Whether these are the metrics of a node that has opened its database.
fn has_loaded_state(metrics: &Value) -> bool {
    let mut lines = metrics.as_array().into_iter().flatten().filter_map(Value::as_str);
    lines.any(|line| line.starts_with("keystead_raft_applied_index"))
}

/// Fetches a page from the operations port. Returns the lines that are neither empty nor comments.
async fn fetch_page(address: SocketAddr, path: &str) -> Result<Value> {
    let endpoint: Uri = format!("http://{address}").parse()?;
    let page = within_timeout(send(&endpoint, Request::get(path).body(Full::default())?)).await??;
    let text = String::from_utf8_lossy(page.body());
    Ok(text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect())
}

fn value_or_error(found: Result<Value>) -> Value {
    found.unwrap_or_else(|error| json!({ "Error": format!("{error:#}").lines().next() }))
}

fn scrub(value: &mut Value, redacted: &RedactedConfig) {
    match value {
        Value::String(text) => *text = redacted.scrub(text),
        Value::Array(items) => items.iter_mut().for_each(|item| scrub(item, redacted)),
        Value::Object(members) => members.values_mut().for_each(|item| scrub(item, redacted)),
        _ => {}
    }
}

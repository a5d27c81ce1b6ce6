//! Takes the versions in a KV 2 mount of Vault or OpenBao, with their numbers.

mod plan;
mod source;

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use http::{Method, Uri};
use keystead_aws_client::Client;
use keystead_terminal::output::{escape_controls, print_escaped, print_line};
use keystead_terminal::prompt::{self, confirm};
use serde_json::Value;

use super::report::Report;
use super::vault_api::{Api, is_outage, mount_path, refusal_status};
use super::{MigrateArguments, check_transport, vault_access};
use plan::Step;
use source::Source;

pub(super) async fn run(
    arguments: &MigrateArguments,
    (from, mount): (&Uri, &str),
    client: &Client,
    report: &mut Report,
) -> Result<()> {
    keystead_terminal::process::harden_process();
    let from_mount = mount_path(mount, "KV")?;
    let to_mount = mount_path(arguments.to_kv.as_deref().unwrap_or(from_mount), "KV")?;
    let source = Source::new(from, from_mount)?;
    check_transport(client.endpoint(), arguments.allow_plain_http)?;
    let target = connect(client, to_mount).await?;
    let explain = |error: anyhow::Error| match refusal_status(&error) {
        Some(403) => error.context(format!("at {from}, {}", source.what_to_allow())),
        _ => error.context(format!("read {from_mount} at {from}")),
    };
    let settings = Vec::from_iter(source.settings().await.map_err(explain)?);
    let steps = plan::make(&source, &arguments.keys).await.map_err(explain)?;

    print_line(&format!("From {from_mount} at {from}, to {to_mount} at {}:\n", client.endpoint()))?;
    let columns = ["Action", "Path", "Versions", "Notes"];
    report.show_plan(&columns, "Path", steps.iter().map(Step::row).collect())?;
    if steps.is_empty() {
        return print_line("The old service has no paths there.");
    }

    print_line(
        "\nDeleted and destroyed versions bring only their numbers. The source is only read.",
    )?;
    if arguments.plan {
        print_line(
            "The plan fetches no key, so it has not checked that each version fits into a stored key.",
        )?;
    }
    if !settings.is_empty() {
        print_escaped(&format!("The mount loses {}.", settings.join(", ")))?;
    }
    let to_copy = Vec::from_iter(steps.iter().filter(|step| !step.numbers().is_empty()));
    let mut failed = steps.iter().filter(|step| step.metadata.is_err()).count();
    if !to_copy.is_empty() && !arguments.plan {
        confirm(arguments.yes, &format!("Copy {} of {} paths?", to_copy.len(), steps.len()))?;
        failed += execute(&source, &target, &to_copy, report).await?;
        if failed == 0 {
            check_unchanged(&steps, &plan::make(&source, &arguments.keys).await.map_err(explain)?)?;
        }
    }
    ensure!(
        failed == 0,
        "{failed} of {} paths cannot be copied whole; remove the causes, and repeat the command",
        steps.len()
    );
    Ok(())
}

/// A database may have rotated its key since the plan: to a new version, or to a new path.
fn check_unchanged(planned: &[Step], present: &[Step]) -> Result<()> {
    let highest: BTreeMap<&str, Option<u32>> =
        planned.iter().map(|step| (step.path.as_str(), step.numbers().pop())).collect();
    for step in present {
        if let Err(error) = &step.metadata {
            let path = escape_controls(&step.path);
            bail!(
                "cannot look for changes of {path} during the move; repeat the command: {error:#}"
            );
        }
        ensure!(
            highest.get(step.path.as_str()) == Some(&step.numbers().pop()),
            "{} has changed during the move; stop rotations, and repeat the command",
            escape_controls(&step.path)
        );
    }
    Ok(())
}

/// Also checks that Keystead serves the mount to the caller.
async fn connect(client: &Client, mount: &str) -> Result<Api> {
    let target = vault_access::keystead(client, mount).await?;
    let Err(error) = target.read("config").await else { return Ok(target) };
    let address = &target.address;
    let explanation = match refusal_status(&error) {
        Some(404 | 405) => format!(
            "{address} has no KV mount {mount}; create it with `keystead kv enrol`, or see --to-kv"
        ),
        _ => format!("read {mount}/config at {address}, which needs a release after 0.5.0"),
    };
    Err(error.context(explanation))
}

/// Copies the paths, and returns how many of them have failed.
async fn execute(
    source: &Source,
    target: &Api,
    steps: &[&Step],
    report: &mut Report,
) -> Result<usize> {
    let mut failed = 0;
    for step in steps {
        let copied = copy_path(source, target, step).await;
        match copied.inspect_err(|error| report.note_failure(&step.path, error)) {
            Ok(result) => {
                report.note_success(&step.path, result);
                print_escaped(&format!("{result:8}{}", step.path))?;
            }
            Err(error) if is_outage(&error) => {
                return Err(
                    error.context(format!("stopped at {}; repeat the command to go on", step.path))
                );
            }
            Err(error) => {
                failed += 1;
                print_escaped(&format!("failed  {}: {error:#}", step.path))?;
            }
        }
    }
    Ok(failed)
}

/// Returns the word for the result. The lowest version comes first, so a path that has other versions
/// here fails before its latest version changes.
async fn copy_path(source: &Source, target: &Api, step: &Step) -> Result<&'static str> {
    let mut has_added = false;
    for number in step.numbers() {
        let copied = copy_version(source, target, &step.path, number).await;
        has_added |= copied.with_context(|| format!("version {number}"))?;
    }
    Ok(if has_added { "copied" } else { "exists" })
}

/// Returns whether the version is new here.
async fn copy_version(source: &Source, target: &Api, path: &str, number: u32) -> Result<bool> {
    let (metadata, data) = source.version(path, number).await.context("read it")?;
    let content = match &data {
        Some(data) => format!(r#""data":{}"#, data.as_str()),
        None => {
            let deleted = Value::from(metadata.deletion_time.as_str());
            format!(r#""deletion_time":{deleted},"destroyed":{}"#, metadata.is_destroyed)
        }
    };
    let created = Value::from(metadata.created_time.as_str());
    let body = format!(r#"{{"version":{number},"created_time":{created},{content}}}"#);
    let route = format!("{}/migration/{path}", target.mount);
    let answer = target.call(Method::POST, &route, body.into()).await.context("store it")?;
    let warning = match (data.is_some(), answer["is_readable"] == true) {
        (true, false) => Some("is deleted or destroyed only here, and stays so"),
        (false, true) => {
            Some("was deleted or destroyed there after its move, and stays readable here")
        }
        (true, true) => {
            (!metadata.deletion_time.is_empty()).then_some("expires there, but not here")
        }
        (false, false) => (!metadata.is_destroyed).then_some(
            "is deleted there; if you need its data, undelete it there, and repeat the command",
        ),
    };
    if let Some(warning) = warning {
        prompt::warn([escape_controls(&format!("version {number} of {path} {warning}"))]);
    }
    Ok(answer["is_new"] == true)
}

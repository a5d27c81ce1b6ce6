//! Takes the keys of Vault's or OpenBao's transit engine, with all their versions.

mod differences;
mod plan;
mod source;
mod target;

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use http::Uri;
use keystead_aws_client::{Client, error_code};
use keystead_terminal::output::{escape_controls, print_escaped, print_line};
use keystead_terminal::prompt::{self, confirm};
use serde_json::json;

use super::existing::ExistingKeys;
use super::report::Report;
use super::vault_api::{mount_path, refusal_status};
use super::{MigrateArguments, check_transport};
use plan::{Action, Step};
use source::Source;
use target::Target;

pub(super) async fn run(
    arguments: &MigrateArguments,
    from: &Uri,
    client: &Client,
    report: &mut Report,
) -> Result<()> {
    keystead_terminal::process::harden_process();
    let from_mount = mount_path(arguments.from_transit.as_deref().unwrap_or_default(), "transit")?;
    let to_mount = mount_path(arguments.to_transit.as_deref().unwrap_or(from_mount), "transit")?;
    let source = Source::new(from, from_mount)?;
    check_transport(client.endpoint(), arguments.allow_plain_http)?;
    let target = Target::connect(client, to_mount).await?;
    let mut existing = ExistingKeys::new(client, &arguments.use_existing);
    let steps = plan::make(
        &source,
        &target,
        &mut existing,
        (&arguments.keys, arguments.give_up_convergence),
    )
    .await?;

    let to = client.endpoint();
    print_line(&format!("From {from_mount} at {from}, to {to_mount} at {to}:\n"))?;

    let row = |step: &Step| {
        json!({
            "Action": step.action.name(),
            "Name": step.name,
            "Type": step.key.as_ref().map(|key| &key.key_type),
            "Versions": step.key.as_ref().map(source::SourceKey::version_range),
            "Notes": step.notes.join("; "),
        })
    };
    let columns = ["Action", "Name", "Type", "Versions", "Notes"];
    report.show_plan(&columns, "Name", steps.iter().map(row).collect())?;
    if steps.is_empty() {
        return print_line("The old service has no keys there.");
    }
    existing.print()?;
    existing.require_accepted_in_plan()?;
    let count =
        |actions: [Action; 2]| steps.iter().filter(|it| actions.contains(&it.action)).count();
    let to_copy = count([Action::Copy, Action::Add]);
    let mut failed = count([Action::Unreadable, Action::Refused]);
    if steps.iter().any(|step| step.action == Action::Unreadable) {
        print_line(&format!("\n{}", source.what_to_allow()))?;
    }
    let mut checked = Ok(());
    if to_copy == 0 {
        print_line("\nThere is nothing to copy.")?;
    } else {
        let moving = steps.iter().filter(|step| matches!(step.action, Action::Copy | Action::Add));
        let keys = Vec::from_iter(moving.filter_map(|step| step.key.as_ref()));
        print_line(&format!("\n{}\n", differences::of_keys(&keys)))?;
        if !arguments.plan {
            confirm(arguments.yes, &format!("Copy {to_copy} of {} keys?", steps.len()))?;
            failed += execute(&source, &target, &steps, report).await?;
            checked = warn_of_changes_since_plan(&source, &steps, arguments.keys.is_empty()).await;
        }
    }
    ensure!(
        failed == 0,
        "{failed} of {} keys cannot be copied; remove the causes, and repeat the command",
        steps.len()
    );
    checked.context("the planned keys are copied, but others may be missing; repeat the command")
}

/// Copies the keys, and returns how many of them a server refused.
async fn execute(
    source: &Source,
    target: &Target,
    steps: &[Step],
    report: &mut Report,
) -> Result<usize> {
    let mut refused = 0;
    for step in steps.iter().filter(|step| matches!(step.action, Action::Copy | Action::Add)) {
        let copied = copy(source, target, step).await;
        match copied.inspect_err(|error| report.note_failure(&step.name, error)) {
            Ok(()) => {
                report.note_success(&step.name, "copied");
                print_escaped(&format!("copied  {}", step.name))?;
            }
            Err(error) if concerns_one_key(&error) => {
                refused += 1;
                print_escaped(&format!("failed  {}: {error:#}", step.name))?;
            }
            Err(error) => {
                let what = format!("stopped at {}; repeat the command to go on", step.name);
                return Err(error.context(what));
            }
        }
    }
    Ok(refused)
}

/// Names each key that the source has created or rotated since the plan.
async fn warn_of_changes_since_plan(
    source: &Source,
    steps: &[Step],
    takes_all: bool,
) -> Result<()> {
    let warn = |name: &str, change: &str| {
        let name = escape_controls(name);
        prompt::warn([format!("{name} was {change} during the move; repeat the command")]);
    };
    if takes_all {
        let planned: BTreeSet<&String> = steps.iter().map(|step| &step.name).collect();
        let names = source.names().await;
        let names = names.context("cannot look for keys that were created during the move")?;
        for name in names.iter().filter(|name| !planned.contains(name)) {
            warn(name, "created");
        }
    }
    for Step { name, key, action, .. } in steps {
        let (Some(planned), Action::Copy | Action::Add | Action::Keep) = (key, action) else {
            continue;
        };
        let present = source.key(name).await.with_context(|| {
            format!("cannot look for new versions of {name} and the keys after it")
        })?;
        let latest = planned.versions.last_key_value();
        if present.is_some_and(|key| key.versions.last_key_value() != latest) {
            warn(name, "rotated");
        }
    }
    Ok(())
}

fn concerns_one_key(error: &anyhow::Error) -> bool {
    error_code(error).is_some() || refusal_status(error).is_some_and(|status| status < 500)
}

async fn copy(source: &Source, target: &Target, step: &Step) -> Result<()> {
    let (name, key) = (&step.name, step.key.as_ref().context("the plan lacks the key")?);
    let versions = source.export(name).await.context("export it")?;
    let (traits, period) =
        (differences::traits(key, step.gives_up_convergence), key.usable_rotation_seconds());
    let arn = match &step.existing {
        Some(arn) => arn.clone(),
        None => {
            let created = target.create(name, &traits, (&source.original(name), period)).await;
            created.context("create it")?
        }
    };
    if step.sets_settings && step.existing.is_some() && period > 0 {
        let enabled = target.configure(name, &arn, ("auto_rotate_period", period.into())).await;
        enabled.context("the key exists here, but lacks its rotation and the old versions")?;
    }
    let imported = target.import(name, &arn, (&traits, versions)).await;
    imported.context("the key exists here, but may lack old versions; the import failed")?;
    // The key works without these, and a move of release 0.4.0 needed no permission for them.
    for setting in
        ["deletion_allowed", "min_encryption_version"].into_iter().filter(|_| step.sets_settings)
    {
        let value = &key.settings[setting];
        if (*value == true || value.as_u64() > Some(0))
            && let Err(error) = target.configure(name, &arn, (setting, value.clone())).await
        {
            prompt::warn([escape_controls(&format!("{name} lacks {setting}={value}: {error:#}"))]);
        }
    }
    Ok(())
}

//! `keystead access apply`: makes a Region's accounts and IAM entities match a file.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::Args;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::{
    ApplyDeclaredRequest, DeclaredState, PlanDeclaredRequest, PlanDeclaredResponse, PlannedStep,
    StepKind,
};
use keystead_background::spawn_blocking;
use keystead_config::declared;
use keystead_terminal::output::{self, ResultInParts, print_escaped, print_line};
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

use crate::access::account::{ROOT_ACCESS_KEYS, announce_root_access_key};
use crate::arguments::NodeArguments;

/// Arguments of `keystead access apply`.
#[derive(Args)]
pub struct ApplyArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// TOML file with the declarations.
    #[arg(long, short, value_name = "FILE")]
    file: PathBuf,
    /// Region to use; required if the node serves several.
    #[arg(long, value_name = "REGION", default_value = "")]
    region: String,
    /// Delete entities of declared accounts that the file does not declare.
    #[arg(long)]
    prune: bool,
    /// Show the plan without applying it.
    #[arg(long, alias = "dry-run")]
    plan: bool,
    /// Apply without confirmation, unless the plan deletes many entities.
    #[arg(long, conflicts_with = "plan")]
    yes: bool,
    /// Confirm the number of entities to delete; required, even with --yes, if the plan deletes
    /// many.
    #[arg(long, value_name = "COUNT", conflicts_with = "plan")]
    deletions: Option<usize>,
}

/// A mass deletion removes at least 5 entities, and at least a quarter of all entities.
const MASS_DELETION_MIN: usize = 5;
const MASS_DELETION_DIVISOR: usize = 4;

const UNKNOWN_STEP_ADVICE: &str = "Apply again to go on. If an account was created and its root \
    access key was not shown, `keystead break-glass account-root` creates another";

pub async fn run(arguments: ApplyArguments) -> Result<()> {
    let state = declared::read(&arguments.file)?;
    let mut client = arguments.node.connect().await?;
    let mut plan = arguments.request_plan(&mut client, &state).await?;
    loop {
        show_plan(&plan)?;
        if plan.steps.is_empty() || arguments.plan {
            let mut result = plan_to_json(&plan);
            result[ROOT_ACCESS_KEYS] = json!([]);
            result["IsDone"] = json!(!arguments.plan);
            return output::print_json_result(&result);
        }
        match arguments.mass_deletion_count(&plan) {
            Some(deleted) if arguments.deletions == Some(deleted) => {}
            Some(deleted) => confirm_mass_deletion(deleted, plan.entities).await?,
            None if arguments.yes => arguments.ensure_deletions_confirmed(&plan)?,
            None if confirm_plan().await? => {}
            None => bail!("nothing was changed"),
        }
        if arguments.apply_plan(&mut client, &state, &plan).await? {
            return Ok(());
        }
        print_line("The state has changed since this plan was made. Nothing was applied.")?;
        plan = arguments.request_plan(&mut client, &state).await?;
        if arguments.yes {
            show_plan(&plan)?;
            bail!("the plan has changed; review it and run the command again");
        }
    }
}

/// Returns the number of whole entities that a plan deletes.
fn deletion_count(plan: &PlanDeclaredResponse) -> usize {
    plan.steps.iter().filter(|step| step.kind() == StepKind::Delete && step.what.is_empty()).count()
}

impl ApplyArguments {
    fn ensure_deletions_confirmed(&self, plan: &PlanDeclaredResponse) -> Result<()> {
        let deleted = deletion_count(plan);
        if let Some(confirmed) = self.deletions
            && deleted > confirmed
        {
            bail!(
                "--deletions is {confirmed}, but the plan deletes {deleted}; nothing was changed"
            );
        }
        Ok(())
    }

    /// Returns the number of deletions if there are so many that the file may be truncated.
    fn mass_deletion_count(&self, plan: &PlanDeclaredResponse) -> Option<usize> {
        let deleted = deletion_count(plan);
        let entities = usize::try_from(plan.entities).unwrap_or(usize::MAX);
        (self.prune && deleted >= MASS_DELETION_MIN && deleted * MASS_DELETION_DIVISOR >= entities)
            .then_some(deleted)
    }

    async fn request_plan(
        &self,
        client: &mut AdminClient,
        state: &DeclaredState,
    ) -> Result<PlanDeclaredResponse> {
        let (region, state) = (self.region.clone(), Some(state.clone()));
        let request = PlanDeclaredRequest { region, state, prune: self.prune };
        Ok(client.api().plan_declared(request).await.into_message()?)
    }

    /// Applies a plan. Returns `false` if the state has changed since the plan was made.
    async fn apply_plan(
        &self,
        client: &mut AdminClient,
        state: &DeclaredState,
        plan: &PlanDeclaredResponse,
    ) -> Result<bool> {
        let request = ApplyDeclaredRequest {
            region: self.region.clone(),
            state: Some(state.clone()),
            prune: self.prune,
            fingerprint: plan.fingerprint.clone(),
        };
        let answer = client.api().apply_declared(request).await.into_message();
        let mut steps = match answer {
            Err(AdminClientError::StateChanged(_)) => return Ok(false),
            answer => answer.map_err(|error| error.of_change(UNKNOWN_STEP_ADVICE))?,
        };
        let mut result = ResultInParts::default();
        result.add_json(&plan_to_json(plan))?;
        result.begin_list(ROOT_ACCESS_KEYS)?;
        let (mut taken, all) = (0, plan.steps.len());
        loop {
            let next = AdminClient::next_message(&mut steps).await;
            let next = next.map_err(|error| error.of_change(UNKNOWN_STEP_ADVICE));
            let next = next.with_context(|| format!("{taken} of {all} steps were applied"))?;
            let Some(step) = next else { break };
            if let (Some(key), Some(shown)) = (step.created, plan.steps.get(taken)) {
                let account = shown.account.parse().context("the node named no account")?;
                let (text, json) =
                    announce_root_access_key(account, &key.access_key_id, &key.secret_access_key);
                result.add_item(&text, &json)?;
            }
            taken += 1;
        }
        if taken < all {
            bail!(
                "the node stopped after {taken} of {all} steps; run the command again to continue"
            );
        }
        result.finish()?;
        print_line(&format!("Done: {}.", format_step_count(taken)))?;
        Ok(true)
    }
}

fn format_step_count(steps: usize) -> String {
    if steps == 1 { "1 step".to_owned() } else { format!("{steps} steps") }
}

fn plan_to_json(plan: &PlanDeclaredResponse) -> Value {
    let steps = plan.steps.iter().map(|step| {
        json!({
            "Action": match step.kind() {
                StepKind::Create => "Create",
                StepKind::Delete => "Delete",
                StepKind::Change | StepKind::Unspecified => "Change",
            },
            "AccountId": step.account,
            "Entity": step.entity,
            "Part": (!step.what.is_empty()).then_some(&step.what),
            "Operation": step.operation,
            "Before": step.before,
            "After": step.after,
        })
    });
    json!({ "Steps": Vec::from_iter(steps), "Warnings": plan.warnings })
}

fn show_plan(plan: &PlanDeclaredResponse) -> Result<()> {
    warn(&plan.warnings);
    if plan.steps.is_empty() {
        return print_line("Nothing to change.");
    }
    let mut account = "";
    for step in &plan.steps {
        if step.account != account {
            account = &step.account;
            print_escaped(&format!("In account {account}:"))?;
        }
        show_step(step)?;
    }
    let of = |kind| plan.steps.iter().filter(|step| step.kind() == kind).count();
    let (create, change, delete) =
        (of(StepKind::Create), of(StepKind::Change), of(StepKind::Delete));
    let steps = format_step_count(plan.steps.len());
    print_line(&format!("{steps}: {create} to create, {change} to change, {delete} to delete."))
}

fn show_step(step: &PlannedStep) -> Result<()> {
    let sign = match step.kind() {
        StepKind::Create => '+',
        StepKind::Delete => '-',
        StepKind::Change | StepKind::Unspecified => '~',
    };
    let about = if step.what.is_empty() { String::new() } else { format!(": {}", step.what) };
    print_escaped(&format!("  {sign} {}{about}", step.entity))?;
    for (sign, said) in [('-', &step.before), ('+', &step.after)] {
        if let Some(said) = said {
            print_escaped(&format!("      {sign} {said}"))?;
        }
    }
    Ok(())
}

/// Asks the operator to type the number of entities that the plan deletes.
async fn confirm_mass_deletion(deleted: usize, of: u32) -> Result<()> {
    let much = format!("this plan deletes {deleted} of {of} entities");
    if !std::io::stdin().is_terminal() {
        bail!("{much}; if the file is complete, confirm with --deletions {deleted}");
    }
    let question = format!("{}. Enter their number to continue: ", much.replacen('t', "T", 1));
    if prompt(question).await? == deleted.to_string() {
        return Ok(());
    }
    bail!("nothing was changed")
}

async fn confirm_plan() -> Result<bool> {
    if !std::io::stdin().is_terminal() {
        bail!(
            "cannot ask for confirmation without a terminal; use --yes to apply this plan, or \
            --plan to show it"
        );
    }
    Ok(prompt("Apply this plan? Enter \"yes\" to continue: ".to_owned()).await? == "yes")
}

/// Prints a question and reads the answer from standard input.
async fn prompt(question: String) -> Result<String> {
    if output::wants_json() {
        output::write_to_stderr(&question)?;
    } else {
        write!(std::io::stdout(), "{question}")?;
        std::io::stdout().flush()?;
    }
    let answer = spawn_blocking(|| {
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer).map(|_| answer)
    });
    Ok(answer.await??.trim().to_owned())
}

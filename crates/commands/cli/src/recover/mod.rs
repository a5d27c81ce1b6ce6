//! `keystead recover`: the one command for lost state. The crate `recovery` has its procedure.
//! This folder has the arguments, the files and sockets, and the advice of all commands that recover.

pub mod archive;
mod chart_steps;
mod json;
mod local_machine;
pub mod lost_majority;
pub mod new_incarnation;
pub mod platform;
pub mod restore;
pub mod revocations;
pub mod salvage;
pub mod seal_advice;
mod steps;
pub mod survey;
#[cfg(test)]
mod tests;

use std::fs;
use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_admin::DataDirectoryLock;
use keystead_config::Config;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_recovery::procedures::recover::{self, Guide, Options, Proposal, select};
use keystead_recovery::{Obstacle, Plan, Survey};
use keystead_terminal::output::{OutputFormat, print_line, print_object};
use keystead_terminal::prompt::ask_line;

use self::local_machine::Terminal;
use self::new_incarnation::RootKeyArguments;
use self::platform::{how_to_choose, how_to_search};
use self::steps::Advice;
use self::survey::{Access, Scope};

/// Arguments of `keystead recover`.
#[derive(Args)]
pub struct RecoverArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Only show the histories and the plan, and change nothing.
    #[arg(long)]
    plan: bool,
    /// A further source: a backup, a directory, s3://BUCKET/PREFIX or an old data directory; may be repeated.
    #[arg(long, value_name = "SOURCE")]
    from: Vec<PathBuf>,
    /// Go on with this history, as the plan names it, even if it lacks something that another has.
    #[arg(long, value_name = "HISTORY")]
    choose: Option<String>,
    /// Do not add the keys that only the other histories have.
    #[arg(long)]
    no_salvage: bool,
    /// Restore into an empty data directory as a drill, which writes to no storage location and replaces no cluster.
    #[arg(long)]
    drill: bool,
    /// Replace the original cluster even if it still writes to its archive.
    #[arg(long, conflicts_with = "drill")]
    replace_original: bool,
    /// Do not ask for confirmation. This does not choose between histories.
    #[arg(long)]
    yes: bool,
    /// Output format of --plan.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table, requires = "plan")]
    output: OutputFormat,
}

pub async fn run(arguments: RecoverArguments) -> Result<()> {
    // The parser refuses only `--output json` without `--plan`, and not `--json`.
    ensure!(
        arguments.plan || arguments.output == OutputFormat::Table,
        "--json needs --plan, because only the plan is available as JSON; nothing was changed"
    );
    let config = arguments.root_key_args.config.harden_and_load()?;
    if arguments.drill && config.data_dir.join(DATABASE_DIR).exists() {
        bail!("a drill needs an empty data directory, and {} has data", config.data_dir.display());
    }
    let mut is_running = survey::is_running(&config.data_dir);
    // A node that waits for its cluster has no admin socket yet, but it listens for members.
    if !is_running
        && !arguments.drill
        && let Some(address) = config.member_addr
    {
        is_running = survey::is_listening(address).await;
    }
    let mut lock = None;
    if !arguments.plan && !is_running {
        let created = fs::create_dir_all(&config.data_dir);
        created.with_context(|| format!("create {}", config.data_dir.display()))?;
        lock = Some(DataDirectoryLock::acquire(&config.data_dir)?);
    }
    let access = if lock.is_some() { Access::Exclusive } else { Access::ReadOnly };
    let scope =
        Scope { asks_members: !arguments.drill, ..Scope::everything(access, &arguments.from) };
    let (surveyed, mut machine) =
        Box::pin(local_machine::survey(&config, &arguments.root_key_args.secrets, scope)).await?;
    if arguments.output == OutputFormat::Json {
        return print_plan_as_json(&surveyed.survey, arguments.choose.as_deref());
    }
    let options = Options {
        only_plans: arguments.plan,
        chosen: arguments.choose.as_deref(),
        is_confirmed: arguments.yes,
        is_drill: arguments.drill,
        skips_salvage: arguments.no_salvage,
        replaces_original: arguments.replace_original,
        is_running,
    };
    let guide = TerminalGuide { config: &config, options, sources: &arguments.from };
    Box::pin(recover::run(
        surveyed,
        options,
        &mut machine,
        &Terminal { is_confirmed: arguments.yes },
        &guide,
    ))
    .await
}

fn print_plan_as_json(survey: &Survey, chosen: Option<&str>) -> Result<()> {
    let position = match chosen {
        Some(_) => Some(select(survey, chosen)?),
        None => survey.propose(|_| true),
    };
    let plan = position.map(|position| survey.plan(position));
    let open_plan = plan.as_ref().filter(|_| chosen.is_none());
    let contenders = open_plan.map(|plan| survey.contenders(plan)).unwrap_or_default();
    print_object(true, &json::describe(survey, plan.as_ref(), &contenders))
}

struct TerminalGuide<'a> {
    config: &'a Config,
    options: Options<'a>,
    sources: &'a [PathBuf],
}

impl TerminalGuide<'_> {
    fn advice(&self, proposal: Proposal<'_>) -> Advice<'_> {
        Advice {
            config: self.config,
            is_running: self.options.is_running,
            is_drill: self.options.is_drill,
            salvages: proposal.salvages,
            replaces_original: self.options.replaces_original,
            is_chosen: proposal.is_chosen,
            sources: self.sources,
        }
    }
}

impl Guide for TerminalGuide<'_> {
    fn how_to_search(&self) -> Vec<String> {
        how_to_search(self.config)
    }

    fn how_to_choose(&self) -> String {
        how_to_choose(self.config, None)
    }

    fn ask_for_history(&self, survey: &Survey, proposed: Option<&str>) -> Result<usize> {
        ensure!(
            !self.options.is_confirmed && stdin().is_terminal(),
            "this plan needs your choice, and --yes is none; nothing was changed. {}",
            how_to_choose(self.config, proposed)
        );
        let example = proposed.map(|name| format!(", such as {name}")).unwrap_or_default();
        loop {
            let name = ask_line(&format!("Enter the history to go on with{example}: "))?;
            ensure!(!name.is_empty(), "nothing was changed");
            match survey.find(&name) {
                Some(position) => return Ok(position),
                None => print_line("There is no such history. An empty line ends the command.")?,
            }
        }
    }

    fn describe_plan(&self, proposal: Proposal<'_>) -> Vec<String> {
        self.advice(proposal).describe_plan(proposal.survey, proposal.plan)
    }

    fn detour(&self, proposal: Proposal<'_>) -> Option<Vec<String>> {
        self.advice(proposal).detour(proposal.survey, proposal.plan)
    }

    fn describe_obstacle(&self, obstacle: Obstacle, plan: &Plan) -> String {
        steps::describe_obstacle(obstacle, plan)
    }

    fn after_plan(&self, proposal: Proposal<'_>) -> Vec<String> {
        self.advice(proposal).after_plan(proposal.survey, proposal.plan)
    }

    fn left_to_do(&self, proposal: Proposal<'_>) -> Vec<String> {
        self.advice(proposal).left_to_do(proposal.survey, proposal.plan)
    }
}

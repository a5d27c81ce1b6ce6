//! `keystead recover`: the one command for lost state. It surveys all sources, and carries out the plan.

pub mod archive;
mod chart_steps;
pub mod ending_tokens;
mod json;
pub mod lost_majority;
pub mod new_incarnation;
pub mod platform;
pub mod restore;
pub mod revocations;
pub mod salvage;
pub mod seal_advice;
pub mod state_choice;
mod steps;
pub mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs;
use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_admin::{AdminSocket, DataDirectoryLock};
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::ChooseHistoryRequest;
use keystead_config::Config;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::recovery::set_aside;
use keystead_recovery::{Action, Plan, SourceKind, Survey};
use keystead_state_machine::LINEAGE_VERSION;
use keystead_state_machine::proto::IncarnationCause;
use keystead_terminal::output::{OutputFormat, print_escaped, print_line, print_object};
use keystead_terminal::prompt::{ask_line, confirm};
use keystead_types::Incarnation;
use prost::Message;

use self::new_incarnation::{NewIncarnation, RootKeyArguments};
use self::platform::{how_to_choose, how_to_search};
use self::revocations::{SourceRevocations, source_for_salvage};
use self::salvage::add_keys;
use self::survey::{Access, Scope, Surveyed, report};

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
    let surveyed = Box::pin(survey::take(&config, &arguments.root_key_args.secrets, scope)).await?;
    let survey = &surveyed.survey;
    let contenders_of = |plan: &Plan| match arguments.choose {
        Some(_) => Vec::new(),
        None => survey.contenders(plan),
    };
    if arguments.output == OutputFormat::Json {
        let position = match &arguments.choose {
            Some(name) => Some(select(survey, Some(name))?),
            None => survey.propose(|_| true),
        };
        let plan = position.map(|position| survey.plan(position));
        let contenders = plan.as_ref().map(contenders_of).unwrap_or_default();
        return print_object(true, &json::describe(survey, plan.as_ref(), &contenders));
    }
    print_lines(&report::histories(survey))?;
    print_lines(&report::gaps(survey))?;
    if survey.histories.is_empty() {
        print_lines(&how_to_search(&config))?;
    }
    let mut plan = survey.plan(select(survey, arguments.choose.as_deref())?);
    let spared = Box::pin(spared_by_repeated_test(&arguments, &surveyed, &plan)).await;
    let is_repeated_test = spared.is_some();
    let contenders = if is_repeated_test { Vec::new() } else { contenders_of(&plan) };
    if !contenders.is_empty() {
        print_lines(&report::contenders(survey, &contenders))?;
        if arguments.plan {
            return print_line(&format!("Nothing was changed. {}", how_to_choose(&config, None)));
        }
        plan = survey.plan(ask_for_history(&arguments, &config, survey, None)?);
    }
    let advice = steps::Advice {
        config: &config,
        is_running,
        is_drill: arguments.drill,
        salvages: !arguments.no_salvage && !is_repeated_test,
        replaces_original: arguments.replace_original,
        is_chosen: arguments.choose.is_some() || is_repeated_test || !contenders.is_empty(),
        sources: &arguments.from,
    };
    print_lines(&advice.describe_plan(survey, &plan))?;
    // Without --plan, this notice comes just before the confirmation.
    if arguments.plan && plan.action == Action::Begin && !arguments.drill {
        print_lines(&ending_tokens::describe(survey.histories[plan.history].view()))?;
    }
    if let Some(lines) = advice.detour(survey, &plan) {
        print_lines(&lines)?;
        ensure!(arguments.plan, "nothing was changed yet; follow the steps above");
        return Ok(());
    }
    if arguments.plan {
        return print_lines(&advice.after_plan(survey, &plan));
    }
    if plan.needs_choice() && !advice.is_chosen {
        let proposed = survey.name_of(plan.history);
        let chosen = ask_for_history(&arguments, &config, survey, Some(&proposed))?;
        if chosen != plan.history {
            plan = survey.plan(chosen);
            print_lines(&advice.describe_plan(survey, &plan))?;
            if let Some(lines) = advice.detour(survey, &plan) {
                print_lines(&lines)?;
                bail!("nothing was changed yet; follow the steps above");
            }
        }
    }
    Box::pin(carry_out(&arguments, &advice, surveyed, &plan, spared)).await
}

/// An unattended test restore replaces nothing, so the copies of earlier tests demand no choice.
/// If this run is such a test, returns the timelines that were found running.
async fn spared_by_repeated_test(
    arguments: &RecoverArguments,
    surveyed: &Surveyed<'_>,
    plan: &Plan,
) -> Option<BTreeSet<Incarnation>> {
    let survey = &surveyed.survey;
    let is_unattended = arguments.yes && !arguments.plan && arguments.choose.is_none();
    let is_restore = plan.action == Action::Begin && survey.local_history().is_none();
    let may_be_test = is_unattended && is_restore && !arguments.replace_original;
    if !may_be_test || !survey.is_contested_only_by_copies(plan) {
        return None;
    }
    if arguments.drill {
        return Some(BTreeSet::new());
    }
    let view = survey.histories[plan.history].view();
    let running = surveyed.running_timelines(view).await;
    survey.has_running_original(view, &running).then_some(running)
}

fn select(survey: &Survey, chosen: Option<&str>) -> Result<usize> {
    match chosen {
        Some(name) => survey.find(name).with_context(|| {
            format!(
                "there is no history {name:?}; nothing was changed. A history gets a new name with \
                 each change, so choose again from this list"
            )
        }),
        None => survey.propose(|_| true).context(
            "no state of a cluster can be read; nothing was changed. Check that the right disk is \
             mounted. If other members serve, start this node, and it joins them. Otherwise name a \
             backup or an archive with --from, and bring one of its seals, as with --secret-file",
        ),
    }
}

fn ask_for_history(
    arguments: &RecoverArguments,
    config: &Config,
    survey: &Survey,
    proposed: Option<&str>,
) -> Result<usize> {
    ensure!(
        !arguments.yes && stdin().is_terminal(),
        "this plan needs your choice, and --yes is none; nothing was changed. {}",
        how_to_choose(config, proposed)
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

async fn carry_out(
    arguments: &RecoverArguments,
    advice: &steps::Advice<'_>,
    surveyed: Surveyed<'_>,
    plan: &Plan,
    spared: Option<BTreeSet<Incarnation>>,
) -> Result<()> {
    let config = advice.config;
    let survey = &surveyed.survey;
    if let Some(obstacle) = advice.obstacle(plan) {
        bail!("nothing was changed. {obstacle}");
    }
    let steps = advice.left_to_do(survey, plan);
    match plan.action {
        Action::Nothing | Action::Start => {}
        Action::Keep => {
            confirm(arguments.yes, "Keep this history?")?;
            keep(config, survey, plan, advice.salvages).await?;
        }
        Action::Rejoin => {
            confirm(arguments.yes, "Set this node's data aside?")?;
            let aside = set_aside(&config.data_dir)?;
            print_escaped(&format!("The data of this node is now in {}.", aside.display()))?;
        }
        Action::Begin => {
            let history = &survey.histories[plan.history];
            if !arguments.drill {
                new_incarnation::ensure_members_stopped(&surveyed, &history.state).await?;
            }
            let has_node =
                survey.local_history().is_some() || history.has_source(SourceKind::Member);
            let cause = match (arguments.drill, has_node) {
                (true, _) => IncarnationCause::Drill,
                (false, true) => IncarnationCause::Recovery,
                (false, false) => IncarnationCause::Restore,
            };
            let others = plan.shortfalls.iter().filter(|_| advice.salvages);
            let new = NewIncarnation {
                state: history.state.clone(),
                cause,
                salvage_from: others.map(|one| survey.histories[one.other].state.clone()).collect(),
                may_lack_records: arguments.choose.is_some(),
                running: match spared {
                    Some(running) => running,
                    None if arguments.drill || arguments.replace_original => BTreeSet::new(),
                    None => surveyed.running_timelines(history.view()).await,
                },
            };
            let prepared = new.prepare(config, surveyed)?;
            confirm(arguments.yes, "Make this node the only member of the cluster?")?;
            prepared.begin(config).await?;
        }
    }
    print_lines(&steps)
}

/// Records the choice last, so that an interrupted command offers the missing keys again.
async fn keep(config: &Config, survey: &Survey, plan: &Plan, salvages: bool) -> Result<()> {
    let own = &survey.histories[plan.history];
    ensure!(
        own.view().cluster_version() >= LINEAGE_VERSION,
        "this needs cluster version {LINEAGE_VERSION}; nothing was changed. Upgrade all members, or \
         add the keys with `keystead cluster salvage`"
    );
    let mut client =
        AdminClient::connect_local(&config.data_dir.join(AdminSocket::FILE_NAME)).await?;
    let mut expected = own.view().stored_keys().clone();
    for shortfall in plan.shortfalls.iter().filter(|_| salvages) {
        let losses =
            Vec::from_iter(shortfall.keys.iter().filter(|loss| loss.is_added_by_default()));
        let other = &survey.histories[shortfall.other];
        if let Some(source) = source_for_salvage(other).filter(|_| !losses.is_empty()) {
            SourceRevocations::find(source, own, &[other], &[])?.advise(&mut client).await?;
        }
        add_keys(&mut client, own, &mut expected, other, &losses).await?;
    }
    let request = ChooseHistoryRequest {
        region: String::new(),
        choice: survey.choice_for(own.view()).encode_to_vec(),
        incarnation: own.view().incarnation().0,
    };
    client.root_of_trust().choose_history(request).await.into_message()?;
    print_line("The cluster has recorded your choice.")
}

fn print_lines(lines: &[String]) -> Result<()> {
    lines.iter().try_for_each(|line| print_escaped(line))
}

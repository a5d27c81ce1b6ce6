//! `keystead recover`: shows the histories and a plan, gets the operator's choice, and carries it out.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use keystead_state_machine::LINEAGE_VERSION;
use keystead_state_machine::proto::IncarnationCause;
use keystead_types::Incarnation;

use super::environment::{Machine, Operator, ServingCluster};
use super::new_incarnation::{Decision, ensure_members_stopped};
use super::salvage::add_keys;
use super::survey::Surveyed;
use crate::plan::{Action, Obstacle, Plan};
use crate::source::SourceKind;
use crate::survey::Survey;
use crate::{ending_tokens, report};

/// The options of the command, and what it knows about its node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options<'a> {
    /// `--plan`
    pub only_plans: bool,
    /// `--choose`
    pub chosen: Option<&'a str>,
    /// `--yes`
    pub is_confirmed: bool,
    /// `--drill`
    pub is_drill: bool,
    /// `--no-salvage`
    pub skips_salvage: bool,
    /// `--replace-original`
    pub replaces_original: bool,
    /// Whether this machine's node is running.
    pub is_running: bool,
}

/// A plan, and how the command will carry it out.
#[derive(Clone, Copy)]
pub struct Proposal<'a> {
    pub survey: &'a Survey,
    pub plan: &'a Plan,
    pub salvages: bool,
    pub is_chosen: bool,
}

/// The advice that differs between a machine and the Helm chart, and the question for a history.
pub trait Guide {
    /// Returns what to print if the survey has found no state.
    fn how_to_search(&self) -> Vec<String>;

    fn how_to_choose(&self) -> String;

    /// Returns the position of the history that the operator enters. Fails without a terminal.
    fn ask_for_history(&self, survey: &Survey, proposed: Option<&str>) -> Result<usize>;

    fn describe_plan(&self, proposal: Proposal<'_>) -> Vec<String>;

    /// Returns what to do instead, if the plan must be carried out somewhere else.
    fn detour(&self, proposal: Proposal<'_>) -> Option<Vec<String>>;

    fn describe_obstacle(&self, obstacle: Obstacle, plan: &Plan) -> String;

    /// Returns the last lines of `--plan`.
    fn after_plan(&self, proposal: Proposal<'_>) -> Vec<String>;

    fn left_to_do(&self, proposal: Proposal<'_>) -> Vec<String>;
}

pub async fn run(
    surveyed: Surveyed,
    options: Options<'_>,
    machine: &mut impl Machine,
    operator: &impl Operator,
    guide: &impl Guide,
) -> Result<()> {
    let survey = &surveyed.survey;
    operator.print_all(&report::histories(survey))?;
    operator.print_all(&report::gaps(survey))?;
    if survey.histories.is_empty() {
        operator.print_all(&guide.how_to_search())?;
    }
    let mut plan = survey.plan(select(survey, options.chosen)?);
    let spared = spared_by_repeated_test(&surveyed, &plan, options, machine, operator).await;
    let is_repeated_test = spared.is_some();
    let mut is_chosen = options.chosen.is_some() || is_repeated_test;
    let contenders = if is_chosen { Vec::new() } else { survey.contenders(&plan) };
    if !contenders.is_empty() {
        operator.print_all(&report::contenders(survey, &contenders))?;
        if options.only_plans {
            return operator.print(&format!("Nothing was changed. {}", guide.how_to_choose()));
        }
        plan = survey.plan(guide.ask_for_history(survey, None)?);
        is_chosen = true;
    }
    let salvages = !options.skips_salvage && !is_repeated_test;
    let proposal = Proposal { survey, plan: &plan, salvages, is_chosen };
    if !present(proposal, options, operator, guide)? {
        return Ok(());
    }
    if plan.needs_choice() && !is_chosen {
        let chosen = guide.ask_for_history(survey, Some(&survey.name_of(plan.history)))?;
        if chosen != plan.history {
            plan = survey.plan(chosen);
            present(
                Proposal { survey, plan: &plan, salvages, is_chosen },
                options,
                operator,
                guide,
            )?;
        }
    }
    let proposal = Proposal { survey, plan: &plan, salvages, is_chosen };
    if let Some(obstacle) = plan.obstacle(options.is_running) {
        bail!("nothing was changed. {}", guide.describe_obstacle(obstacle, &plan));
    }
    let left_to_do = guide.left_to_do(proposal);
    match plan.action {
        Action::Nothing | Action::Start => {}
        Action::Keep => {
            operator.confirm("Keep this history?")?;
            keep(proposal, machine).await?;
            operator.print("The cluster has recorded your choice.")?;
        }
        Action::Rejoin => {
            operator.confirm("Set this node's data aside?")?;
            let aside = machine.set_data_aside()?;
            operator.print(&format!("The data of this node is now in {}.", aside.display()))?;
        }
        Action::Begin => {
            let state = &survey.histories[plan.history].state;
            if !options.is_drill {
                ensure_members_stopped(machine, state).await?;
            }
            let running = match spared {
                Some(running) => running,
                None if options.is_drill || options.replaces_original => BTreeSet::new(),
                None => surveyed.running_timelines(state.view(), machine.now(), operator).await,
            };
            let decision = decide_on_new_incarnation(proposal, options, running);
            let new = decision.prepare(surveyed.survey, machine, operator)?;
            operator.confirm("Make this node the only member of the cluster?")?;
            machine.begin(new).await?;
        }
    }
    operator.print_all(&left_to_do)
}

/// Returns the position of the chosen history, or else that of the best one.
pub fn select(survey: &Survey, chosen: Option<&str>) -> Result<usize> {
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

/// Prints a plan. Returns `false` if the command ends with that, as it does with `--plan`.
fn present(
    proposal: Proposal<'_>,
    options: Options<'_>,
    operator: &impl Operator,
    guide: &impl Guide,
) -> Result<bool> {
    let Proposal { survey, plan, .. } = proposal;
    operator.print_all(&guide.describe_plan(proposal))?;
    // Without --plan, this notice comes just before the confirmation.
    if options.only_plans && plan.action == Action::Begin && !options.is_drill {
        operator.print_all(&ending_tokens::describe(survey.histories[plan.history].view()))?;
    }
    if let Some(lines) = guide.detour(proposal) {
        operator.print_all(&lines)?;
        ensure!(options.only_plans, "nothing was changed yet; follow the steps above");
    } else if options.only_plans {
        operator.print_all(&guide.after_plan(proposal))?;
    }
    Ok(!options.only_plans)
}

/// An unattended test restore replaces nothing, so the copies of earlier tests demand no choice.
/// If this run is such a test, returns the timelines that were found running.
async fn spared_by_repeated_test(
    surveyed: &Surveyed,
    plan: &Plan,
    options: Options<'_>,
    machine: &impl Machine,
    operator: &impl Operator,
) -> Option<BTreeSet<Incarnation>> {
    let survey = &surveyed.survey;
    let is_unattended = options.is_confirmed && !options.only_plans && options.chosen.is_none();
    let is_restore = plan.action == Action::Begin && survey.local_history().is_none();
    let may_be_test = is_unattended && is_restore && !options.replaces_original;
    if !may_be_test || !survey.is_contested_only_by_copies(plan) {
        return None;
    }
    if options.is_drill {
        return Some(BTreeSet::new());
    }
    let view = survey.histories[plan.history].view();
    let running = surveyed.running_timelines(view, machine.now(), operator).await;
    survey.has_running_original(view, &running).then_some(running)
}

fn decide_on_new_incarnation(
    proposal: Proposal<'_>,
    options: Options<'_>,
    running: BTreeSet<Incarnation>,
) -> Decision {
    let Proposal { survey, plan, salvages, .. } = proposal;
    let history = &survey.histories[plan.history];
    let has_node = survey.local_history().is_some() || history.has_source(SourceKind::Member);
    let cause = match (options.is_drill, has_node) {
        (true, _) => IncarnationCause::Drill,
        (false, true) => IncarnationCause::Recovery,
        (false, false) => IncarnationCause::Restore,
    };
    let shortfalls = plan.shortfalls.iter().filter(|_| salvages);
    Decision {
        state: history.state.clone(),
        cause,
        salvage_from: shortfalls
            .map(|shortfall| survey.histories[shortfall.other].state.clone())
            .collect(),
        may_lack_records: options.chosen.is_some(),
        running,
    }
}

/// Records the choice last, so that an interrupted command offers the missing keys again.
async fn keep(proposal: Proposal<'_>, machine: &impl Machine) -> Result<()> {
    let Proposal { survey, plan, salvages, .. } = proposal;
    let own = &survey.histories[plan.history];
    ensure!(
        own.view().cluster_version() >= LINEAGE_VERSION,
        "this needs cluster version {LINEAGE_VERSION}; nothing was changed. Upgrade all members, or \
         add the keys with `keystead cluster salvage`"
    );
    let mut cluster = machine.connect().await?;
    let mut expected = own.view().stored_keys().clone();
    for shortfall in plan.shortfalls.iter().filter(|_| salvages) {
        let losses: Vec<_> =
            shortfall.keys.iter().filter(|loss| loss.is_added_by_default()).collect();
        let other = &survey.histories[shortfall.other];
        if !losses.is_empty() {
            cluster.advise_revocations(own, other).await?;
        }
        add_keys(&mut cluster, own, &mut expected, other, &losses).await?;
    }
    cluster.choose_history(own, survey.choice_for(own.view())).await
}

//! Puts a plan into words: what the command will do, and what is then left to the operator.

use std::collections::BTreeSet;
use std::path::PathBuf;

use keystead_config::Config;
use keystead_install::packaged_service::is_run_by_install;
use keystead_recovery::{Action, Obstacle, Plan, Problem, Shortfall, SourceKind, Survey, report};
use keystead_state_machine::RecordId;
use keystead_state_machine::salvage::{Loss, repeating_command};
use keystead_types::KeyState;

use super::chart_steps::ChartAdvice;
use crate::recover::platform::{Chart, Step, how_to_choose, machine};
use crate::recover::revocations::source_for_salvage;

pub struct Advice<'a> {
    pub config: &'a Config,
    /// Whether this machine's node is running.
    pub is_running: bool,
    pub is_drill: bool,
    pub salvages: bool,
    pub replaces_original: bool,
    pub is_chosen: bool,
    pub sources: &'a [PathBuf],
}

pub fn describe_obstacle(obstacle: Obstacle, plan: &Plan) -> String {
    match obstacle {
        Obstacle::OtherHistoryServes => format!(
            "These members serve another history: {}. Stop them, and repeat this command.",
            plan.must_stop.join(", ")
        ),
        Obstacle::NodeRuns => machine::stop_and_repeat(),
    }
}

impl Advice<'_> {
    pub fn describe_plan(&self, survey: &Survey, plan: &Plan) -> Vec<String> {
        let name = survey.name_of(plan.history);
        let serves = survey.histories[plan.history].serves();
        let has_silent_member =
            survey.unread.iter().any(|one| matches!(one.problem, Problem::Withheld(_)));
        let summary = match plan.action {
            Action::Nothing => format!("nothing. This node serves history {name}."),
            Action::Keep => format!(
                "keep history {name}, which this node serves, and record that it replaces the others."
            ),
            Action::Start if serves => format!("no recovery. Other members serve history {name}."),
            Action::Start => format!("no recovery. A majority of the members has history {name}."),
            Action::Rejoin => format!(
                "set this node's data aside, so that it can join the members that have history {name}."
            ),
            Action::Begin if self.is_drill => format!("restore history {name} as a drill."),
            Action::Begin if has_silent_member => format!(
                "wait, because members run that do not give their state. If they serve, just start this \
                 node. Otherwise unseal or upgrade them, and repeat this command. Only if they are of no \
                 use, go on with history {name}, with this node as the only member at first."
            ),
            Action::Begin => {
                format!("go on with history {name}, with this node as the only member at first.")
            }
        };
        let mut lines = Vec::new();
        // What the plan brings to this node shows the operator whether it comes from a copy.
        if plan.action == Action::Begin
            && let Some(local) = survey.local_history()
        {
            let mut gains = survey.shortfalls(local);
            gains.retain(|gain| gain.other == plan.history);
            lines = report::shortfalls(survey, local, &gains);
        }
        lines.extend([String::new(), format!("Plan: {summary}")]);
        if plan.shortfalls.is_empty() && plan.cautions.is_empty() {
            let history = &survey.histories[plan.history];
            lines.push(match survey.histories.iter().all(|other| history.continues(other)) {
                true => "It has every change of the sources that were read.".to_owned(),
                false => {
                    "The other histories were given up before, add nothing, or are not this cluster's.".to_owned()
                }
            });
        }
        lines.extend(report::shortfalls(survey, plan.history, &plan.shortfalls));
        if !self.salvaged_keys(plan).is_empty() {
            lines.push(
                "The missing keys are added where that is possible, and arrive disabled.".into(),
            );
        }
        lines.extend(plan.cautions.iter().map(|caution| format!("Take care: {caution}.")));
        if plan.action == Action::Begin && !self.is_drill && Chart::detect(self.config).is_none() {
            lines.push(
                "Do this on one machine only, and only if the members that do not answer are lost. \
                 If they are just stopped, start them and repeat this command."
                    .to_owned(),
            );
        }
        lines
    }

    /// Returns what to do instead, if this is a container of the chart that must not carry out the plan.
    pub fn detour(&self, survey: &Survey, plan: &Plan) -> Option<Vec<String>> {
        Some(Step::list(&self.for_chart(survey, plan)?.detour()?))
    }

    fn for_chart<'a>(&'a self, survey: &'a Survey, plan: &'a Plan) -> Option<ChartAdvice<'a>> {
        let Self { sources, is_chosen, is_drill, salvages, replaces_original, .. } = *self;
        let chart = Chart::detect(self.config)?;
        Some(ChartAdvice {
            chart,
            survey,
            plan,
            sources,
            is_chosen,
            is_drill,
            salvages,
            replaces_original,
        })
    }

    /// Returns what the operator must do before the plan can be carried out.
    pub fn obstacle(&self, plan: &Plan) -> Option<String> {
        plan.obstacle(self.is_running).map(|obstacle| describe_obstacle(obstacle, plan))
    }

    pub fn after_plan(&self, survey: &Survey, plan: &Plan) -> Vec<String> {
        let mut lines = Vec::from_iter(self.obstacle(plan));
        match plan.action {
            Action::Nothing | Action::Start => lines.extend(self.left_to_do(survey, plan)),
            _ if plan.needs_choice() && !self.is_chosen => {
                lines.push(
                    "Nothing was changed. Without --plan, the command needs your choice.".into(),
                );
                lines.push(how_to_choose(self.config, Some(&survey.name_of(plan.history))));
            }
            _ => lines.push("Nothing was changed. Without --plan, the command does this.".into()),
        }
        lines
    }

    pub fn left_to_do(&self, survey: &Survey, plan: &Plan) -> Vec<String> {
        let mut steps = match self.for_chart(survey, plan) {
            Some(advice) => advice.left_to_do(),
            None if is_run_by_install() => Vec::new(),
            None => self.node_steps(survey, plan).into_iter().map(Step::from).collect(),
        };
        if matches!(plan.action, Action::Keep | Action::Begin) {
            steps.extend(self.key_steps(survey, plan));
        }
        Step::list(&steps)
    }

    fn node_steps(&self, survey: &Survey, plan: &Plan) -> Vec<String> {
        let mut steps = Vec::new();
        match plan.action {
            Action::Nothing | Action::Keep => {
                let names = survey.members_to_recover(plan);
                if !names.is_empty() {
                    steps.push(machine::recover_others(&names.join(", ")));
                }
                if plan.action == Action::Keep {
                    steps.push("Stop every other cluster that runs with one of the other histories.".into());
                }
            }
            Action::Start if self.is_running => steps.push(
                "This node runs, but does not serve yet. If that lasts, run `keystead diagnose`: it may \
                 be sealed, or unable to reach the other members."
                    .to_owned(),
            ),
            Action::Start | Action::Rejoin => {
                let is_new = plan.action == Action::Rejoin || survey.local_node().is_none();
                if is_new && !self.can_join() {
                    steps.push(
                        "Run `keystead cluster join` here, with a token of `keystead cluster \
                         token` from a member that serves."
                            .to_owned(),
                    );
                }
                steps.push(machine::start_node(self.config));
                if !plan.shortfalls.is_empty() {
                    steps.push(
                        "Once it serves, run `keystead recover` here again. That adds the missing \
                         keys, and lists the revocations to repeat."
                            .to_owned(),
                    );
                }
            }
            Action::Begin if self.is_drill => {
                steps.push(machine::start_node(self.config));
                steps.push(
                    "Decrypt something. Then stop the node, and delete its data directory and its \
                     seal. On the real cluster, run `keystead backup record-drill`."
                        .to_owned(),
                );
            }
            Action::Begin => {
                steps.push(machine::start_node(self.config));
                let had_members = survey.nodes().any(|(_, node)| node.members.len() > 1);
                if had_members || !self.config.cluster.seeds.is_empty() {
                    steps.extend(machine::add_members(self.config));
                }
            }
        }
        steps
    }

    fn key_steps(&self, survey: &Survey, plan: &Plan) -> Vec<Step> {
        let mut revocations = Vec::new();
        let mut repeating_commands = Vec::new();
        let mut left_out = Vec::new();
        let mut created = Vec::new();
        for shortfall in &plan.shortfalls {
            revocations.extend(report::revocations(shortfall));
            let missing = shortfall.other_changes.iter().filter(|change| !change.in_first);
            // Keys have their own steps.
            let missing = missing.filter(|change| !matches!(change.subject, RecordId::Key(_)));
            let aliases = self.salvaged_aliases(survey, plan, shortfall);
            let missing = missing.filter(|change| !aliases.contains(&change.subject));
            created.extend(missing.map(|change| format!("{} {}", change.kind, change.name)));
            let source = &survey.histories[shortfall.other].sources[0];
            let source = match source.kind {
                SourceKind::ThisNode => format!("{}/before-recovery-…", source.location),
                SourceKind::Member => {
                    format!("before-recovery-… of {source}, once it has joined again")
                }
                _ => source.to_string(),
            };
            let other = &survey.histories[shortfall.other];
            let repetition = survey.histories[plan.history].view().plan_repetition(other.view());
            if !repetition.repetitions.is_empty() {
                repeating_commands.push(match source_for_salvage(other) {
                    Some(name) => repeating_command(&name, &[]),
                    None => {
                        format!("{}, where SOURCE is {source}", repeating_command("SOURCE", &[]))
                    }
                });
            }
            for loss in &shortfall.keys {
                if !self.salvages
                    || !loss.is_added_by_default()
                    || !loss.conflicting_stored_keys.is_empty()
                {
                    left_out.push(format!("in {source}: {}", report::missing_key(loss)));
                }
            }
        }
        let lists = [
            (
                "Repeat those of these revocations that were meant for real. Leave out what was only \
                 tried on a clone, above all a deletion, and what this history has changed itself:",
                revocations,
            ),
            (
                "For the revoked credentials among them, run this on a member that serves. It shows \
                 its plan first:",
                repeating_commands,
            ),
            (
                "Check the policies of the added keys, and run `keystead key enable` for those in use:",
                self.salvaged_keys(plan),
            ),
            (
                "These keys were not added. Keep their sources, for `keystead cluster salvage SOURCE \
                 --key KEY`:",
                left_out,
            ),
            ("Only the other histories had these. Create those again that you need:", created),
        ];
        let mut steps = Vec::new();
        for (sentence, mut items) in lists {
            items.sort();
            items.dedup();
            if !items.is_empty() {
                steps.push(Step::new(sentence, items));
            }
        }
        steps
    }

    fn adds_keys(&self, plan: &Plan) -> bool {
        self.salvages && matches!(plan.action, Action::Keep | Action::Begin)
    }

    /// Returns the aliases that arrive with their keys.
    fn salvaged_aliases(
        &self,
        survey: &Survey,
        plan: &Plan,
        shortfall: &Shortfall,
    ) -> BTreeSet<RecordId> {
        let own = survey.histories[plan.history].view();
        let other = survey.histories[shortfall.other].view();
        let mut salvaged = BTreeSet::new();
        for loss in &shortfall.keys {
            if self.adds_keys(plan) && loss.is_whole_key && loss.is_added_by_default() {
                let account = loss.key.account;
                let target = loss.key.id;
                let aliases = own.salvage_command(other, &loss.key).aliases;
                let names = aliases.iter().filter_map(|name| name.parse().ok());
                salvaged.extend(names.map(|name| RecordId::Alias { account, name, target }));
            }
        }
        salvaged
    }

    fn salvaged_keys(&self, plan: &Plan) -> Vec<String> {
        if !self.adds_keys(plan) {
            return Vec::new();
        }
        let losses = plan.shortfalls.iter().flat_map(|shortfall| &shortfall.keys);
        let added = losses.filter(|loss| loss.is_added_by_default());
        let describe = |loss: &Loss| match loss.key.state {
            KeyState::Disabled => {
                format!("{}, which was disabled there", report::missing_key(loss))
            }
            _ => report::missing_key(loss),
        };
        added.map(describe).collect()
    }

    fn can_join(&self) -> bool {
        let cluster = &self.config.cluster;
        !cluster.seeds.is_empty() && cluster.join_secret_file.as_ref().is_some_and(|it| it.exists())
    }
}

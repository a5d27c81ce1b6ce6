//! What a plan means in a pod or a Job of the Helm chart.

use std::path::PathBuf;

use keystead_recovery::{Action, Plan, SourceKind, Survey};

use crate::recover::platform::{Chart, Container, Step};

pub struct ChartAdvice<'a> {
    pub chart: Chart,
    pub survey: &'a Survey,
    pub plan: &'a Plan,
    /// The further sources that the operator has named.
    pub sources: &'a [PathBuf],
    pub is_chosen: bool,
    pub is_drill: bool,
    pub salvages: bool,
    pub replaces_original: bool,
}

impl ChartAdvice<'_> {
    /// Returns what to do instead, if this container must not carry out the plan.
    ///
    /// The chart relies on this: the Job `recover` succeeds only if it has begun an incarnation, and a
    /// Job `join` never begins one.
    pub fn detour(&self) -> Option<Vec<Step>> {
        let chart = &self.chart;
        let delete_jobs = |sentence: &str| Step::new(sentence, [chart.delete_jobs()]);
        Some(match (chart.container, self.plan.action) {
            (Container::Node, Action::Nothing | Action::Keep) => return None,
            (Container::JoinJob, Action::Start | Action::Rejoin) if self.serves() => return None,
            (Container::JoinJob, _) => vec![delete_jobs(
                "A volume can only join a history that serves. When the recovered pod is ready, delete \
                 the Jobs, and repeat the upgrade without choosing another history:",
            )],
            _ if !self.plan.must_stop.is_empty() => vec![self.stop_other_history()],
            (Container::Node, Action::Start) => return None,
            (Container::Node, Action::Rejoin) => self.rejoin(),
            (Container::Node, Action::Begin) => {
                self.wake_members().into_iter().chain(chart.recover(&self.values())).collect()
            }
            (Container::PlanJob, Action::Begin) => {
                let choice = self.choice().map(|value| format!(" --set recovery.{value}"));
                let go_on = format!(
                    "To carry out this plan, repeat the upgrade with `--set recovery.step=recover{}`. \
                     To give up, upgrade without the values of recovery.",
                    choice.unwrap_or_default()
                );
                self.wake_members().into_iter().chain([go_on.into()]).collect()
            }
            (Container::RecoverJob, Action::Begin) if self.is_chosen => return None,
            (Container::RecoverJob, Action::Begin) => {
                vec![self.wake_members()?, delete_jobs("Delete this Job, and repeat the upgrade:")]
            }
            (Container::PlanJob | Container::RecoverJob, _) => vec![
                delete_jobs("The cluster needs no recovery. Delete this Job:"),
                chart.start_pods(),
                Step::new("For each pod that does not get ready:", [chart.recover_in("POD")]),
            ],
        })
    }

    /// Returns the steps after the plan was carried out.
    pub fn left_to_do(&self) -> Vec<Step> {
        let chart = &self.chart;
        match self.plan.action {
            Action::Begin => chart.after_beginning(self.is_drill),
            Action::Nothing | Action::Keep => self.mend_members(),
            Action::Start if chart.container == Container::Node => vec![Step::new(
                "This pod does not serve yet. It may be sealed, or unable to reach the others. If \
                 that lasts:",
                [chart.kubectl(&format!("logs {}", chart.pod))],
            )],
            Action::Start | Action::Rejoin => {
                let mut steps = vec![chart.start_pods()];
                if !self.plan.shortfalls.is_empty() {
                    steps.push(Step::new(
                        "Once the pod is ready, add the missing keys, and list the revocations to repeat:",
                        [chart.recover_in(&chart.pod)],
                    ));
                }
                steps
            }
        }
    }

    fn serves(&self) -> bool {
        self.survey.histories[self.plan.history].serves()
    }

    fn mend_members(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (source, node) in self.survey.nodes() {
            let pod = &source.location;
            let is_behind = !node.serves || self.plan.must_stop.contains(pod);
            if source.kind == SourceKind::Member && is_behind {
                let sentence = format!("{pod} does not serve this history. Ask it what to do:");
                let name = self.survey.name_of(self.plan.history);
                steps.push(Step::new(
                    sentence,
                    [format!("{} --choose {name}", self.chart.recover_in(pod))],
                ));
            }
        }
        if self.plan.action == Action::Keep {
            steps.push(Step::new(
                "Stop every other cluster that runs with one of the other histories.",
                [],
            ));
        }
        steps
    }

    fn rejoin(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if !self.plan.shortfalls.is_empty() {
            let mut sources = self.survey.histories[self.plan.history].sources.iter();
            let pod =
                sources.find(|source| source.serves()).map_or("POD", |source| &source.location);
            steps.push(Step::new(
                "While this pod still answers, let a ready pod add the missing keys:",
                [self.chart.recover_in(pod)],
            ));
        }
        steps.extend(self.chart.replace_volume());
        steps
    }

    /// A pod with a new volume answers, so one that does not may well have its data.
    fn wake_members(&self) -> Option<Step> {
        let members = self.survey.unread.iter().filter(|unread| unread.kind == SourceKind::Member);
        let locations = Vec::from_iter(members.map(|unread| unread.location.as_str()));
        if locations.is_empty() {
            return None;
        }
        let sentence = format!(
            "The volumes of the members {} were not read, and may have later changes. Get their pods \
             to run, and unseal them. If that is impossible, add `--set recovery.choose={}` to the \
             upgrade; the step `join` then compares the volumes that are left.",
            locations.join(" and "),
            self.survey.name_of(self.plan.history)
        );
        Some(Step::new(sentence, [self.chart.kubectl("get pods")]))
    }

    fn stop_other_history(&self) -> Step {
        let sentence = format!(
            "These pods serve another history: {}. To give that up, stop all pods. Then upgrade with \
             `--set recovery.chooseThisState=true`, and name the source of the history that you want \
             in recovery.fromPod or recovery.fromBackup.",
            self.plan.must_stop.join(", ")
        );
        Step::new(sentence, [self.chart.stop_pods()])
    }

    fn choice(&self) -> Option<String> {
        let name = self.survey.name_of(self.plan.history);
        (self.is_chosen || self.plan.needs_choice()).then(|| format!("choose={name}"))
    }

    /// Returns the values of `recovery` that stand for the arguments of this command.
    fn values(&self) -> Vec<String> {
        let mut values = Vec::from_iter(self.choice());
        for (position, source) in self.sources.iter().enumerate() {
            // The Job has neither the standard input of this command nor the files of this pod.
            let source =
                source.to_str().filter(|text| text.starts_with("s3://")).unwrap_or("upload");
            let quoted = source.replace(',', r"\,").replace('\'', r"'\''");
            values.push(format!("'sources[{position}]={quoted}'"));
        }
        if self.is_drill {
            values.push("drill=true".to_owned());
        }
        if !self.salvages {
            values.push("noSalvage=true".to_owned());
        }
        if self.replaces_original {
            values.push("replaceOriginal=true".to_owned());
        }
        values
    }
}

//! A condition that holds now, with its facts and its next step.

use keystead_types::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::condition::{Scope, Severity};
use crate::list::Condition;

/// Whatever expires is announced at least this long before: a month, and a few days to read it.
pub const NOTICE_MS: u64 = 35 * UnixMillis::DAY_MS;

/// A finding is critical when its deadline is this near.
const URGENT_MS: u64 = 7 * UnixMillis::DAY_MS;

/// The condition, the member and the subject of a finding.
pub(crate) type Identity = (String, Option<String>, Option<String>);

/// Members of different releases exchange findings, so a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Finding {
    /// The condition's name. A newer member may report one that this program does not know.
    pub condition: String,
    pub severity: Severity,
    /// The member that has the condition; `None` if it is about the cluster.
    pub member: Option<String>,
    /// The file, key or place. It tells findings of one condition apart, and must not change while
    /// the condition lasts.
    pub subject: Option<String>,
    pub cause: String,
    /// When the harm begins, as in RFC 3339.
    pub deadline: Option<String>,
    pub next: String,
    /// The commands that take the next step, in their order. There are none if a person must decide.
    pub commands: Vec<Command>,
    /// The page of the manual.
    pub page: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Command {
    /// A line for the shell, without placeholders.
    pub run: String,
    pub on: Place,
}

/// Where a command is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    /// Wherever an operator reaches the admin API of any member.
    Operator,
    /// On the machine of the finding's member.
    Member,
    /// On each machine, one after the other.
    EachMember,
    /// In the folder that has the recovery kit.
    Kit,
}

impl Place {
    /// Completes the word "Run".
    pub fn words(self) -> &'static str {
        match self {
            Self::Operator => "as an operator",
            Self::Member => "on that member",
            Self::EachMember => "on each member in turn",
            Self::Kit => "beside the recovery kit",
        }
    }
}

impl Finding {
    /// Returns a finding with the summary and the next step of the list.
    pub fn of(condition: Condition) -> Self {
        Self::new(condition, condition.summary(), condition.next_step())
    }

    /// `cause` and `next` are whole sentences: the facts, and what a person does about them.
    pub fn new(condition: Condition, cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            condition: condition.name().to_owned(),
            severity: condition.severity(),
            member: None,
            subject: None,
            cause: cause.into(),
            deadline: None,
            next: next.into(),
            commands: Vec::new(),
            page: condition.page().to_owned(),
        }
    }

    #[must_use]
    pub fn with_subject(self, subject: impl Into<String>) -> Self {
        Self { subject: Some(subject.into()), ..self }
    }

    /// Names the member that has the condition, if that is not the one that has found it.
    #[must_use]
    pub fn with_member(self, member: impl Into<String>) -> Self {
        Self { member: Some(member.into()), ..self }
    }

    #[must_use]
    pub fn with_severity(self, severity: Severity) -> Self {
        Self { severity, ..self }
    }

    /// Sets when the harm begins. From a week before that, the finding is critical.
    #[must_use]
    pub fn with_deadline(self, deadline: UnixMillis, now: UnixMillis) -> Self {
        let is_urgent = deadline <= now.plus(URGENT_MS);
        let severity = if is_urgent { Severity::Critical } else { self.severity };
        Self { deadline: Some(deadline.to_string()), severity, ..self }
    }

    #[must_use]
    pub fn with_command(mut self, on: Place, run: impl Into<String>) -> Self {
        self.commands.push(Command { run: run.into(), on });
        self
    }

    /// Adds a sentence to the cause.
    #[must_use]
    pub fn with_detail(self, sentence: impl AsRef<str>) -> Self {
        Self { cause: format!("{} {}", self.cause, sentence.as_ref()), ..self }
    }

    /// Adds the text of an error to the cause.
    #[must_use]
    pub fn with_reason(self, reason: &str) -> Self {
        self.with_detail(format!("Reason: {reason}"))
    }

    /// Names the member that has found the condition, if the finding is about that member.
    #[must_use]
    pub fn found_by(self, member: &str) -> Self {
        let is_own = self.member.is_none() && self.scope() == Scope::Member;
        if is_own { self.with_member(member) } else { self }
    }

    pub fn title(&self) -> String {
        match &self.member {
            Some(member) => format!("{} on {member}", self.condition),
            None => self.condition.clone(),
        }
    }

    /// Returns the rule of `deploy/monitoring/alerts.yaml` that reports this finding.
    pub fn alert(&self) -> &'static str {
        let condition = self.known_condition();
        // Only a condition that is always critical is sure to have a critical rule.
        let has_critical_rule =
            condition.is_some_and(|listed| listed.severity() == Severity::Critical);
        match (self.severity, condition.and_then(Condition::own_alert)) {
            (Severity::Advice, _) => "none",
            (Severity::Critical, Some(own)) if has_critical_rule => own,
            (Severity::Critical, _) => "KeysteadHealthCritical",
            (Severity::Warning, Some(own)) if self.deadline.is_none() => own,
            // The own rules for what expires give a shorter notice.
            (Severity::Warning, _) => "KeysteadHealthWarning",
        }
    }

    pub(crate) fn known_condition(&self) -> Option<Condition> {
        Condition::ALL.iter().copied().find(|condition| self.is(*condition))
    }

    pub(crate) fn scope(&self) -> Scope {
        self.known_condition().map_or(Scope::Cluster, Condition::scope)
    }

    /// Whether the finding compares a fixed date with the clock of the member that has found it.
    pub(crate) fn is_expiry(&self) -> bool {
        matches!(
            self.known_condition(),
            Some(
                Condition::CertificateExpires
                    | Condition::CaExpires
                    | Condition::KitCaExpires
                    | Condition::OperatorCertificateExpires
                    | Condition::KeyMaterialExpires
                    | Condition::KmipCertificateExpires
            )
        )
    }

    pub(crate) fn identity(&self) -> Identity {
        (self.condition.clone(), self.member.clone(), self.subject.clone())
    }

    pub fn is(&self, condition: Condition) -> bool {
        self.condition == condition.name()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = include_str!("../../../../deploy/monitoring/alerts.yaml");

    #[test]
    fn each_critical_finding_names_a_critical_rule() {
        for condition in Condition::ALL {
            let alert = Finding::of(*condition).with_severity(Severity::Critical).alert();
            let (_, rule) = RULES.split_once(&format!("- alert: {alert}\n")).unwrap();
            let (_, severity) = rule.split_once("labels: {severity: ").unwrap();
            assert!(severity.starts_with("critical"), "{condition:?} names {alert}");
        }
    }
}

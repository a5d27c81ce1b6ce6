//! What `key allow` and `key disallow` print.

use anyhow::Result;
use keystead_cluster_client::Backend;
use keystead_cluster_client::words::Name;
use keystead_terminal::output::{escape_controls, print_escaped, print_object};
use keystead_terminal::prompt::warn;
use serde_json::json;

use super::Direction;
use super::edit::Edit;
use super::outcome::{Access, Row};

const MAX_SHOWN_ROLES: usize = 5;

#[derive(Default)]
pub(super) struct Report {
    key_arn: String,
    is_plan: bool,
    pub changed_policies: Vec<String>,
    /// The other Regions of a multi-Region key. The key has a policy of its own in each.
    other_regions: Vec<String>,
    changes: Vec<Row>,
    still_denied: Vec<Row>,
    still_allowed: Vec<Row>,
    escalations: Vec<Row>,
    foreign_principals: Vec<String>,
    named_federated_users: Vec<Row>,
    roles_of_earlier_sessions: Vec<String>,
    /// Why the cluster has not said who may use the key.
    gap: Option<String>,
}

impl Report {
    pub fn new(key_arn: &str, is_plan: bool, other_regions: Vec<String>) -> Self {
        Self { key_arn: key_arn.to_owned(), is_plan, other_regions, ..Self::default() }
    }

    /// A failure of the analysis is only a gap in the report, because the change does not need it.
    pub fn note_gap<T>(&mut self, analysis: Result<T>) -> Option<T> {
        analysis.inspect_err(|error| self.gap = Some(format!("{error:#}"))).ok()
    }

    pub fn add_edit(&mut self, edit: &Edit) {
        self.changed_policies.push(edit.description.clone());
        if !edit.dropped_principals.is_empty() {
            warn([format!(
                "a new key policy can name only principals that exist in this Region, so this change \
                 also removes {}",
                joined(&edit.dropped_principals)
            )]);
        }
    }

    pub fn add_plan(&mut self, before: &Access<'_>, principals: &[String]) {
        if !self.changed_policies.is_empty() {
            self.changes
                .extend(principals.iter().filter_map(|principal| before.planned(principal)));
        }
    }

    pub async fn add_gains(
        &mut self,
        backend: &Backend,
        before: &Access<'_>,
        after: &Access<'_>,
        principals: &[String],
    ) {
        for principal in principals {
            self.changes.extend(after.beyond(before, principal));
            self.still_denied.extend(after.still_denied(backend, principal).await);
        }
    }

    pub fn add_losses(&mut self, before: &Access<'_>, after: &Access<'_>, principals: &[String]) {
        for principal in principals {
            self.changes.extend(before.beyond(after, principal));
            self.still_allowed.extend(after.still_allowed(principal));
            self.escalations.extend(after.escalations(principal));
        }
        self.foreign_principals = after.foreign_principals();
        self.named_federated_users = after.named_federated_users(principals);
        self.roles_of_earlier_sessions = after.roles_of_earlier_sessions(principals);
    }

    /// Returns the ways to the key that may remain, although the analysis cannot show them.
    fn unchecked_ways(&self) -> Vec<String> {
        let mut ways = Vec::from_iter(self.named_federated_users.iter().map(|row| {
            format!(
                "{} may call {}. A user who may call sts:GetFederationToken for that name can \
                 become it, and who may do so was not checked",
                row.principal,
                actions(row)
            )
        }));
        let roles = &self.roles_of_earlier_sessions;
        if !roles.is_empty() {
            let mut shown = joined(roles.iter().take(MAX_SHOWN_ROLES));
            if roles.len() > MAX_SHOWN_ROLES {
                shown = format!("{shown} and {} more", roles.len() - MAX_SHOWN_ROLES);
            }
            ways.push(format!(
                "existing sessions were not checked. Whoever still has a session of one of these \
                 can use the key until it expires or is revoked: {shown}"
            ));
        }
        ways
    }

    /// Prints the first line of the text, which need not wait for the analysis.
    pub fn print_changed_policies(&self, json: bool) -> Result<()> {
        if json {
            return Ok(());
        }
        let policies = self.changed_policies.join(" and ");
        print_escaped(&match (policies.is_empty(), self.is_plan) {
            (true, _) => "No statement that this command can edit needs a change.".to_owned(),
            (false, true) => format!("This would change {policies}."),
            (false, false) => format!("Changed {policies}."),
        })
    }

    pub fn print(&self, json: bool, direction: Direction) -> Result<()> {
        warn(self.gap.iter().map(|gap| {
            format!("it is not known who gains or loses, or what other policies allow: {gap}")
        }));
        warn(self.unchecked_ways().iter().map(|way| escape_controls(way)));
        if !json {
            return self.sentences(direction).iter().try_for_each(|line| print_escaped(line));
        }
        let effect = if direction == Direction::Allow { "Gains" } else { "Losses" };
        let mut result = json!({
            "KeyArn": self.key_arn,
            "IsPlan": self.is_plan,
            "ChangedPolicies": self.changed_policies,
            effect: self.changes,
            "UnchangedRegions": self.other_regions,
            "IsComplete": self.gap.is_none(),
        });
        match direction {
            _ if self.is_plan => {}
            Direction::Allow => result["StillDenied"] = json!(self.still_denied),
            Direction::Disallow => {
                result["StillAllowed"] = json!(self.still_allowed);
                result["CanGiveThemselvesAccess"] = json!(self.escalations);
                result["PrincipalsOfOtherAccounts"] = json!(self.foreign_principals);
            }
        }
        print_object(true, &result)
    }

    fn sentences(&self, direction: Direction) -> Vec<String> {
        let mut lines = Vec::new();
        let verb = if direction == Direction::Allow { "gain" } else { "lose" };
        if self.changes.is_empty() && self.gap.is_none() {
            lines.push(format!("Nobody {verb}s an action on the key."));
        }
        for row in &self.changes {
            let (principal, actions) = (&row.principal, actions(row));
            lines.push(match direction {
                _ if !self.is_plan => format!("{principal} {verb}s {actions}."),
                Direction::Allow => format!("{principal} would gain {actions}, unless another policy denies it."),
                Direction::Disallow => format!(
                    "{principal} would lose {actions}, unless another policy allows it. It is now allowed by {}.",
                    joined(&row.allowed_by)
                ),
            });
            if !row.assumed_by.is_empty() {
                lines.push(format!("  This role is assumed by {}.", joined(&row.assumed_by)));
            }
        }
        lines.extend(self.still_denied.iter().map(|row| {
            let reason =
                row.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
            format!("{} is still denied {}{reason}.", row.principal, actions(row))
        }));
        lines.extend(self.still_allowed.iter().map(|row| {
            format!(
                "{} may still call {}. That is allowed by {}.",
                row.principal,
                actions(row),
                joined(&row.allowed_by)
            )
        }));
        if self
            .still_allowed
            .iter()
            .flat_map(|row| &row.actions)
            .any(|action| action.contains("StoredKey"))
        {
            lines.push("To shut out a client of KMIP or KV, use `keystead kmip remove` or `keystead user delete`.".to_owned());
        }
        lines.extend(self.escalations.iter().map(|row| {
            format!("{} may be able to get the use back, with {}.", row.principal, actions(row))
        }));
        if !self.foreign_principals.is_empty() {
            lines.push(format!(
                "Other accounts may use the key: {}. Who can assume their roles was not examined.",
                joined(&self.foreign_principals)
            ));
        }
        lines.extend(self.other_regions.iter().map(|region| {
            format!("The key in {region} has the same key material and a policy of its own. Repeat the command with --region {region}.")
        }));
        lines
    }
}

/// Returns a row's actions, with the role and the conditions that they need.
fn actions(row: &Row) -> String {
    let mut text = Vec::from_iter(row.actions.iter().map(|action| action.operation())).join(", ");
    text.extend(row.acting_as.iter().map(|other| format!(" as {other}")));
    text.extend((!row.conditions.is_empty()).then(|| format!(" ({})", joined(&row.conditions))));
    text
}

fn joined<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(texts.into_iter().map(String::as_str)).join(", ")
}

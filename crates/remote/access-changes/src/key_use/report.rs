//! What a change of the use of a key has done or would do, as sentences and as JSON.

use anyhow::Result;
use keystead_api::kms::KeyMetadata;
use keystead_cluster_client::Backend;
use keystead_cluster_client::words::Name;
use keystead_review_api::HolderKind;
use serde_json::{Value, json};

use super::Direction;
use super::edit::Edit;
use super::identity::Identity;
use super::outcome::{Access, Row, is_reading};
use crate::Narrator;

const MAX_SHOWN_ROLES: usize = 5;

/// Whether the holder has all of the use after the change, or none of it, as was wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Confirmed,
    OnlyInThisRegion,
    /// The use has conditions or a key that is not enabled; or other ways to the key may remain.
    Qualified,
    Contradicted,
    /// The analysis has failed, or a group has no member whose access could show it.
    Unchecked,
}

#[derive(Default)]
pub struct Report {
    key_arn: String,
    direction: Direction,
    is_plan: bool,
    pub(super) changed_policies: Vec<String>,
    /// The other Regions of a multi-Region key. The key has a policy of its own in each.
    other_regions: Vec<String>,
    holder_id: Option<String>,
    /// Of a plan to give the key to a role: a sentence about who would get it.
    trust: Option<String>,
    has_checked_a_principal: bool,
    /// Whether a use that was given has conditions, or the key is not enabled.
    is_limited: bool,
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
    pub(super) fn new(key: &KeyMetadata, direction: Direction, is_plan: bool) -> Self {
        let related = key.multi_region_configuration.iter();
        let related = related.flat_map(|keys| keys.primary_key.iter().chain(&keys.replica_keys));
        let others = related.filter(|other| other.arn() != key.arn());
        let other_regions = others.map(|other| other.region().to_owned()).collect();
        let is_limited = direction == Direction::Allow && !key.enabled();
        Self {
            key_arn: key.arn().to_owned(),
            direction,
            is_plan,
            other_regions,
            is_limited,
            ..Self::default()
        }
    }

    pub fn changes_a_policy(&self) -> bool {
        !self.changed_policies.is_empty()
    }

    pub fn effect(&self) -> Effect {
        let is_more_than_reading = |row: &Row| row.actions.iter().any(|action| !is_reading(action));
        let has_other_ways = !self.escalations.is_empty()
            || !self.foreign_principals.is_empty()
            || !self.named_federated_users.is_empty();
        match self {
            _ if !self.still_denied.is_empty()
                || self.still_allowed.iter().any(is_more_than_reading) =>
            {
                Effect::Contradicted
            }
            _ if self.gap.is_some() || !self.has_checked_a_principal => Effect::Unchecked,
            _ if self.is_limited || has_other_ways => Effect::Qualified,
            _ if !self.other_regions.is_empty() => Effect::OnlyInThisRegion,
            _ => Effect::Confirmed,
        }
    }

    /// Of a plan: the holder's unique id, if the caller may read it.
    pub fn holder_id(&self) -> Option<&str> {
        self.holder_id.as_deref()
    }

    pub(super) fn add_holder(&mut self, identity: &Identity) {
        self.holder_id = identity.unique_id.clone();
        if identity.kind == HolderKind::Role && self.direction == Direction::Allow {
            self.trust = Some(match &identity.trusted {
                Some(names) => format!("The role's trust policy names {}.", joined(names)),
                None => "It was not checked who may assume this role.".to_owned(),
            });
        }
    }

    /// A failure of the analysis is only a gap in the report, because the change does not need it.
    pub(super) fn note_gap<T>(&mut self, analysis: Result<T>) -> Option<T> {
        analysis.inspect_err(|error| self.gap = Some(format!("{error:#}"))).ok()
    }

    pub(super) fn add_edit(&mut self, edit: &Edit, narrator: &dyn Narrator) {
        self.changed_policies.push(edit.description.clone());
        if !edit.dropped_principals.is_empty() {
            narrator.warn(&format!(
                "a new key policy can name only principals that exist in this Region, so this change \
                 also removes {}",
                joined(&edit.dropped_principals)
            ));
        }
    }

    pub(super) fn add_plan(&mut self, before: &Access<'_>, principals: &[String]) {
        if !self.changed_policies.is_empty() {
            self.changes
                .extend(principals.iter().filter_map(|principal| before.planned(principal)));
        }
    }

    pub(super) async fn add_gains(
        &mut self,
        backend: &Backend,
        before: &Access<'_>,
        after: &Access<'_>,
        principals: &[String],
    ) {
        self.has_checked_a_principal = !principals.is_empty();
        for principal in principals {
            self.changes.extend(after.beyond(before, principal));
            self.is_limited |= after.has_conditions(principal);
            self.still_denied.extend(after.still_denied(backend, principal).await);
        }
    }

    pub(super) fn add_losses(
        &mut self,
        before: &Access<'_>,
        after: &Access<'_>,
        principals: &[String],
    ) {
        self.has_checked_a_principal = !principals.is_empty();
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
                "existing sessions were not checked. Anyone who still has a session of one of \
                 these can use the key until it expires or is revoked: {shown}"
            ));
        }
        ways
    }

    /// Returns the first sentence, which need not wait for the analysis.
    pub fn headline(&self) -> String {
        let policies = self.changed_policies.join(" and ");
        match (policies.is_empty(), self.is_plan) {
            (true, _) => "No statement that this command can edit needs a change.".to_owned(),
            (false, true) => format!("This would change {policies}."),
            (false, false) => format!("Changed {policies}."),
        }
    }

    /// Returns a clause for each thing that was not checked.
    pub fn warnings(&self) -> Vec<String> {
        let gap = self.gap.iter().map(|gap| {
            format!("it is not known who gains or loses, or what other policies allow: {gap}")
        });
        gap.chain(self.unchecked_ways()).collect()
    }

    pub fn to_json(&self) -> Value {
        let direction = self.direction;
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
        result
    }

    pub fn sentences(&self) -> Vec<String> {
        let direction = self.direction;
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
        lines.extend(self.trust.clone().filter(|_| self.changes_a_policy()));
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

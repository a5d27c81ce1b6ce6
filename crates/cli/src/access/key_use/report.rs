//! Says who gains or loses, by the cluster's own analysis before and after the change.

use anyhow::{Result, ensure};
use keystead_aws_client::Client;
use keystead_cluster_client::words::Name;
use keystead_cluster_client::{Backend, pager};
use keystead_review_api::{ExplainAccess, ListKeyAccess, PrincipalAccess, Right};
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

use super::Direction;
use super::edit::Edit;
use super::identity::Identity;
use super::statements::{Actions, Change};

pub(super) struct Report<'a> {
    key_arn: &'a str,
    identity: &'a Identity,
    change: &'a Change,
    before: Vec<PrincipalAccess>,
    after: Vec<PrincipalAccess>,
    /// The actions that `allow` has not given, with the reasons.
    still_denied: Vec<Value>,
    /// Why the cluster has not said who may use the key.
    gap: Option<String>,
}

impl<'a> Report<'a> {
    pub async fn begin(
        client: &Client,
        key_arn: &'a str,
        identity: &'a Identity,
        change: &'a Change,
    ) -> Self {
        let (before, gap) = match list_access(client, key_arn).await {
            Ok(before) => (before, None),
            Err(error) => (Vec::new(), Some(format!("{error:#}"))),
        };
        Self { key_arn, identity, change, before, after: Vec::new(), still_denied: Vec::new(), gap }
    }

    /// Asks again after the change. A failure is a gap in the report, because the change is made.
    pub async fn finish(&mut self, client: &Client) {
        if self.gap.is_some() {
            return;
        }
        match list_access(client, self.key_arn).await {
            Ok(after) => self.after = after,
            Err(error) => return self.gap = Some(format!("{error:#}")),
        }
        if self.change.direction == Direction::Disallow {
            return;
        }
        for principal in &self.identity.principals {
            let lacking = &self.change.actions - &self.actions_of(&self.after, principal);
            let Some(action) = lacking.first().cloned() else { continue };
            let question = ExplainAccess {
                key_id: self.key_arn.into(),
                principal: principal.clone(),
                action,
                context: Vec::new(),
            };
            let reason =
                Backend::of_client(client).review(&question).await.map(|answer| answer.reason).ok();
            self.still_denied
                .push(json!({ "Principal": principal, "Actions": lacking, "Reason": reason }));
        }
    }

    /// Returns those actions of the change that a principal may perform, at least under conditions.
    fn actions_of(&self, access: &[PrincipalAccess], principal: &str) -> Actions {
        let rights =
            access.iter().filter(|row| row.principal == principal).flat_map(|row| &row.rights);
        rights.flat_map(|right| self.actions_in(right)).collect()
    }

    fn actions_in(&self, right: &Right) -> Actions {
        right
            .actions
            .iter()
            .filter(|action| self.change.actions.contains(*action))
            .cloned()
            .collect()
    }

    /// Returns a row for each principal of the identity for which `changed` finds any action.
    fn changes(&self, changed: impl Fn(&str) -> Actions) -> Vec<Value> {
        let known = self.identity.principals.iter().filter(|_| self.gap.is_none());
        let rows = known.map(|principal| (principal, changed(principal)));
        let row = |(principal, actions): (&String, Actions)| {
            let own = self.before.iter().chain(&self.after).find(|row| row.principal == *principal);
            let assumed_by = own.map(|row| row.assumed_by.clone()).unwrap_or_default();
            json!({ "Principal": principal, "Actions": actions, "AssumedBy": assumed_by })
        };
        rows.filter(|(_, actions)| !actions.is_empty()).map(row).collect()
    }

    /// Returns the ways in which the identity can still use the key: itself, or as a role or a session.
    fn still_allowed(&self) -> Vec<Value> {
        let mut ways = Vec::new();
        for principal in
            self.identity.principals.iter().filter(|_| self.change.direction == Direction::Disallow)
        {
            let is_session = |arn: &str| is_session_of(arn, principal);
            let reached = self.after.iter().filter(|row| {
                row.principal == *principal
                    || row.assumed_by.contains(principal)
                    || is_session(&row.principal)
            });
            for row in reached {
                let acting_as = (row.principal != *principal).then_some(&row.principal);
                for right in row.rights.iter().filter(|right| !self.actions_in(right).is_empty()) {
                    ways.push(json!({
                        "Principal": principal,
                        "As": acting_as,
                        "Actions": self.actions_in(right),
                        "AllowedBy": right.allowed_by,
                        "Conditions": right.conditions,
                    }));
                }
            }
        }
        ways
    }

    /// Returns the actions with which the identity can give itself the use of the key again.
    fn escalations(&self) -> Vec<Value> {
        let own = self.after.iter().filter(|row| self.identity.principals.contains(&row.principal));
        let able = own.filter(|row| {
            self.change.direction == Direction::Disallow && !row.escalations.is_empty()
        });
        let actions = |row: &PrincipalAccess| {
            Vec::from_iter(row.escalations.iter().map(|it| it.action.clone()))
        };
        able.map(|row| json!({ "Principal": row.principal, "Actions": actions(row) })).collect()
    }

    pub fn print_plan(&self, json: bool, edits: &[&Edit]) -> Result<()> {
        let is_allow = self.change.direction == Direction::Allow;
        let changes = self.changes(|principal| match self.actions_of(&self.before, principal) {
            _ if edits.is_empty() => Actions::new(),
            present if is_allow => &self.change.actions - &present,
            present => present,
        });
        self.warn_of_gap();
        if json {
            return output::print_object(true, &self.to_json(edits, &changes, true));
        }
        print_edits("This would change", edits)?;
        let (verb, unless) = match is_allow {
            true => ("would gain", ", unless another policy denies it"),
            false => ("would lose", ", unless another policy allows it"),
        };
        changes.iter().try_for_each(|row| print_change(row, verb, unless))
    }

    pub fn print(&self, json: bool, edits: &[&Edit]) -> Result<()> {
        let is_allow = self.change.direction == Direction::Allow;
        let (more, fewer) =
            if is_allow { (&self.after, &self.before) } else { (&self.before, &self.after) };
        let changes = self.changes(|principal| {
            &self.actions_of(more, principal) - &self.actions_of(fewer, principal)
        });
        self.warn_of_gap();
        if json {
            return output::print_object(true, &self.to_json(edits, &changes, false));
        }
        print_edits("Changed", edits)?;
        if changes.is_empty() && self.gap.is_none() {
            output::print_line(if is_allow {
                "Nobody gains an action on the key."
            } else {
                "Nobody loses an action on the key."
            })?;
        }
        changes
            .iter()
            .try_for_each(|row| print_change(row, if is_allow { "gains" } else { "loses" }, ""))?;
        for row in &self.still_denied {
            let reason =
                row["Reason"].as_str().map(|reason| format!(" {reason}")).unwrap_or_default();
            output::print_escaped(&format!(
                "{} is still denied {}.{reason}",
                text(&row["Principal"]),
                actions(row)
            ))?;
        }
        for way in self.still_allowed() {
            let acting_as =
                way["As"].as_str().map(|other| format!(" as {other}")).unwrap_or_default();
            let conditions = Some(text(&way["Conditions"]))
                .filter(|it| !it.is_empty())
                .map(|it| format!(" ({it})"));
            output::print_escaped(&format!(
                "{} may still call {}{acting_as}{}. That is allowed by {}.",
                text(&way["Principal"]),
                actions(&way),
                conditions.unwrap_or_default(),
                text(&way["AllowedBy"])
            ))?;
        }
        self.escalations().iter().try_for_each(|row| {
            output::print_escaped(&format!(
                "{} may be able to get the use back, with {}.",
                text(&row["Principal"]),
                text(&row["Actions"])
            ))
        })
    }

    fn warn_of_gap(&self) {
        warn(self.gap.iter().map(|gap| {
            format!("it is not known who gains or loses, or what other policies allow: {gap}")
        }));
    }

    fn to_json(&self, edits: &[&Edit], changes: &[Value], is_plan: bool) -> Value {
        let effect = if self.change.direction == Direction::Allow { "Gains" } else { "Losses" };
        let policies = Vec::from_iter(edits.iter().map(ToString::to_string));
        let mut result = json!({
            "KeyArn": self.key_arn,
            "IsPlan": is_plan,
            "ChangedPolicies": policies,
            effect: changes,
            "IsComplete": self.gap.is_none(),
        });
        match self.change.direction {
            _ if is_plan => {}
            Direction::Allow => result["StillDenied"] = json!(self.still_denied),
            Direction::Disallow => {
                result["StillAllowed"] = self.still_allowed().into();
                result["CanGiveThemselvesAccess"] = self.escalations().into();
            }
        }
        result
    }
}

async fn list_access(client: &Client, key_arn: &str) -> Result<Vec<PrincipalAccess>> {
    let backend = &Backend::of_client(client);
    let rows = pager::all("ListKeyAccess", |marker| async move {
        let page = backend
            .review(&ListKeyAccess { key_id: key_arn.into(), marker: marker.unwrap_or_default() })
            .await?;
        Ok((page.principals, page.next_principal))
    })
    .await?;
    ensure!(
        rows.iter().all(|row| !row.lacks_paths),
        "the time ran out before it was known who may assume the key's roles"
    );
    Ok(rows)
}

/// Whether a policy names one session of a role, or a pattern of them.
fn is_session_of(session: &str, role: &str) -> bool {
    let (account, name) = (role.split(':').nth(4), role.rsplit('/').next());
    let of_session =
        session.split_once(":assumed-role/").and_then(|(_, rest)| rest.split('/').next());
    role.contains(":role/") && session.split(':').nth(4) == account && of_session == name
}

fn print_edits(start: &str, edits: &[&Edit]) -> Result<()> {
    let names = Vec::from_iter(edits.iter().map(ToString::to_string));
    match names.is_empty() {
        true => output::print_line(
            "There is nothing to change in the policies that this command writes.",
        ),
        false => output::print_escaped(&format!("{start} {}.", names.join(" and "))),
    }
}

fn print_change(row: &Value, verb: &str, unless: &str) -> Result<()> {
    output::print_escaped(&format!(
        "{} {verb} {}{unless}.",
        text(&row["Principal"]),
        actions(row)
    ))?;
    match text(&row["AssumedBy"]) {
        others if others.is_empty() => Ok(()),
        others => output::print_escaped(&format!("  This role is assumed by {others}.")),
    }
}

fn text(value: &Value) -> String {
    output::format_cell(value)
}

fn actions(row: &Value) -> String {
    let names = row["Actions"].as_array().into_iter().flatten().filter_map(Value::as_str);
    Vec::from_iter(names.map(Name::operation)).join(", ")
}

//! Puts other policies into a copy of the state. With these, `keystead key disallow` can write first,
//! and find out afterwards who had access before.

use std::sync::Arc;

use keystead_auth::json_service::Fault;
use keystead_policy::{Document, Kind, action};
use keystead_region::region::RegionServer;
use keystead_review_api::{HolderKind, SupposedInlinePolicy};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, EntityKind, outcome};
use keystead_state_machine::{Key, Policy, View};
use keystead_types::IamArn;

use super::reviewer::Reviewer;

/// The policy may name principals that no longer exist.
pub(super) fn key_with(
    reviewer: &mut Reviewer<'_>,
    key: &Arc<Key>,
    text: &str,
) -> Result<Arc<Key>, Fault> {
    reviewer.require_to_put_policy(key)?;
    parse(Kind::Key, text)?;
    let policy = Policy::from_other_region(reviewer.view, text).into();
    Ok(Arc::new(Key { policy, ..Key::clone(key) }))
}

/// Applies the real command to a copy of the state.
pub(super) fn view_with(
    reviewer: &mut Reviewer<'_>,
    supposed: SupposedInlinePolicy,
) -> Result<View, Fault> {
    let SupposedInlinePolicy { holder_kind, holder_name, name, text } = supposed;
    let (kind, put, delete) = match holder_kind {
        HolderKind::User => {
            (EntityKind::User, action!("iam:PutUserPolicy"), action!("iam:DeleteUserPolicy"))
        }
        HolderKind::Group => {
            (EntityKind::Group, action!("iam:PutGroupPolicy"), action!("iam:DeleteGroupPolicy"))
        }
        HolderKind::Role => {
            (EntityKind::Role, action!("iam:PutRolePolicy"), action!("iam:DeleteRolePolicy"))
        }
    };
    let document = text.as_deref().map(|text| parse(Kind::Identity, text)).transpose()?;
    let holder = find_holder(reviewer, holder_kind, &holder_name);
    let holder = holder.map_or_else(|| holder_name.clone(), |arn| arn.to_string());
    // Whoever has deleted a policy may ask about it. Only conditions could find out a user's tags.
    let has_conditions = document.is_some_and(|document| document.needs_context());
    let may_ask = reviewer.may_in_account(put, &holder)
        || (!has_conditions && reviewer.may_in_account(delete, &holder));
    if !may_ask {
        let text = format!("You need {put} to suppose this inline policy.");
        return Err(Fault::new("AccessDeniedException", text));
    }
    let account = reviewer.account.number();
    let entity = Some(proto::EntityRef { kind: kind.into(), account, name: holder_name });
    let operation = match text {
        Some(document) => {
            Operation::PutInlinePolicy(proto::PutInlinePolicy { entity, name, document })
        }
        None => Operation::DeleteInlinePolicy(proto::DeleteInlinePolicy { entity, name }),
    };
    match RegionServer::preview(reviewer.view, &reviewer.region.system_command(operation)?) {
        Some((_, outcome::Result::Rejected(rejected))) => Err(invalid(rejected.reason())),
        Some((view, _)) => Ok(view),
        None => Err(invalid("the cluster does not support it")),
    }
}

fn find_holder(reviewer: &Reviewer<'_>, kind: HolderKind, name: &str) -> Option<IamArn> {
    let (view, account) = (reviewer.view, reviewer.account);
    Some(match kind {
        HolderKind::User => view.user_named(account, &name.parse().ok()?)?.arn(),
        HolderKind::Group => view.group_named(account, &name.parse().ok()?)?.arn(),
        HolderKind::Role => view.role_named(account, &name.parse().ok()?)?.arn(),
    })
}

fn parse(kind: Kind, text: &str) -> Result<Document, Fault> {
    Document::parse(kind, text).map_err(invalid)
}

fn invalid(cause: impl std::fmt::Display) -> Fault {
    Fault::new("ValidationException", format!("The policy cannot be supposed: {cause}."))
}

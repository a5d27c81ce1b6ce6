//! Tells an operator, before a recovery or a restore, whose transit tokens it ends.

use std::collections::BTreeMap;

use keystead_state_machine::View;

/// Returns the lines of the notice. There are none if the state has no live token.
pub fn describe(view: &View) -> Vec<String> {
    let owners = count_by_owner(view);
    if owners.is_empty() {
        return Vec::new();
    }
    let heading = "All transit tokens are revoked, except non-expiring ones, because an earlier \
                   revocation may be lost. These owners need new ones:";
    let lines = owners.iter().map(|(owner, count)| match count {
        1 => format!("  {owner} (1 token)"),
        _ => format!("  {owner} ({count} tokens)"),
    });
    std::iter::once(heading.to_owned()).chain(lines).collect()
}

/// Counts the tokens that were live at the time of the state. One that has expired since may have
/// been renewed by a change that is lost.
pub fn count_by_owner(view: &View) -> BTreeMap<String, usize> {
    let tokens = view.tokens();
    let mut counts = BTreeMap::new();
    for token in tokens.all().filter(|one| tokens.live(&one.accessor, view.clock()).is_some()) {
        if let Some(owner) = owner_arn(view, token.account, &token.holder) {
            *counts.entry(owner).or_default() += 1;
        }
    }
    counts
}

/// Returns `None` for a deleted user or role, whose tokens have ended already.
fn owner_arn(view: &View, account: u64, holder: &str) -> Option<String> {
    if holder.is_empty() {
        return Some(format!("arn:aws:iam::{account:012}:root"));
    }
    let of_user = || Some(view.user(&holder.parse().ok()?)?.arn());
    let of_role = || Some(view.role(&holder.parse().ok()?)?.arn());
    of_user().or_else(of_role).map(|arn| arn.to_string())
}

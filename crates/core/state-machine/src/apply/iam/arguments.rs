//! Parsing and staleness checks for the arguments of IAM commands.

use std::str::FromStr;

use keystead_types::AccountId;

use super::Refusal;
use crate::proto::Reason;
use crate::transition::Transition;

/// Returns the id of the account with this number, if the account exists.
pub(super) fn existing_account(next: &Transition<'_>, number: u64) -> Result<AccountId, Reason> {
    let id = AccountId::from_number(number).ok_or(Reason::Malformed)?;
    next.view.account(id).map(|account| account.id).ok_or(Reason::AccountNotFound)
}

pub(super) fn parse<T: FromStr>(text: &str) -> Result<T, Reason> {
    text.parse().map_err(|_| Reason::Malformed)
}

/// Compares two log indexes. Returns `Stale` if a right was removed after the authorisation.
pub(super) fn check_not_stale(rights_removed_at: u64, authorised_at: u64) -> Result<(), Refusal> {
    if rights_removed_at > authorised_at { Err(Refusal::Stale) } else { Ok(()) }
}
